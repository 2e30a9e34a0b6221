/**
 * Settings of the cluster: limits that decide how an operation is executed. They are part of the replicated state, and
 * the operator changes them with a signed operation that all members execute at the same place.
 */

import { DecodeError, Reader, Writer } from "../base/codec.ts";
import { TXN_OPS_MAX, TXN_OPS_TOTAL_MAX } from "../base/limits.ts";
import { QUOTA_DEFAULT_BYTES } from "../store/store.ts";

/** The settings in the order in which they are written, each with the bounds of its value. */
export const SETTINGS = {
  /** Size of the data above which only deletes are taken. */
  quotaBytes: { min: 1 << 20, max: 2 ** 50, initial: QUOTA_DEFAULT_BYTES },
  /** etcd's --max-txn-ops: compares, or operations of one branch, of a transaction. */
  maxTxnOps: { min: TXN_OPS_MAX, max: TXN_OPS_TOTAL_MAX / 4, initial: TXN_OPS_MAX },
} as const;
export type SettingName = keyof typeof SETTINGS;
export type Settings = Readonly<Record<SettingName, number>>;

export const SETTING_NAMES = Object.keys(SETTINGS) as SettingName[];

export const INITIAL_SETTINGS: Settings = {
  quotaBytes: SETTINGS.quotaBytes.initial,
  maxTxnOps: SETTINGS.maxTxnOps.initial,
};

/** What the operator signs. */
export interface SettingsChange {
  readonly clusterId: bigint;
  /** How many changes there are with this one: so it can be made once, and only on the settings that the operator saw. */
  readonly version: number;
  /** Those that change; at least one. */
  readonly values: Partial<Settings>;
}

const DOMAIN = "kmmr/settings/1";

/** The bytes to sign. */
export function encodeSettingsChange({ clusterId, version, values }: SettingsChange): Uint8Array {
  const writer = new Writer(64).byteString(DOMAIN).i64(clusterId).u53(version);
  const changed = SETTING_NAMES.filter((name) => values[name] !== undefined);
  return writer.list(changed, (name, w) => w.u8(SETTING_NAMES.indexOf(name)).u53(values[name]!)).finish();
}

/** Throws DecodeError, also for a value out of its bounds. */
export function decodeSettingsChange(bytes: Uint8Array): SettingsChange {
  const reader = new Reader(bytes);
  if (reader.byteString() !== DOMAIN) throw new DecodeError("no change of settings");
  const clusterId = reader.i64();
  const version = reader.u53();
  const values: Partial<Record<SettingName, number>> = {};
  let next = 0;
  const count = reader.list(SETTING_NAMES.length, (from) => {
    const index = from.u8();
    const name = SETTING_NAMES[index];
    if (name === undefined || index < next) throw new DecodeError("a setting that is none, or out of order");
    next = index + 1;
    const value = from.u53();
    if (value < SETTINGS[name].min || value > SETTINGS[name].max)
      throw new DecodeError(`${name} out of bounds`);
    values[name] = value;
  }).length;
  if (count === 0) throw new DecodeError("a change of nothing");
  reader.end();
  return { clusterId, version, values };
}
