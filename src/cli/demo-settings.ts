/** `kmmr demo --set`: keys of all masters' configs, and settings of the cluster. */
import { InvalidArgumentError } from "commander";
import { type Changes, changeSettings, isSetting, parseChange } from "./settings.ts";

const TIMEOUT_MS = 10_000;

export interface DemoSettings {
  /** With their values as YAML. */
  readonly config: ReadonlyMap<string, string>;
  readonly cluster?: Changes;
}

/** Reads one `KEY=VALUE` on top of those before it. */
export function addSetting(text: string, before: DemoSettings = { config: new Map() }): DemoSettings {
  const [, key, value] = /^([\w.-]+)=(.+)$/.exec(text) ?? [];
  if (key === undefined || value === undefined) {
    throw new InvalidArgumentError("Write KEY=VALUE, as limits.requestTimeoutMs=3000.");
  }
  if (isSetting(key)) return { ...before, cluster: parseChange(text, before.cluster) };
  return { ...before, config: new Map([...before.config, [key, value]]) };
}

/** Signs those of the cluster with the key of the demo that runs in the folder, and waits until its masters have them. */
export async function applySettings(folder: string, settings: DemoSettings | undefined): Promise<void> {
  if (settings?.cluster === undefined) return;
  await changeSettings(settings.cluster, { dataDir: folder, timeout: TIMEOUT_MS, output: "json" });
}
