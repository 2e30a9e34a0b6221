import assert from "node:assert/strict";
import test from "node:test";
import { ClientMemory, type ConnectionMemory } from "./memory.ts";

const MIB = 1024 * 1024;

/** Connections by name ("client connection"), which note their end. */
function connections(totalMib: number) {
  const memory = new ClientMemory(totalMib * MIB);
  const ended: string[] = [];
  const connect = (client: string, name: string) => memory.connect(client, () => ended.push(name));
  return { memory, ended, connect };
}

test("the greediest connection of the greediest client is ended first, at each of the three bounds", () => {
  const { memory, ended, connect } = connections(100);
  const a1 = connect("a", "a1");
  const a2 = connect("a", "a2");
  const b1 = connect("b", "b1");
  a1.add(30 * MIB);
  a2.add(40 * MIB);
  b1.add(25 * MIB);
  assert.deepEqual(ended, []);
  b1.add(10 * MIB);
  assert.deepEqual(ended, ["a2"], "all hold more than 100");
  a1.add(21 * MIB);
  assert.deepEqual(ended, ["a2", "a1"], "one connection holds more than 50");
  const b2 = connect("b", "b2");
  b2.add(41 * MIB);
  assert.deepEqual(ended, ["a2", "a1", "b2"], "one client holds more than 75");
  assert.equal(memory.sizeBytes, 35 * MIB);
  b2.add(-MIB);
  b1.close();
  assert.equal(memory.sizeBytes, 0);
});

test("where much is held only the oldest long answer grows, and the next one when that is gone", async () => {
  const { connect } = connections(400);
  const a = connect("a", "a1");
  const other = connect("b", "b1");
  const woken: string[] = [];
  const asks = (from: typeof a, answer: object, sizeMib = 10) =>
    from.mayGrow(answer, sizeMib * MIB, () => woken.push("woken"));
  const [first, second, third] = [{}, {}, {}];
  assert.ok(asks(a, first) && asks(a, second));
  a.add(60 * MIB);
  assert.ok(asks(a, first));
  assert.ok(!asks(a, second));
  assert.ok(asks(a, {}, 1), "short answers are always made");
  assert.ok(asks(other, third), "another client has room");
  a.forget(first);
  while (woken.length === 0) await new Promise((resolve) => setTimeout(resolve, 5));
  assert.ok(asks(a, second));
});

test("short requests of one client, which are always taken, use up nobody else's room", () => {
  const { connect } = connections(100);
  const [greedy, honest] = [connect("a", "a1"), connect("b", "b1")];
  greedy.addRequest(60 * MIB);
  honest.addRequest(20 * MIB);
  assert.deepEqual([greedy.hasRoomForRequest(MIB), honest.hasRoomForRequest(MIB)], [false, true]);
});

test("where some clients hold all the room for requests, one that holds little still gets in, up to a bound for all", () => {
  const { connect } = connections(100);
  for (const name of ["a", "b"]) connect(name, name).addRequest(25 * MIB);
  const honest = connect("c", "c1");
  assert.ok(honest.hasRoomForRequest(MIB));
  honest.addRequest(2 * MIB);
  assert.ok(!honest.hasRoomForRequest(MIB));
  const crowd = Array.from({ length: 100 }, (_, i) => connect(`${i}`, `${i}`));
  let taken = 0;
  for (; crowd[taken]!.hasRoomForRequest(MIB); taken++) crowd[taken]!.addRequest(MIB);
  assert.equal(taken, 75 - 52);
});

test("a client that connects anew has its requests of before counted, until they are over", () => {
  const { memory, connect } = connections(100);
  const first = connect("a", "a1");
  first.addRequest(25 * MIB);
  first.close();
  const second = connect("a", "a2");
  assert.ok(!second.hasRoomForRequest(MIB));
  second.close();
  first.addRequest(-25 * MIB);
  assert.equal(memory.sizeBytes, 0);
  assert.notEqual(connect("a", "a3").client, first.client, "it was forgotten");
});

test("beside a long answer that is not read yet another one waits, and is not given up", () => {
  const a = connections(1024).connect("a", "a1");
  const [long, other] = [{}, {}];
  assert.ok(a.mayGrow(long, 445 * MIB, () => {}));
  a.add(445 * MIB);
  assert.ok(!a.isTooLong(other, 6 * MIB, 0));
  assert.ok(!a.mayGrow(other, 6 * MIB, () => {}));
  assert.ok(a.isTooLong(long, 451 * MIB, 445 * MIB));
  a.forget(other);
});

