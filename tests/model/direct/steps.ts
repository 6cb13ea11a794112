/** The clients of the model of `store_after`, and the scenarios that fast-check draws for them. */
import * as fc from "fast-check";

export interface Role {
  readonly level: 4 | 5;
  /** The Session Expiry Interval in seconds. */
  readonly expiry: number;
  readonly receiveMaximum: number;
  /** The QoS of its first subscriptions, if it has any. */
  readonly qos?: number;
  readonly noLocal?: boolean;
}

export const ROLES = {
  sensor: { level: 5, expiry: 0, receiveMaximum: 20 },
  oldSensor: { level: 4, expiry: 0, receiveMaximum: Infinity },
  plain: { level: 5, expiry: 3_000, receiveMaximum: 20, qos: 1 },
  narrow: { level: 5, expiry: 3, receiveMaximum: 2, qos: 2 },
  old: { level: 4, expiry: 3_000, receiveMaximum: Infinity, qos: 1 },
  brief: { level: 5, expiry: 2, receiveMaximum: 4, qos: 2 },
  noLocal: { level: 5, expiry: 3_000, receiveMaximum: 20, qos: 1, noLocal: true },
  clean: { level: 5, expiry: 0, receiveMaximum: 3, qos: 1 },
  atQos0: { level: 5, expiry: 3_000, receiveMaximum: 20, qos: 0 },
} as const satisfies Record<string, Role>;

export type Name = keyof typeof ROLES;

export const PUBLISHERS: readonly Name[] = ["sensor", "oldSensor"];
export const TOPICS = ["t/1", "t/2"];
export const CHANNEL_TOPIC = "log/1";
export const KEY_MS = 50;

type Action =
  | { do: "publish"; topic: string; qos: number; retain?: boolean; expiry?: number }
  /** A client that holds acknowledges nothing by itself. One that stops acknowledges all it has. */
  | { do: "hold"; holds: boolean }
  | { do: "ack"; pick: number | "all" }
  | { do: "subscribe"; topic: string; qos: number; retained: boolean }
  | { do: "unsubscribe"; topic: string }
  | { do: "connect"; clean: boolean }
  | { do: "leave"; politely: boolean }
  /** Connects whoever is offline, and renews the subscriptions of sessions that have ended. */
  | { do: "return" }
  | { do: "right"; reads: boolean }
  | { do: "reload"; ms: number | undefined }
  | { do: "fail"; write: "records" | "rows" }
  | { do: "pass"; ms: number }
  | { do: "restart" }
  /** With `atAnswer`, the broker first runs until a publisher gets an answer. */
  | { do: "crash"; atAnswer: boolean };

export type Step = Action & {
  /** The client that acts: `by` counts through all clients of the scenario, `who` through its subscribers. */
  by?: number;
  who?: number;
  /** The broker gets only so many turns before the next step. Without them it comes to rest. */
  turns?: number;
};

export interface Scenario {
  /** They begin with a subscription to the first topic, and every second one to both. */
  readonly subscribers: readonly Name[];
  readonly steps: readonly Step[];
}

function weighted<T>(...choices: [number, fc.Arbitrary<T>][]): fc.Arbitrary<T> {
  return fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })));
}

const of = fc.constantFrom;
const who = of(0, 0, 1, 2, 3);
const by = fc.nat(5);
const publisher = of(0, 0, 0, 0, 1, 1, 2, 3);
const topic = of(TOPICS[0], TOPICS[0], TOPICS[1]);
const seldom = of(false, false, false, true);
const turns = of(undefined, undefined, undefined, undefined, undefined, 0, 0, 1, 2, 3, 4);

function step(action: Action["do"], fields = {}): fc.Arbitrary<Step> {
  return fc.record({ do: of(action), ...fields, turns }).map((each) => ({ ...each }) as Step);
}

const ordinary = step("publish", { by: publisher, topic, qos: of(1) });
const ack = step("ack", { who, pick: of<number | "all">(0, 1, 2, "all") });
const crash = step("crash", { atAnswer: fc.boolean() });
const RETURN: Step = { do: "return" };
export const PUBLISH: Step = { do: "publish", by: 0, topic: TOPICS[0], qos: 1 };

/** What may end the wait of a message, or must not. */
const event = weighted(
  [6, step("pass", { ms: of(1, 20, 49, 50, 50, 60, 250, 1_100, 3_500) })],
  [3, step("publish", { by: publisher, topic, qos: of(0, 1, 2), retain: fc.boolean() })],
  [1, step("publish", { by: publisher, topic, qos: of(1), expiry: of(0, 1) })],
  [2, step("publish", { by: publisher, topic: of(CHANNEL_TOPIC), qos: of(0, 1, 2) })],
  [4, step("subscribe", { who, topic, qos: of(1, 1, 2, 0), retained: fc.boolean() })],
  [2, step("unsubscribe", { by, topic })],
  [4, step("connect", { who, clean: fc.boolean() })],
  [3, step("leave", { who, politely: fc.boolean() })],
  [1, step("connect", { by: publisher, clean: seldom })],
  [1, step("leave", { by: publisher, politely: fc.boolean() })],
  [2, step("right", { who, reads: of(false, true) })],
  [2, step("reload", { ms: of(KEY_MS, KEY_MS, 20, 150, undefined) })],
  [2, step("fail", { write: of("records", "records", "rows") })],
  [2, step("restart")],
  [1, crash],
);

