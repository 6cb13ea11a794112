/** What readers, a publisher and the broker do. Any list of steps is valid, so it shrinks freely. */
import * as fc from "fast-check";

const TOPICS = ["a/1", "b/1", "a/2", "c"];
const FILTERS = [...TOPICS, "a/+", "+/1", "#"];

export interface ReaderOptions {
  readonly level: 4 | 5;
  readonly clean: boolean;
  readonly receiveMaximum: number;
  /** A late reader acknowledges only when a step says so. */
  readonly acknowledges: "at once" | "late" | "in batches";
}

export interface Filter {
  readonly filter: string;
  readonly qos: number;
  readonly retainHandling?: number;
  readonly noLocal?: boolean;
  readonly retainAsPublished?: boolean;
}

/** What the next step waits for: a broker at rest, the answer to this step, or nothing. */
export type Wait = "rest" | "answer" | "nothing";

/** A reader that is offline connects when a step needs it. `turns` go by before a cut or a kill. */
export type Step =
  | {
    do: "publish";
    /** A reader, or null for a client that only publishes. */
    by: number | null;
    topics: string[];
    each: number;
    qos: number;
    retain: boolean;
    /** The Message Expiry Interval. Only a reader on MQTT 5 can publish with one. */
    expiry?: number;
    wait: Wait;
  }
  | {
    do: "subscribe";
    who: number;
    filters: Filter[];
    singly: boolean;
    identifier: boolean;
    wait: Wait;
  }
  | { do: "repeat"; who: number; change: Partial<Filter>; singly: boolean; wait: Wait }
  | { do: "unsubscribe"; who: number; which: "all" | "oldest" | "newest"; wait: Wait }
  | { do: "acknowledge"; who: number; which: "all" | "oldest" | "newest"; wait: Wait }
  | { do: "connect" | "disconnect" | "stop acknowledging" | "catch up"; who: number }
  | { do: "cut"; who: number; turns: number }
  | { do: "pass"; seconds: number }
  | { do: "kill"; turns: number; downSeconds: number };

export interface History {
  readonly start: "floor" | "tail";
  readonly readers: readonly ReaderOptions[];
  readonly steps: readonly Step[];
}

// Each choice shrinks to its first value.
const of = fc.constantFrom;
const seldom = of(false, false, false, true);
const who = fc.nat(11);
const wait = of("rest", "answer", "nothing");
const which = of("all", "oldest", "newest");
const turns = fc.nat(6);
const options = {
  qos: of(1, 1, 1, 2, 2, 2, 2, 0),
  retainHandling: of(0, 0, 1, 2),
  noLocal: seldom,
  retainAsPublished: seldom,
};

function step(name: Step["do"], fields: object): fc.Arbitrary<Step> {
  return fc.record({ do: fc.constant(name), ...fields }) as fc.Arbitrary<Step>;
}

const publish = step("publish", {
  by: of(null, null, null, null, 0, 1),
  topics: fc.shuffledSubarray(TOPICS, { minLength: 1 }),
  // Four topics with 70 messages each are more than the broker sends without an acknowledgement.
  each: fc.nat(40).map((n) => n === 40 ? 70 : 1 + Math.floor(n / 10)),
  qos: of(1, 2),
  retain: seldom,
  expiry: of(undefined, undefined, 20),
  wait,
});

const subscribe = step("subscribe", {
  who,
  filters: fc.uniqueArray(fc.record({ filter: of(...FILTERS), ...options }), {
    minLength: 1,
    maxLength: 3,
    selector: ({ filter }) => filter,
  }),
  singly: fc.boolean(),
  identifier: seldom,
  wait,
});

const change = fc.record(options, { requiredKeys: [] });
const WEIGHTS: [number, fc.Arbitrary<Step>][] = [
  [7, publish],
  [7, subscribe],
  [2, step("repeat", { who, change, singly: fc.boolean(), wait })],
  [4, step("unsubscribe", { who, which, wait })],
  [3, step("acknowledge", { who, which, wait })],
  [1, step("connect", { who })],
  [1, step("disconnect", { who })],
  [2, step("cut", { who, turns })],
  [2, step("catch up", { who })],
  [3, step("pass", { seconds: of(1, 28, 33, 33) })],
  [2, step("kill", { turns, downSeconds: of(0, 60) })],
];

export const steps = fc.oneof(...WEIGHTS.map(([weight, arbitrary]) => ({ weight, arbitrary })));

export const readers: fc.Arbitrary<ReaderOptions> = fc.record({
  level: of(5, 5, 5, 4),
  clean: of(false, false, false, false, false, true),
  receiveMaximum: of(1000, 1, 2, 5),
  acknowledges: of("at once", "late", "in batches"),
});

/**
 * A reader acknowledges nothing, its position is stored between two SUBSCRIBEs, and the broker is killed.
 * Single steps hardly ever fall into this order.
 */
const killedReplay = fc.tuple(who, publish, subscribe, subscribe, fc.array(steps, { maxLength: 1 }))
  .map(([who, stored, first, second, further]) =>
    [
      { ...stored, by: null, topics: TOPICS },
      { do: "stop acknowledging", who },
      { ...first, who },
      { do: "pass", seconds: 1 },
      { ...second, who },
      ...further,
      { do: "pass", seconds: 1 },
      { do: "kill", turns: 0, downSeconds: 0 },
    ] as Step[]
  );

export const histories: fc.Arbitrary<History> = fc.noBias(fc.record({
  start: of("floor", "floor", "tail"),
  readers: fc.array(readers, { minLength: 1, maxLength: 2 }),
  steps: fc.tuple(
    fc.oneof(fc.array(publish, { maxLength: 2 }), killedReplay),
    fc.array(steps, { maxLength: 40, size: "max" }),
  ).map((parts) => parts.flat()),
}));

/** Returns JSON with one step on each line. */
export function historyText({ start, readers, steps }: History): string {
  const lines = (list: readonly object[]) => list.map((each) => `\n  ${JSON.stringify(each)}`);
  return `{"start":"${start}","readers":[${lines(readers)}\n],"steps":[${lines(steps)}\n]}`;
}
