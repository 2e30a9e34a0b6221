/** Loaded into masters on machines of their own, which no demo can tell to lie: SIGUSR2 does. */
process.once("SIGUSR2", async () => {
  const { lie } = await import("../../src/lies/liar.ts");
  lie("two-stories", process.argv[process.argv.indexOf("--config") + 1]!);
});
