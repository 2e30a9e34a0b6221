/**
 * The server side of one HTTP/2 connection (RFC 9113), for gRPC and a few small pages: written for many small
 * responses, which go out in one write per turn, and for clients that do not behave.
 */

import type { Socket } from "node:net";
import { TransientMap } from "../../base/transient-map.ts";
import type { ConnectionMemory } from "../memory.ts";
import { Lane, type Step } from "../turns.ts";
import { countUnread } from "../unread-bytes.ts";
import { Backlog } from "./backlog.ts";
import type { ConnectionEvents, ConnectionOptions } from "./connection-options.ts";
import { ErrorCode, Flag, FrameType, Setting, WINDOW_DEFAULT_BYTES, WINDOW_MAX_BYTES } from "./constants.ts";
import { FloodGuard } from "./flood-guard.ts";
import { checkPriority, FrameReader, unpadded } from "./frame-reader.ts";
import { type HeaderBlock, HeaderBlocks } from "./header-blocks.ts";
import { HeaderBlockError, HeaderDecoder } from "./hpack.ts";
import { PingPolicy, TOO_MANY_PINGS } from "./ping-policy.ts";
import { ConnectionError } from "./protocol-error.ts";
import { Hold, ReadGate } from "./read-gate.ts";
import { FrameSender } from "./sender.ts";
import { decodeSettings, encodeSettings } from "./settings.ts";
import { Http2Stream } from "./stream.ts";

/** Frames of one connection are read for so long, then it is others' turn. */
const READ_MS = 2;
/** What a connection takes that does nothing, TLS included. */
const CONNECTION_SIZE_BYTES = 64 * 1024;
const EMPTY = Buffer.alloc(0);

export class Http2Connection {
  readonly #socket: Socket;
  readonly #limits: ConnectionOptions;
  readonly #events: ConnectionEvents;
  readonly #streams = new TransientMap<number, Http2Stream>();
  readonly #decoder = new HeaderDecoder();
  readonly sender: FrameSender;
  readonly memory: ConnectionMemory;
  /** The work for this client that waits. */
  readonly lane: Lane;
  readonly #floods: FloodGuard;
  readonly #pings: PingPolicy;
  readonly #handshakeTimer: NodeJS.Timeout;
  readonly #unreadTimer: NodeJS.Timeout;

