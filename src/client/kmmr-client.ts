/**
 * The library of the package: keys and values for programs that trust no single master. Each request goes to all masters, and
 * what more than f of them answer alike is true.
 */
import { AllMasters, type TxnRequest, type TxnResponse } from "./all-masters.ts";

export { RequestError } from "./request-error.ts";

export interface KmmrClientOptions {
  /** The client endpoint of every master of the cluster, as `https://10.0.0.1:2379`. */
  readonly masters: readonly string[];
  /** The authority of their certificates, and a certificate and key for this client, as PEM. */
  readonly ca?: string | Buffer;
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
  /** How many masters may lie. Where it is left out, as many as so many masters stand: 1 of 4, 2 of 7, 3 of 10. */
  readonly faults?: number;
}

/** A key as it stands in the store. */
export interface Found {
  readonly value: Buffer;
  /** Of its last change. */
  readonly revision: number;
}

export interface Condition {
  /** Only if the key was changed last at this revision; 0: only if there is none. */
  readonly ifRevision?: number;
}

/** The numbers of CompareResult and CompareTarget. */
const EQUAL = 0;
const MOD = 2;

type Compare = NonNullable<TxnRequest["compare"]>;

/**
 * All calls are linearizable, done once, and end within 5 s. They throw RequestError; its `mayBeDone` says whether the masters
 * may have done, or will do, what it was about.
 */
export class KmmrClient {
  readonly #masters: AllMasters;

  /** Throws RangeError where one master alone would be believed unasked, would count twice, or too few are named for `faults`. */
  constructor({ masters, faults, ca, cert, key }: KmmrClientOptions) {
    if (new Set(masters).size < masters.length)
      throw new RangeError("a master is named twice: name each once");
    if (faults === undefined && masters.length < 4) {
      throw new RangeError("name all masters, four at least, or say with `faults` how many may lie");
    }
    if (faults !== undefined && !(Number.isInteger(faults) && faults >= 0 && faults < masters.length)) {
      throw new RangeError("`faults` is a whole number, from 0 to one less than the masters that are named");
    }
    const tls = { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
    this.#masters = new AllMasters({ endpoints: masters, tls, faults });
  }

  /** The value of a key; undefined when there is none. */
  async get(key: string | Uint8Array): Promise<Found | undefined> {
    const { responses } = await this.#ask({ success: [{ request_range: { key: bytesOf(key) } }] });
    const found = responses?.[0]?.response_range?.kvs?.[0];
    if (found === undefined) return undefined;
    return { value: Buffer.from(found.value ?? "", "latin1"), revision: found.mod_revision ?? 0 };
  }

  /** Writes a key; gives the revision of that, or undefined when the condition did not hold. */
  async put(
    key: string | Uint8Array,
    value: string | Uint8Array,
    condition: Condition = {},
  ): Promise<number | undefined> {
    const put = { key: bytesOf(key), value: bytesOf(value) };
    const compare = compareOf(put.key, condition);
    const { succeeded, header } = await this.#ask({ compare, success: [{ request_put: put }] });
    return succeeded === true ? header?.revision : undefined;
  }

  /** Deletes a key; whether there was one, and the condition held. */
  async delete(key: string | Uint8Array, condition: Condition = {}): Promise<boolean> {
    const name = bytesOf(key);
    const compare = compareOf(name, condition);
    const { responses } = await this.#ask({ compare, success: [{ request_delete_range: { key: name } }] });
    return (responses?.[0]?.response_delete_range?.deleted ?? 0) > 0;
  }

  /** Ends its connections. */
  close(): void {
    this.#masters.close();
  }

  #ask(request: TxnRequest): Promise<TxnResponse> {
    return this.#masters.ask(request);
  }
}

/** As messages have them: one character for each byte. */
function bytesOf(data: string | Uint8Array): string {
  return Buffer.from(data as string).toString("latin1");
}

function compareOf(key: string, { ifRevision }: Condition): Compare {
  return ifRevision === undefined ? [] : [{ result: EQUAL, target: MOD, key, mod_revision: ifRevision }];
}
