/** Node's HTTP server. To `import` anything of its module reads all exports, and so loads a WebSocket client: 9 MiB and 30 ms at each start. */
export const createHttpServer: typeof import("node:http").createServer =
  process.getBuiltinModule("node:http").createServer;