/** Messages wait for one subscriber while something happens, and more happens during their write. */
const interruption = fc.tuple(
  who,
  fc.array(ordinary, { minLength: 1, maxLength: 3 }),
  event,
  fc.array(weighted([3, ordinary], [3, ack], [3, event], [1, crash]), { maxLength: 4 }),
  of<Step[]>([], [], [], [], [{ do: "restart" }], [{ do: "crash", atAnswer: true }]),
  fc.boolean(),
).map(([who, publishes, event, more, end, isCalm]): Step[] => [
  { do: "hold", who, holds: true },
  ...[...publishes, aimed(event, who, publishes[0].by!)]
    .map((each) => isCalm ? { ...each, turns: undefined } : each),
  ...more,
  ...end,
  RETURN,
  { do: "hold", who, holds: false },
]);

/** Most events matter only if they concern a client that waits, or is waited for. */
function aimed(event: Step, who: number, by: number): Step {
  if (event.do === "subscribe" || event.do === "publish" && event.topic !== CHANNEL_TOPIC) {
    return event;
  }
  return event.by === undefined ? { ...event, who } : { ...event, by };
}

/** A publish arrives while an earlier one is being stored, or while a session still has a backlog. */
const race = fc.tuple(
  who,
  fc.array(
    step("publish", { by: of(0), topic: of(TOPICS[0]), qos: of(0, 1, 1), retain: of(true) }),
    {
      minLength: 1,
      maxLength: 4,
    },
  ),
  of<Step[]>(
    [],
    [],
    [{ do: "ack", pick: "all" }],
    [{ do: "restart" }, RETURN, {
      do: "ack",
      pick: "all",
    }],
  ),
  fc.nat(2),
  of(0, 1),
).map(([who, stored, between, turns, by]): Step[] => {
  const earlier = [...stored, ...between.map((each) => ({ ...each, who }))];
  return [
    { do: "hold", who, holds: true },
    ...earlier.with(-1, { ...earlier.at(-1)!, turns }),
    { ...PUBLISH, by },
    { do: "hold", who, holds: false },
  ];
});

/** A session subscribes while a message waits for another one, and a start then reads the log. */
const newcomer = fc.tuple(who, turns, of<Step>({ do: "restart" }, { do: "crash", atAnswer: false }))
  .map(([who, turns, end]): Step[] => [
    { do: "unsubscribe", who: who + 1, topic: TOPICS[0] },
    { do: "hold", who, holds: true },
    PUBLISH,
    { do: "subscribe", who: who + 1, topic: TOPICS[0], qos: 1, retained: false, turns },
    { do: "pass", ms: KEY_MS },
    end,
    RETURN,
    { do: "hold", who, holds: false },
  ]);

/** A subscriber is away, and for longer than some sessions last. */
const absence = fc.tuple(who, ordinary, of(250, 3_500)).map(([who, publish, ms]): Step[] => [
  { do: "hold", who, holds: true },
  publish,
  { do: "leave", who, politely: false },
  publish,
  { do: "pass", ms },
  RETURN,
  { do: "hold", who, holds: false },
]);

/** Identifiers from the window meet those from offsets, and a crash comes before all rows are stored. */
const mixture = fc.tuple(
  who,
  fc.array(ordinary, { maxLength: 3 }),
  fc.array(
    weighted(
      [2, ordinary],
      [2, step("publish", { by: publisher, topic, qos: of(1, 1, 2), retain: of(true) })],
      [1, step("pass", { ms: of(KEY_MS) })],
      [2, ack],
    ),
    { minLength: 3, maxLength: 8 },
  ),
  crash,
).map(([who, direct, mixed, crash]): Step[] => [
  ...direct,
  { do: "hold", who, holds: true },
  ...mixed.map((each) => each.do === "ack" ? { ...each, who } : each),
  crash,
  RETURN,
  { do: "hold", who, holds: false },
]);

/** A subscriber takes `ms` for each of several messages. */
const lag = fc.tuple(who, of(0, 40, 50, 60), fc.integer({ min: 2, max: 7 }))
  .map(([who, ms, times]): Step[] => [
    PUBLISH,
    // The timer of that message is still running.
    { do: "pass", ms: 20 },
    { do: "hold", who, holds: true },
    ...Array.from({ length: times }, (): Step[] => [
      PUBLISH,
      { do: "pass", ms },
      { do: "ack", who, pick: "all" },
    ]).flat(),
    { do: "hold", who, holds: false },
  ]);

const episode = weighted<Step[]>(
  [12, interruption],
  [2, mixture],
  [3, race],
  [1, newcomer],
  [1, lag],
  [1, absence],
  [1, step("hold", { who, holds: fc.boolean() }).map((each) => [each])],
  [3, fc.array(weighted([3, ordinary], [1, ack], [2, event]), { minLength: 1, maxLength: 5 })],
  [2, of<Step[]>([RETURN, { do: "pass", ms: 1_100 }])],
);

const subscribers = fc.tuple(
  of<Name>("plain", "narrow", "old"),
  fc.shuffledSubarray<Name>(["plain", "narrow", "old", "brief", "noLocal", "clean", "atQos0"], {
    minLength: 1,
    maxLength: 3,
  }),
).map(([first, others]) => [...new Set([first, ...others])]);

export const scenarios: fc.Arbitrary<Scenario> = fc.tuple(
  subscribers,
  fc.array(episode, { minLength: 1, maxLength: 14, size: "max" }),
).map(([subscribers, episodes]) => ({ subscribers, steps: episodes.flat() }));
