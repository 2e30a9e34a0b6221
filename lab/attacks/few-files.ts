/** Loaded before the `kmmr` command (`node --import`): this master may open as few files as under many an init system. */
import { execFileSync } from "node:child_process";

execFileSync("prlimit", [`--pid=${process.pid}`, "--nofile=1024"]);