  // Receiving
  readonly #reader = new FrameReader((type, flags, streamId, payload) => {
    this.#readFrame(type, flags, streamId, payload);
    return !this.#dead && this.#floods.waitMs === 0;
  });
  readonly #gate: ReadGate;
  /** A lane of its own: resets and pings do not wait behind the reads of this client. */
  readonly #readLane: Lane;
  #reading = false;
  readonly backlog = new Backlog(
    {
      isBehind: () => this.#reading,
      bufferedBytes: () => this.#socket.readableLength,
      run: (step) => this.#limits.turns.run(this.#readLane, step),
    },
    performance.now(),
  );
  /** What is counted for the reader. */
  #keptBytes = 0;
  #waitTimer: NodeJS.Timeout | undefined;
  #settingsSeen = false;
  readonly #headers: HeaderBlocks;
  #lastStreamId = 0;
  #receiveWindowBytes: number;
  #unacknowledgedBytes = 0;

  #initialSendWindowBytes = WINDOW_DEFAULT_BYTES;
  #goingAway = false;
  #dead = false;
  #isCleared = false;

  constructor(socket: Socket, limits: ConnectionOptions, events: ConnectionEvents) {
    this.#socket = socket;
    this.memory = limits.memory;
    this.memory.add(CONNECTION_SIZE_BYTES);
    this.lane = new Lane(limits.memory.client);
    this.#readLane = new Lane(limits.memory.client);
    this.#gate = new ReadGate(socket);
    this.sender = new FrameSender(socket, this.memory, this.#gate, (error) => this.#fault(error));
    this.#limits = limits;
    this.#events = events;
    this.#floods = new FloodGuard(limits);
    this.#pings = new PingPolicy(limits.pingMinTimeMs);
    this.#receiveWindowBytes = limits.connectionWindowBytes;
    this.#headers = new HeaderBlocks(limits.headerListSizeBytesMax, (bytes) => this.memory.add(bytes));
    this.#handshakeTimer = setTimeout(() => this.destroy(), limits.handshakeTimeoutMs).unref();
    const endUnread = () => this.#inTurn(() => this.#eachStream((stream) => stream.endIfUnread()));
    this.#unreadTimer = setInterval(endUnread, limits.unreadTimeoutMs).unref();
    socket.on("data", (chunk) => this.#receive(chunk as Buffer));
    countUnread(socket, (bytes) => this.memory.add(bytes));
    socket.on("end", () => this.destroy());
    socket.on("close", () => this.#closed());
    socket.resume();
    this.#sendSettings();
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  // Receiving

  #receive(chunk: Buffer): void {
    if (this.#dead) this.#gate.discard(chunk.length);
    else this.#reader.add(chunk);
    if (this.#dead || this.#reading) return;
    this.backlog.heard(chunk.length, performance.now());
    this.#reading = true;
    this.#limits.turns.run(this.#readLane, this.#readFrames);
    if (this.#reading) this.#gate.hold(Hold.unreadFrames);
    this.#countKept();
  }

  #countKept(): void {
    const moreBytes = this.#reader.keptSizeBytes - this.#keptBytes;
    this.#keptBytes += moreBytes;
    if (moreBytes !== 0) this.memory.add(moreBytes);
  }

  /** Reads frames for a while. Returns whether there are more to read now. */
  readonly #readFrames = (): boolean => {
    this.#reading = !this.#dead && this.#guarded(this.#readAWhile);
    this.#countKept();
    if (!this.#reading) this.#gate.release(Hold.unreadFrames);
    const { waitMs } = this.#floods;
    if (!this.#reading || waitMs === 0) return this.#reading;
    this.#floods.waitMs = 0;
    this.#waitTimer = setTimeout(() => this.#limits.turns.add(this.#readLane, this.#readFrames), waitMs);
    return false;
  };

  readonly #readAWhile = (): boolean => this.#reader.read(READ_MS);

  /** Has the step called, in the turns in which frames are read, until it returns false. */
  readLater(step: Step): void {
    this.#limits.turns.add(this.#readLane, () => !this.#dead && this.#guarded(step));
  }

  #guarded(step: Step): boolean {
    try {
      return step();
    } catch (error) {
      if (error instanceof ConnectionError) this.#fail(error.code);
      else if (error instanceof HeaderBlockError) this.#fail(ErrorCode.compressionError);
      else this.#fault(error);
      return false;
    }
  }

  /** Something in this process threw while it worked for this connection: the connection ends, nothing else. */
  #fault(error: unknown): void {
    this.#events.fault(error);
    if (this.#dead) this.#socket.destroy();
    else this.#fail(ErrorCode.internalError);
  }

  #readFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    if (!this.#settingsSeen && type !== FrameType.settings) {
      throw new ConnectionError(ErrorCode.protocolError, "settings must come first");
    }
    if (this.#headers.pending && type !== FrameType.continuation) {
      throw new ConnectionError(ErrorCode.protocolError, "a header block was interrupted");
    }
    switch (type) {
      case FrameType.data:
        this.#readData(flags, streamId, payload);
        return;
      case FrameType.headers:
      case FrameType.continuation: {
        const begun = type === FrameType.headers;
        const block = this.#headers[begun ? "begin" : "continue"](flags, streamId, payload);
        if (block !== undefined) this.#readHeaders(block);
        return;
      }
      case FrameType.rstStream:
        this.#readReset(streamId, payload);
        return;
      case FrameType.settings:
        this.#readSettings(flags, streamId, payload);
        return;
      case FrameType.ping:
        this.#readPing(flags, streamId, payload);
        return;
      case FrameType.windowUpdate:
        this.#readWindowUpdate(streamId, payload);
        return;
      case FrameType.pushPromise:
        throw new ConnectionError(ErrorCode.protocolError, "clients do not push");
      case FrameType.goAway:
        if (streamId !== 0) throw new ConnectionError(ErrorCode.protocolError, "a farewell on a stream");
        this.#floods.waste(payload.length);
        return;
      case FrameType.priority:
        this.#floods.idleFrame();
        checkPriority(streamId, payload);
        return;
      default:
        // Unknown frames say nothing to us.
        this.#floods.idleFrame(payload.length);
    }
  }

  #readData(flags: number, streamId: number, payload: Buffer): void {
    if (streamId === 0) throw new ConnectionError(ErrorCode.protocolError, "data on stream 0");
    const sizeBytes = payload.length;
    if (sizeBytes > this.#receiveWindowBytes) {
      throw new ConnectionError(ErrorCode.flowControlError, "more than the connection's window");
    }
    this.#receiveWindowBytes -= sizeBytes;
    this.#acknowledge(sizeBytes);
    const content = unpadded(flags, payload);
    const end = (flags & Flag.endStream) !== 0;
    const stream = this.#streams.get(streamId);
    if (content.length === 0 && !end) this.#floods.idleFrame(sizeBytes);
    else if (content.length === 0 && stream === undefined && !this.sender.takeReply()) this.#floods.waste();
    if (stream === undefined) {
      // Of a stream that is over here, the client may not know it yet.
      if (streamId > this.#lastStreamId)
        throw new ConnectionError(ErrorCode.protocolError, "data without headers");
    } else if (stream.remoteEnded) this.#resetBroken(stream, ErrorCode.streamClosed);
    else if (sizeBytes > stream.receiveWindowBytes) this.#resetBroken(stream, ErrorCode.flowControlError);
    else stream.receive(content, sizeBytes, end);
  }

  /** A reset that the client forces counts as one that it sends (CVE-2025-8671, "MadeYouReset"). */
  #resetBroken(stream: Http2Stream, code: ErrorCode): void {
    this.#floods.reset();
    stream.reset(code);
  }

  /** Gives back what was received, whatever became of it: streams have windows of their own. */
  #acknowledge(sizeBytes: number): void {
    this.#unacknowledgedBytes += sizeBytes;
    if (this.#unacknowledgedBytes < this.#limits.connectionWindowBytes / 4) return;
    this.sender.windowUpdate(0, this.#unacknowledgedBytes);
    this.#receiveWindowBytes += this.#unacknowledgedBytes;
    this.#unacknowledgedBytes = 0;
  }

  #readHeaders({ streamId, endStream, bytes }: HeaderBlock): void {
    // Every block has to be decoded, or the table is out of step with the client's.
    const head = this.#decoder.decode(bytes);
    const open = this.#streams.get(streamId);
    if (open !== undefined) {
      // Trailers of a request.
      if (open.remoteEnded) this.#resetBroken(open, ErrorCode.streamClosed);
      else if (endStream && !head.malformed && head.method === "" && head.path === "") open.receiveEnd();
      else this.#resetBroken(open, ErrorCode.protocolError);
      return;
    }
    if (streamId <= this.#lastStreamId) {
      throw new ConnectionError(ErrorCode.streamClosed, "headers on a closed stream");
    }
    this.#lastStreamId = streamId;
    if (this.#goingAway) return;
    if (this.#streams.size >= this.#limits.streamsMax) {
      this.#floods.reset();
      this.sender.reset(streamId, ErrorCode.refusedStream);
      return;
    }
    if (head.malformed || head.method === "" || head.path === "" || head.scheme === "") {
      this.#floods.reset();
      this.sender.reset(streamId, ErrorCode.protocolError);
      return;
    }
    const { streamWindowBytes } = this.#limits;
    const stream = new Http2Stream(this, streamId, streamWindowBytes, this.#initialSendWindowBytes);
    this.#streams.set(streamId, stream);
    this.#events.request(stream, head);
    if (endStream) stream.receiveEnd();
  }

  #readReset(streamId: number, payload: Buffer): void {
    if (payload.length !== 4) throw new ConnectionError(ErrorCode.frameSizeError, "reset of another size");
    if (streamId === 0 || streamId > this.#lastStreamId) {
      throw new ConnectionError(ErrorCode.protocolError, "reset of an idle stream");
    }
    const stream = this.#streams.get(streamId);
    // To give up a call that has asked for something is no waste, nor is it where the answer was on its way.
    this.#floods.reset(stream === undefined ? !this.sender.takeReply() : !stream.hasPayload);
    if (stream !== undefined) this.forget(stream);
  }

  #readSettings(flags: number, streamId: number, payload: Buffer): void {
    if (streamId !== 0) throw new ConnectionError(ErrorCode.protocolError, "settings of a stream");
    if ((flags & Flag.ack) !== 0) {
      if (payload.length > 0)
        throw new ConnectionError(ErrorCode.frameSizeError, "an acknowledgement with content");
      this.#floods.waste();
      return;
    }
    const settings = decodeSettings(payload);
    if (this.#settingsSeen) {
      this.#floods.idleFrame(
        payload.length,
        settings.has(Setting.initialWindowSize) ? this.#streams.size : 0,
      );
    }
    this.#settingsSeen = true;
    clearTimeout(this.#handshakeTimer);
    for (const [setting, value] of settings) this.#applySetting(setting, value);
    this.sender.frame(FrameType.settings, Flag.ack, 0, EMPTY);
    this.sender.pump();
  }

  #applySetting(setting: number, value: number): void {
    if (setting === Setting.headerTableSize) this.sender.headerTableResized();
    else if (setting === Setting.maxFrameSize) this.sender.frameSizeBytesMax = value;
    else if (setting === Setting.initialWindowSize) {
      this.#resizeWindows(value - this.#initialSendWindowBytes);
      this.#initialSendWindowBytes = value;
    }
  }

  #resizeWindows(differenceBytes: number): void {
    for (const stream of this.#streams.values()) {
      stream.sendWindowBytes += differenceBytes;
      if (stream.sendWindowBytes > WINDOW_MAX_BYTES) {
        throw new ConnectionError(ErrorCode.flowControlError, "window too large");
      }
      if (stream.canSend) this.sender.wantsToSend(stream);
    }
  }

  #readPing(flags: number, streamId: number, payload: Buffer): void {
    if (streamId !== 0) throw new ConnectionError(ErrorCode.protocolError, "ping of a stream");
    if (payload.length !== 8) throw new ConnectionError(ErrorCode.frameSizeError, "ping of another size");
    if (!this.sender.takeReply()) this.#floods.idleFrame();
    if ((flags & Flag.ack) !== 0) return;
    this.sender.frame(FrameType.ping, Flag.ack, 0, payload);
    if (this.#pings.isTooMany(performance.now(), this.#streams.size > 0, this.sender.takeAnswered()))
      this.#fail(ErrorCode.enhanceYourCalm, TOO_MANY_PINGS);
  }

  #readWindowUpdate(streamId: number, payload: Buffer): void {
    if (payload.length !== 4) throw new ConnectionError(ErrorCode.frameSizeError, "update of another size");
    if (!this.sender.takeReply()) this.#floods.waste();
    const increment = payload.readUInt32BE(0) & 0x7fffffff;
    if (streamId === 0) {
      if (increment === 0) throw new ConnectionError(ErrorCode.protocolError, "an update by nothing");
      this.sender.openWindow(increment);
      return;
    }
    if (streamId > this.#lastStreamId) {
      throw new ConnectionError(ErrorCode.protocolError, "update of an idle stream");
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    stream.sendWindowBytes += increment;
    if (increment === 0) this.#resetBroken(stream, ErrorCode.protocolError);
    else if (stream.sendWindowBytes > WINDOW_MAX_BYTES) this.#resetBroken(stream, ErrorCode.flowControlError);
    else this.sender.wantsToSend(stream);
  }

  #sendSettings(): void {
    const { streamsMax, streamWindowBytes, connectionWindowBytes, headerListSizeBytesMax } = this.#limits;
    const payload = encodeSettings([
      [Setting.maxConcurrentStreams, streamsMax],
      [Setting.initialWindowSize, streamWindowBytes],
      [Setting.maxHeaderListSize, headerListSizeBytesMax],
    ]);
    this.sender.frame(FrameType.settings, 0, 0, payload);
    this.sender.windowUpdate(0, connectionWindowBytes - WINDOW_DEFAULT_BYTES);
  }

  // Ending

  /** Removes a stream that is over. */
  forget(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.sender.forget(stream);
    stream.close();
    if (this.#goingAway && this.#streams.size === 0) this.#end();
  }

  /** Takes no more requests and ends once all are answered. */
  goAway(): void {
    if (this.#goingAway || this.#dead) return;
    this.#goingAway = true;
    this.sender.goAway(this.#lastStreamId, ErrorCode.noError);
    if (this.#streams.size === 0) this.#end();
  }

  /** Ends the connection over a breach of the protocol. */
  #fail(code: ErrorCode, words?: Buffer): void {
    this.sender.goAway(this.#lastStreamId, code, words);
    this.#end();
    this.#eachStream((stream) => this.forget(stream));
  }

  /** Sends what there is and closes. */
  #end(): void {
    if (this.#dead) return;
    this.sender.close();
    this.#dead = true;
    this.#socket.end();
    // A client that does not close its side is not waited for.
    setTimeout(() => this.#socket.destroy(), END_GRACE_MS).unref();
  }

  /** Closes at once. */
  destroy(): void {
    this.#dead = true;
    this.#socket.destroy();
  }

  #closed(): void {
    for (const timer of [this.#waitTimer, this.#handshakeTimer, this.#unreadTimer]) clearTimeout(timer);
    this.#dead = true;
    // What is counted no more is freed before its client can have anything else.
    this.memory.whenEnded(() => this.#limits.turns.addFirst(this.memory.client, this.#clear));
    this.#inTurn(this.#clear);
  }

  readonly #clear = (): false => {
    if (this.#isCleared) return false;
    this.#isCleared = true;
    // A call that still waits for something keeps this object.
    this.#headers.clear();
    this.#reader.clear();
    this.#eachStream((stream) => this.forget(stream));
    try {
      this.memory.close();
    } finally {
      this.#events.closed();
    }
    return false;
  };

  /** For work on all streams: a client may have that fall due on many connections at once. */
  #inTurn(work: () => void): void {
    this.#limits.turns.run(new Lane(this.memory.client), () => {
      work();
      return false;
    });
  }

  #eachStream(act: (stream: Http2Stream) => void): void {
    for (const stream of [...this.#streams.values()]) {
      try {
        act(stream);
      } catch (error) {
        // The others are to be told, too.
        this.#events.fault(error);
      }
    }
  }
}

const END_GRACE_MS = 1_000;
