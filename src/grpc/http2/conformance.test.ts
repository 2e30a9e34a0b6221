/** What RFC 9113 asks of a server about frames and requests that break its rules, by section. */
import assert from "node:assert/strict";
import test, { type TestContext } from "node:test";
import {
  frameBytes,
  RawClient,
  requestFrame,
  settingsFrame,
  startRawServer,
  u32,
} from "../testing/raw-client.ts";
import { ErrorCode, Flag, FrameType, Setting } from "./constants.ts";
import { encodeHeaders } from "./hpack.ts";

const { protocolError, frameSizeError, flowControlError, streamClosed } = ErrorCode;
type Fields = readonly (readonly [string, string])[];

const REQUEST: Fields = [
  [":method", "POST"],
  [":scheme", "http"],
  [":path", "/x"],
  [":authority", "x"],
];
const PING = frameBytes(FrameType.ping, 0, 0, Buffer.alloc(8));

/** A server that leaves all requests open. */
async function connect(context: TestContext): Promise<() => RawClient> {
  const server = await startRawServer((stream) => {
    stream.events = { data() {}, end() {}, drained() {}, closed() {} };
  });
  context.after(() => server.close());
  return () => {
    const client = new RawClient(server.port);
    context.after(() => client.socket.destroy());
    return client;
  };
}

test("errors of the connection end it with their code", async (context) => {
  const open = await connect(context);
  const cases: [string, ErrorCode, ...Buffer[]][] = [
    ["5.1 continuation on an idle stream", protocolError, frameBytes(FrameType.continuation, 4, 1)],
    ["5.1 headers on a closed stream", streamClosed, requestFrame(3, true), requestFrame(1, true)],
    ["5.1.1 an even stream", protocolError, requestFrame(2, true)],
    ["6.2 headers on stream 0", protocolError, requestFrame(0, true)],
    [
      "6.2 padding too long",
      protocolError,
      frameBytes(FrameType.headers, Flag.padded | Flag.endHeaders, 1, Buffer.from([20, 0x82])),
    ],
    ["6.3 a priority on stream 0", protocolError, frameBytes(FrameType.priority, 0, 0, Buffer.alloc(5))],
    ["6.3 a priority of another size", frameSizeError, frameBytes(FrameType.priority, 0, 1, Buffer.alloc(4))],
    ["6.4 a reset on stream 0", protocolError, frameBytes(FrameType.rstStream, 0, 0, u32(8))],
    ["6.5 settings on a stream", protocolError, frameBytes(FrameType.settings, 0, 1)],
    [
      "6.5 an acknowledgement with content",
      frameSizeError,
      frameBytes(FrameType.settings, 1, 0, Buffer.alloc(6)),
    ],
    ["6.5.2 push neither on nor off", protocolError, settingsFrame([Setting.enablePush, 2])],
    ["6.5.2 a window too large", flowControlError, settingsFrame([Setting.initialWindowSize, 0x80000000])],
    ["6.5.2 a frame size too large", protocolError, settingsFrame([Setting.maxFrameSize, 0x1000000])],
    ["6.7 a ping on a stream", protocolError, frameBytes(FrameType.ping, 0, 1, Buffer.alloc(8))],
    ["6.8 a farewell on a stream", protocolError, frameBytes(FrameType.goAway, 0, 1, Buffer.alloc(8))],
    ["6.9 an update by nothing", protocolError, frameBytes(FrameType.windowUpdate, 0, 0, u32(0))],
    [
      "6.9 an update of another size",
      frameSizeError,
      frameBytes(FrameType.windowUpdate, 0, 0, Buffer.alloc(3)),
    ],
    ["6.9.1 a window too large", flowControlError, frameBytes(FrameType.windowUpdate, 0, 0, u32(0x7fffffff))],
    ["6.10 another frame within headers", protocolError, frameBytes(FrameType.headers, 0, 1), PING],
    [
      "6.10 headers go on in another stream",
      protocolError,
      frameBytes(FrameType.headers, 0, 1),
      frameBytes(FrameType.continuation, 4, 3),
    ],
  ];
  for (const [what, code, ...frames] of cases) {
    const client = open();
    client.begin(...frames);
    assert.equal(await client.goAwayCode(), code, what);
  }
});

test("errors of a stream end that stream with their code, and malformed requests never reach a service", async (context) => {
  const open = await connect(context);
  const malformed: [string, Fields][] = [
    ["8.2.1 a name with capitals", [...REQUEST, ["X-Name", "x"]]],
    ["8.2.2 connection", [...REQUEST, ["connection", "close"]]],
    ["8.2.2 keep-alive", [...REQUEST, ["keep-alive", "1"]]],
    ["8.2.2 proxy-connection", [...REQUEST, ["proxy-connection", "close"]]],
    ["8.2.2 transfer-encoding", [...REQUEST, ["transfer-encoding", "chunked"]]],
    ["8.2.2 upgrade", [...REQUEST, ["upgrade", "x"]]],
    ["8.2.2 te without trailers", [...REQUEST, ["te", "gzip"]]],
    ["8.3 an unknown pseudo-header", [...REQUEST, [":x", "y"]]],
    ["8.3 a pseudo-header of responses", [...REQUEST, [":status", "200"]]],
    ["8.3 a pseudo-header behind others", [...REQUEST.slice(1), ["a", "b"], REQUEST[0]!]],
    ["8.3.1 no method", REQUEST.slice(1)],
    ["8.3.1 no scheme", REQUEST.filter(([name]) => name !== ":scheme")],
    ["8.3.1 no path", REQUEST.filter(([name]) => name !== ":path")],
    ["8.3.1 an empty path", REQUEST.map(([name, value]) => [name, name === ":path" ? "" : value])],
    ["8.3.1 two methods", [REQUEST[0]!, ...REQUEST]],
  ];
  const request = requestFrame(1, false);
  const cases: [string, ErrorCode, ...Buffer[]][] = [
    ...malformed.map(
      ([what, fields]) =>
        [what, protocolError, requestFrame(1, true, encodeHeaders(fields))] as [string, ErrorCode, Buffer],
    ),
    [
      "5.1 data behind the end",
      streamClosed,
      requestFrame(1, true),
      frameBytes(FrameType.data, 0, 1, Buffer.alloc(1)),
    ],
    ["5.1 headers behind the end", streamClosed, requestFrame(1, true), requestFrame(1, true)],
    ["6.9 an update by nothing", protocolError, request, frameBytes(FrameType.windowUpdate, 0, 1, u32(0))],
    [
      "6.9.1 a window too large",
      flowControlError,
      request,
      frameBytes(FrameType.windowUpdate, 0, 1, u32(0x7fffffff)),
    ],
    [
      "8.1 trailers that end nothing",
      protocolError,
      request,
      requestFrame(1, false, encodeHeaders([["a", "b"]])),
    ],
    ["8.1 trailers with a pseudo-header", protocolError, request, requestFrame(1, true)],
  ];
  for (const [what, code, ...frames] of cases) {
    const client = open();
    client.begin(...frames, PING);
    const reset = await client.find(({ type }) => type === FrameType.rstStream || type === FrameType.goAway);
    assert.equal(reset.type, FrameType.rstStream, `${what}: the connection ended`);
    assert.equal(reset.payload.readUInt32BE(0), code, what);
    await client.find(({ type, flags }) => type === FrameType.ping && flags === Flag.ack);
  }
});