test("a client that holds little has one long answer made, beside another one's that is never read", () => {
  const { connect } = connections(100);
  const [slow, other] = [connect("slow", "slow"), connect("other", "other")];
  const [unread, first, second] = [{}, {}, {}];
  const mayGrow = (answer: object) => other.mayGrow(answer, 5 * MIB, () => {});
  slow.mayGrow(unread, 30 * MIB, () => {});
  slow.add(30 * MIB);
  assert.deepEqual([mayGrow(first), mayGrow(second)], [true, false]);
  connect("third", "third").add(45 * MIB);
  slow.addRequest(15 * MIB);
  assert.equal(mayGrow(first), false, "requests count for the margin");
  slow.addRequest(-15 * MIB);
  connect("fourth", "fourth").add(15 * MIB);
  assert.equal(mayGrow(first), false, "not where that could cost somebody a connection");
  for (const answer of [first, second]) other.forget(answer);
});

test("one client cannot use up the margin for such answers with its requests", () => {
  const { connect } = connections(100);
  const [hog, more, other] = [connect("hog", "hog"), connect("hog", "hog"), connect("other", "other")];
  hog.mayGrow({}, 35 * MIB, () => {});
  for (const each of [hog, more]) each.add(35 * MIB);
  hog.addRequest(25 * MIB);
  assert.ok(other.mayGrow({}, 5 * MIB, () => {}));
});

test("the next short answer goes on as soon as the one before it is read", () => {
  const a = connections(100).connect("a", "a");
  const [first, second] = [{}, {}];
  let isWoken = false;
  a.add(30 * MIB);
  assert.ok(a.mayGrow(first, MIB, () => {}));
  assert.ok(!a.mayGrow(second, MIB, () => (isWoken = true)));
  a.forget(first);
  assert.ok(isWoken);
});

test("the many pages of one client are made one by one, beside another one's that is never read", () => {
  const { connect } = connections(1024);
  const [slow, other] = [connect("slow", "slow"), connect("other", "other")];
  const [first, second] = [{}, {}];
  const mayGrow = (answer: object, sizeMib = 5) => other.mayGrow(answer, sizeMib * MIB, () => {});
  slow.mayGrow({}, 5 * MIB, () => {});
  slow.add(5 * MIB);
  other.add(260 * MIB);
  assert.deepEqual([mayGrow(first), mayGrow(second)], [true, false]);
  for (const name of ["third", "fourth"]) connect(name, name).add(320 * MIB);
  assert.equal(mayGrow(first), false, "not where that could cost somebody a connection");
  for (const answer of [first, second]) other.forget(answer);
});

/** A client that holds so much over two connections, with a long answer that it never reads. */
function neverReading(connect: (client: string, name: string) => ConnectionMemory, sizeMib: number) {
  const [first, second] = [connect("idle", "idle"), connect("idle", "idle")];
  first.mayGrow({}, 5 * MIB, () => {});
  for (const each of [first, second]) each.add((sizeMib / 2) * MIB);
  return first;
}

/** Makes an answer, a MiB at a time, until it has this size or has to wait. Returns how far it has come. */
function make(connection: ConnectionMemory, answer: object, sizeMib: number): number {
  let madeMib = 0;
  for (; madeMib < sizeMib && connection.mayGrow(answer, madeMib * MIB, () => {}); madeMib++)
    connection.add(MIB);
  return madeMib;
}

test("pages that wait for each other are all made, however much another client leaves unread", () => {
  for (let unreadMib = 10; unreadMib <= 760; unreadMib += 10) {
    const { connect, ended } = connections(1024);
    neverReading(connect, unreadMib);
    const [one, two] = [connect("other", "other"), connect("other", "other")];
    const pages = Array.from({ length: 80 }, (_, i) => ({ connection: i % 2 === 0 ? one : two }));
    for (const page of pages) assert.equal(make(page.connection, page, 4), 4);
    for (const page of pages) page.connection.mayGrow(page, 4 * MIB, () => {});
    for (const page of pages) {
      assert.equal(make(page.connection, page, 100), 100, `beside ${unreadMib} MiB`);
      page.connection.add(-104 * MIB);
      page.connection.forget(page);
    }
    assert.ok(!ended.includes("other"));
  }
});

