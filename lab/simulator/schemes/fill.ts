/** For schemes that need a large state. */
import { fromByteString } from "../../../src/base/bytes.ts";
import type { MemberIndex } from "../../../src/replica/contract.ts";
import { byzantineMark } from "../checkers/validity.ts";
import type { Host } from "../host.ts";

/** Puts so many keys at once, by a Byzantine member, whose values need nobody to have asked for them. */
export function fill(
  {
    byzantine: [member],
    hosts,
  }: { readonly byzantine: ReadonlySet<MemberIndex>; readonly hosts: readonly Host[] },
  count: number,
): void {
  if (member === undefined) return;
  for (let i = 0; i < count; i++) {
    const value = fromByteString(`${byzantineMark(member)}${i}|`);
    const put = { key: `fill/${i}`, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    hosts[member]!.submit({ type: "put", put }, () => {});
  }
}
