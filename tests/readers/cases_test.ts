/** Short histories that a broker once failed, or that the random ones reach too seldom. */
import assert from "node:assert/strict";
import type { Filter, History, ReaderOptions, Step } from "./histories.ts";
import { playInProcess } from "./in_process.ts";

function history(steps: Step[], reader: Partial<ReaderOptions> = {}): History {
  const usual = { level: 5, clean: false, receiveMaximum: 1000, acknowledges: "at once" } as const;
  return { start: "floor", readers: [{ ...usual, ...reader }], steps };
}

function publish(...topics: string[]) {
  return { do: "publish", by: null, topics, each: 1, qos: 2, retain: false, wait: "rest" } as const;
}

function subscribe(filter: string, options: Partial<Filter> = {}) {
  const filters = [{ filter, qos: 1, ...options }];
  return {
    do: "subscribe",
    who: 0,
    filters,
    singly: true,
    identifier: false,
    wait: "rest",
  } as const;
}

const pass = (seconds: number): Step => ({ do: "pass", seconds });
const LEAVE: Step = { do: "unsubscribe", who: 0, which: "all", wait: "rest" };
const CONNECT: Step = { do: "connect", who: 0 };
const CUT: Step = { do: "cut", who: 0, turns: 1 };
const KILL: Step = { do: "kill", turns: 0, downSeconds: 0 };
const SKIP = { retainHandling: 2 };
const LATE = { acknowledges: "late" } as const;
/** The reader has passed over a record of "b". */
const BEGUN = [publish("a", "b"), subscribe("a")];

const CASES: Record<string, History> = {
  "a record that has expired is not replayed": history(
    [{ ...publish("a"), by: 0, expiry: 20 }, pass(33), subscribe("a")],
  ),
  "a filter that is added after 28 seconds gets the stored records": history(
    [...BEGUN, pass(28), subscribe("b")],
  ),
  "an added filter does not wait for the rest of a batch": history(
    [...BEGUN, subscribe("b")],
    { acknowledges: "in batches" },
  ),
  "a kill between two filters loses no stored record": history(
    [...BEGUN, pass(1), KILL, subscribe("b")],
  ),
  "the second connection gets another 30 seconds": history(
    [...BEGUN, CUT, pass(60), CONNECT, pass(28), subscribe("b")],
  ),
  "the third connection gets no further 30 seconds": history(
    [...BEGUN, CUT, CONNECT, CUT, pass(60), CONNECT, pass(1), subscribe("b")],
  ),
  "a durable session that returns to a tail channel gets the backlog of each filter": {
    ...history([subscribe("#"), pass(33), LEAVE, ...BEGUN, subscribe("b")]),
    start: "tail",
  },
  "a clean session that returns to a tail channel gets nothing from in between": {
    ...history([subscribe("a"), LEAVE, publish("a"), subscribe("a")], { clean: true }),
    start: "tail",
  },
  "a repeated filter with Retain Handling 2 keeps its backlog": history(
    [subscribe("a", SKIP), CUT, publish("a", "a", "a"), subscribe("a", SKIP)],
    { ...LATE, receiveMaximum: 1 },
  ),
  "a kill brings back nothing that Retain Handling 2 skipped": history(
    [publish("a"), subscribe("a", SKIP), KILL],
  ),
  "Retain Handling 2 and a kill do not double an open QoS 2 delivery": history(
    [
      subscribe("a", { qos: 2 }),
      publish("a"),
      { ...subscribe("b", SKIP), wait: "nothing" },
      CUT,
      CONNECT,
      KILL,
    ],
    LATE,
  ),
  "a kill gives a late filter no record that the reader had passed": history(
    [subscribe("a"), publish("b"), pass(33), subscribe("b"), KILL],
  ),
  "a kill gives a late filter no old record after a newer one": history(
    [...BEGUN, pass(33), subscribe("b"), publish("b"), KILL],
    LATE,
  ),
  "a record that No Local withheld does not follow a newer one after a kill": history([
    subscribe("a", { noLocal: true }),
    pass(33),
    { ...publish("a"), by: 0 },
    publish("a"),
    subscribe("a"),
    KILL,
  ]),
};

for (const [name, history] of Object.entries(CASES)) {
  Deno.test(name, async () => {
    const { report } = await playInProcess(history, "sqlite");
    assert.ok(report === undefined, report);
  });
}
