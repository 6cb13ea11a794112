/**
 * Plays seeded readings, kills, reloads and clock steps against a real broker, and compares what it
 * publishes with a model. A period is either over at once or outlasts the test, so no outcome depends
 * on the speed of the machine. `watch_test.ts` has the periods in between.
 */
import assert from "node:assert/strict";
import { Receiver } from "../bridge/receiver.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

interface Rule {
  readonly value: "temp" | "leak";
  readonly above: number;
  readonly for?: "0s" | "1h";
  readonly keep_firing_for?: "0s" | "1h";
}

const DEVICES = ["plant/a/x", "plant/a/y", "plant/b/x"];
/** It dates its readings ahead, or not at all. */
const AHEAD = "plant/b/ahead";
/** It fires under every new rule without `for`, which shows that the rule has read the table. */
const HOT = "plant/b/hot";

class Model {
  rules: Record<string, Rule> = { wet: { value: "leak", above: 0 } };
  /** The changes that the broker has yet to be asked about. */
  readonly changes: string[] = [];
  readonly firing = new Set<string>();
  readonly #last = new Map<string, { time: number; value: number }>();
  readonly #topics = new Set<string>();

  read(topic: string, time: number, values: Record<string, unknown>): void {
    this.#topics.add(topic);
    this.#set(`silent/${topic}`, false, null);
    for (const [column, value] of Object.entries(values)) {
      const key = `${column} ${topic}`;
      if (typeof value === "number" && time >= (this.#last.get(key)?.time ?? 0)) {
        this.#last.set(key, { time, value });
      }
    }
    this.judge();
  }

  judge(): void {
    for (const topic of this.#topics) {
      for (const name of ["wet", "one", "two"]) {
        const [rule, alert] = [this.rules[name], `${name}/${topic}`];
        const value = this.#last.get(`${rule?.value} ${topic}`)?.value;
        if (value === undefined) this.#set(alert, false, null);
        else if (value > rule.above) rule.for === "1h" || this.#set(alert, true, value);
        else if (rule.keep_firing_for !== "1h") this.#set(alert, false, value);
      }
    }
  }

  silence(): void {
    for (const topic of this.#topics) this.#set(`silent/${topic}`, true, null);
  }

  #set(alert: string, fires: boolean, value: number | null): void {
    if (fires === this.firing.has(alert)) return;
    this.firing[fires ? "add" : "delete"](alert);
    this.changes.push(`${alert} ${fires ? "firing" : "resolved"} ${value}`);
  }
}

export async function assertModel(name: string, options: SiteOptions): Promise<void> {
  const random = seeded(name);
  const model = new Model();
  const written = (silent_for = "1h") => ({
    rules: Object.fromEntries(
      Object.entries({ ...model.rules, silent: { silent_for } })
        .map(([name, rule]) => [name, { table: "plant", ...rule }]),
    ),
  });
  using receiver = new Receiver();
  const bridges = { phone: receiver.webhook(["$SYS/alerts/#"]) };
  const edit = (document: object) => Object.assign(document, { bridges });
  await using site = await AlertSite.start(written(), { ...options, clock: true, edit });
  let seconds = 1_600_000_000;

  const readings = async () => {
    const all = Array.from({ length: random.between(1, 25) }, () => {
      const topic = random.pick([...DEVICES, AHEAD]);
      const leak = random.pick([0, 1, undefined]);
      const temp = topic === AHEAD ? undefined : random.pick([0, 3, 5, 7, 9, "broken", undefined]);
      const ts = topic === AHEAD
        ? random.pick([4_000_000_000, undefined])
        : (seconds += 10) - random.pick([0, 0, 0, 55]);
      model.read(topic, topic === AHEAD ? Infinity : ts!, { temp, leak });
      return [topic, { ts, temp, leak }] as const;
    });
    await site.publish(...all);
  };
  const changeRules = () => {
    const name = random.pick(["one", "two"]);
    const [pending, keep] = [0, 0].map(() => random.pick(["0s", "0s", "1h"] as const));
    const above = random.pick([2, 4, 6]);
    if (name in model.rules && random.chance(0.25)) delete model.rules[name];
    else model.rules[name] = { value: "temp", above, for: pending, keep_firing_for: keep };
    site.document.alerts = written();
    model.judge();
  };
  const steps = {
    readings,
    "a kill after readings": () => readings().then(() => site.restart("kill")),
    "a reload": () => (changeRules(), site.reload()),
    "a kill after a reload": async () => {
      changeRules();
      await site.reload();
      await site.restart("kill");
    },
    "other rules at a start": () => (changeRules(), site.restart("stop")),
    "a clock step": () => site.setClock(random.pick([-30, -1, 2, 400])),
    "an outage of the receiver": () => {
      const status = receiver.answer(undefined!, undefined!) === 204 ? 503 : 204;
      receiver.answer = () => status;
    },
    silence: async () => {
      site.document.alerts = written("1s");
      await site.reload();
      model.silence();
      await site.expect(...model.changes.splice(0));
      site.document.alerts = written();
      await site.reload();
    },
  };

  model.read(HOT, seconds, { temp: 100 });
  await site.publish([HOT, { ts: seconds, temp: 100 }]);
  const names = Object.keys(steps) as (keyof typeof steps)[];
  const round = [...names, "a kill after readings", "a reload", "a reload"] as const;
  for (let i = 0; i < 2 * CAMPAIGN; i++) {
    for (const step of random.shuffled(round).flatMap((each) => ["readings", each] as const)) {
      await steps[step]();
      await site.expect(...model.changes.splice(0)).catch((cause) => {
        throw new Error(`after ${step}, with ${JSON.stringify(model.rules)}`, { cause });
      });
    }
  }

  await site.restart("stop");
  await site.expect();
  const retained = Object.entries(await site.retained()).filter(([, state]) => state === "firing");
  assert.deepEqual(new Set(retained.map(([topic]) => topic)), model.firing);
  receiver.answer = () => 204;
  const told = (await site.told()).map(({ on, state, since }) => `${on} ${state} ${since}`);
  await until("every change at the receiver", () => {
    const received = receiver.accepted.map(({ topic, payload }) => {
      const { state, since } = JSON.parse(payload);
      return `${topic.slice("$SYS/alerts/".length)} ${state} ${since}`;
    });
    return new Set(told).isSubsetOf(new Set(received));
  });
}