test("the longest list is made, however much another client leaves unread, and who reads one slowly is not ended", () => {
  for (let unreadMib = 10; unreadMib <= 760; unreadMib += 10) {
    const { connect, ended } = connections(1024);
    neverReading(connect, unreadMib);
    connect("third", "third").add(60 * MIB);
    assert.equal(make(connect("other", "other"), {}, 448), 448, `beside ${unreadMib} MiB`);
    assert.deepEqual(ended, unreadMib > 512 ? ["idle"] : []);
  }
});

test("a client that has the memory full with short requests is not waited for, and is the one to be ended", () => {
  for (const [heldMib, requestsMib] of [
    [510, 384],
    [200, 400],
  ] as const) {
    const { connect, ended } = connections(1024);
    const idle = neverReading(connect, heldMib);
    idle.addRequest(requestsMib * MIB);
    idle.whenEnded(() => idle.addRequest(-requestsMib * MIB));
    connect("third", "third").add(100 * MIB);
    const other = connect("other", "other");
    other.mayGrow(other, 5 * MIB, () => {});
    assert.equal(make(other, other, 400), 400);
    assert.deepEqual(ended, ["idle"]);
  }
});

test("lists of several clients that are larger than a page are made one by one beside a slow reader, and end nobody", () => {
  const { connect, ended } = connections(1024);
  const slow = connect("slow", "slow");
  const [a, b] = [connect("a", "a"), connect("b", "b")];
  const [older, newer] = [{}, {}];
  assert.equal(make(slow, older, 300), 300);
  slow.mayGrow(newer, 5 * MIB, () => {});
  a.mayGrow(a, 5 * MIB, () => {});
  assert.equal(make(b, b, 440), 192, "not its turn");
  assert.equal(make(a, a, 440), 440);
  a.add(-440 * MIB);
  a.forget(a);
  connect("third", "third").add(300 * MIB);
  const mayGrow = () => b.mayGrow(b, 192 * MIB, () => {});
  assert.equal(mayGrow(), false, "not where that could cost the reader its connection");
  slow.forget(older);
  assert.ok(mayGrow(), "the next answer of the reader comes behind");
  assert.deepEqual(ended, []);
  for (const [connection, answer] of [
    [slow, newer],
    [b, b],
  ] as const)
    connection.forget(answer);
});

test("a list that the next in line has overtaken waits for that one, and ends nobody", () => {
  const { connect, ended } = connections(1024);
  connect("third", "third").add(200 * MIB);
  const [slow, quick] = [connect("slow", "slow"), connect("quick", "quick")];
  slow.mayGrow(slow, 5 * MIB, () => {});
  const quickMib = make(quick, quick, 430);
  const slowMib = make(slow, slow, 420);
  assert.deepEqual(ended, []);
  quick.add(-quickMib * MIB);
  quick.forget(quick);
  assert.equal(slowMib + make(slow, slow, 420 - slowMib), 420);
  slow.forget(slow);
});

test("events on a connection that holds little do not wait for the large ones of its client, but for many small ones", () => {
  const { ended, connect } = connections(1000);
  const [events, newEvents, rights] = [
    connect("a", "events"),
    connect("a", "new events"),
    connect("a", "rights"),
  ];
  events.add(400 * MIB);
  newEvents.add(349 * MIB);
  const mayTake = () => [
    rights.canTakeEvents(2 * MIB),
    rights.canTakeEvents(5 * MIB),
    events.canTakeEvents(1),
  ];
  assert.deepEqual(mayTake(), [true, false, false]);
  rights.add(2 * MIB);
  assert.deepEqual(ended, ["events"]);
  newEvents.add(-349 * MIB);
  for (let i = 0; i < 7; i++) connect("a", `${i}`).add(100 * MIB);
  assert.equal(rights.canTakeEvents(MIB), false);
});

test("two answers that change their lines do not wait for each other", () => {
  const connection = new ClientMemory(64 * MIB).connect("apiserver", () => assert.fail());
  connection.add(20 * MIB);
  const [a, b] = [{}, {}];
  const mayGrow = (answer: object, isWhole: boolean) => connection.mayGrow(answer, MIB, () => {}, isWhole);
  assert.deepEqual([mayGrow(a, true), mayGrow(b, false)], [true, true]);
  assert.deepEqual([mayGrow(a, false), mayGrow(b, true)], [false, true]);
  connection.forget(b);
  assert.ok(mayGrow(a, false));
  connection.forget(a);
});
