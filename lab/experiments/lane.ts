/** A lane: room on the way to a master that is kept for what the other masters send. docs/deployment.md prints the same. */

/**
 * What waits at a full link. It is counted in packets, as in the rings of network cards and of virtual machines: in a queue
 * that is counted in bytes there is nearly always room for something as small as a vote.
 */
export const QUEUE_PACKETS = 256;
/** What may burst at once. */
export const BURST = "64kb";

/** The commands that keep a tenth of what leaves by a port for the senders in that range of addresses. */
export function laneCommands(port: string, linkMbit: number, masters: string): string[] {
  const share = (parent: string, id: string, mbit: number) =>
    `tc class add dev ${port} parent ${parent} classid ${id} htb rate ${mbit}mbit ceil ${linkMbit}mbit burst ${BURST} cburst ${BURST} quantum 3000`;
  const queue = (id: string) => `tc qdisc add dev ${port} parent ${id} pfifo limit ${QUEUE_PACKETS}`;
  return [
    `tc qdisc add dev ${port} root handle 1: htb default 20`,
    share("1:", "1:1", linkMbit),
    share("1:1", "1:10", linkMbit / 10),
    share("1:1", "1:20", (9 * linkMbit) / 10),
    queue("1:10"),
    queue("1:20"),
    `tc filter add dev ${port} parent 1: protocol ip u32 match ip src ${masters} flowid 1:10`,
  ];
}
