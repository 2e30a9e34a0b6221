/** etcdserverpb.Maintenance.Snapshot: a file for `etcdutl snapshot restore`, and behind it its SHA-256. */
import { createHash } from "node:crypto";
import { readRequest } from "../../grpc/protobuf/message-type.ts";
import { bytesFieldSize, numberFieldSize, writer } from "../../grpc/protobuf/proto-writer.ts";
import { GrpcCode, type GrpcStatus } from "../../grpc/status.ts";
import { StoreError, StoreErrorCode } from "../../store/types.ts";
import { OVERTAKEN, StatusError } from "../errors.ts";
import { rpcs } from "../messages/etcd-api.ts";
import { FILE_VERSION, SnapshotFile } from "../snapshot/snapshot-file.ts";
import { type Frames, PacedAnswer } from "./answer-stream.ts";

/** A snapshot that is overtaken by compactions before it is laid out is begun anew so many times. */
const RESTARTS_MAX = 10;
/** What it keeps between its parts: six times the largest record, as it is read, as a key, in two rows and in leaves. */
export const SNAPSHOT_HELD_BYTES: number = 12 << 20;
/** So long it waits to hold all that was acknowledged, and is then taken as it is: a master without a quorum has to be saved, too. */
const CURRENT_WAIT_MS = 3_000;
/** As long as somebody reads a snapshot, compactions free no space on this master's disk. */
const DURATION_MAX_MS = 3_600_000;
const TOO_SLOW: GrpcStatus = {
  code: GrpcCode.deadlineExceeded,
  message: "the snapshot was not read within an hour: take it over a faster connection",
};
const GONE: GrpcStatus = {
  code: GrpcCode.unavailable,
  message:
    "the state was replaced or damaged, or too much was compacted, while the snapshot was read: take it again",
};

/** Frame of a SnapshotResponse. */
function encodeResponse(remainingBytes: number, blob: Buffer): Buffer {
  writer.beginFrame(
    numberFieldSize(remainingBytes) + bytesFieldSize(blob.length) + bytesFieldSize(FILE_VERSION.length),
  );
  writer.numberField(0x10, remainingBytes);
  writer.bytesField(0x1a, blob);
  writer.byteStringField(0x22, FILE_VERSION);
  return writer.finish();
}

export class SnapshotStream extends PacedAnswer<void> {
  #file: SnapshotFile | undefined;
  #isTaken = false;
  #timer: NodeJS.Timeout | undefined;

  protected read(message: Buffer): void {
    readRequest(rpcs.snapshot.request, message);
  }

  protected begin(): void {
    this.context.access.toAdminister(this.call);
    this.context.whenReadable(this.call, true, () => {
      this.#timer = setTimeout(this.#take, CURRENT_WAIT_MS).unref();
      this.context.whenKnownCurrent(this.call, this.#take);
    });
  }

  readonly #take = (): void => {
    if (this.#isTaken) return;
    this.#isTaken = true;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.call.fail(TOO_SLOW), DURATION_MAX_MS).unref();
    this.call.attempt(() => this.answer(true, () => this.#messages()));
  };

  *#messages(): Frames {
    this.call.count(SNAPSHOT_HELD_BYTES);
    const file = yield* this.#plannedFile();
    const hash = createHash("sha256");
    let remainingBytes = file.sizeBytes;
    for (const piece of file.pieces()) {
      if (file.isGone) {
        this.call.fail(GONE);
        return;
      }
      if (piece === undefined) yield undefined;
      else {
        hash.update(piece);
        remainingBytes -= piece.length;
        yield encodeResponse(remainingBytes, piece);
      }
    }
    yield encodeResponse(0, hash.digest());
  }

  *#plannedFile(): Generator<undefined, SnapshotFile, void> {
    for (let restarts = 0; ; restarts++) {
      // Of the state that the file will have, which may be later than the call.
      this.context.access.toAdminister(this.call);
      const file = new SnapshotFile(this.context.backend.store, FILE_VERSION);
      this.#file = file;
      const { planningSizeBytes } = file;
      this.call.count(planningSizeBytes);
      try {
        const planning = file.plan();
        let next = planning.next();
        for (; !next.done; next = planning.next()) yield undefined;
        this.call.count(next.value - planningSizeBytes);
        return file;
      } catch (error) {
        this.call.count(-planningSizeBytes);
        file.release();
        this.#file = undefined;
        const overtaken = error instanceof StoreError && error.code === StoreErrorCode.compacted;
        if (!overtaken) throw error;
        if (restarts === RESTARTS_MAX) throw new StatusError(OVERTAKEN);
      }
    }
  }

  override close(): void {
    super.close();
    clearTimeout(this.#timer);
    this.#file?.release();
    this.#file = undefined;
  }
}
