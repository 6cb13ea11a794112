/**
 * Plays seeded flapping, mutes, kills and clock steps against a real broker, and compares its messages
 * and its history with a model. `mute_periods_test.ts` has the periods, on a clock that it moves.
 */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

const RULES = { rules: { wet: { table: "plant", value: "leak", above: 0 } } };

class Door {
  leak = 0;
  isTold = false;
  /** The day of the broker's clock on which its mute is over. */
  mutedTo: number | undefined;
  /** The value with which each ended alert had fired. Each reading has another one. */
  readonly ended: number[] = [];
  #firedBy = 0;

  constructor(readonly topic: string) {}

  read(leak: number): string[] {
    if (leak > 0 && this.leak === 0) this.#firedBy = leak;
    if (leak === 0 && this.leak > 0) this.ended.push(this.#firedBy);
    this.leak = leak;
    return this.mutedTo === undefined && this.isTold !== leak > 0 ? this.tell() : [];
  }

  tell(): string[] {
    this.mutedTo = undefined;
    this.isTold = this.leak > 0;
    return [`wet/${this.topic} ${this.isTold ? "firing" : "resolved"} ${this.leak}`];
  }
}

export async function assertMutes(name: string, options: SiteOptions = {}): Promise<void> {
  const random = seeded(name);
  await using site = await AlertSite.start(RULES, { ...options, clock: true });
  const doors = ["a", "b", "c"].map((name) => new Door(`plant/${name}`));
  const due: string[] = [];
  let [day, count] = [0, 0];

  const read = (...all: (readonly [Door, boolean])[]) =>
    site.publish(...all.map(([door, isWet]) => {
      // The value changes only with the state, since a kill may set it back to that of the note.
      const leak = isWet ? door.leak || ++count : 0;
      due.push(...door.read(leak));
      return [door.topic, { leak }] as const;
    }));
  const flap = () =>
    read(...Array.from({ length: 12 }, () => [random.pick(doors), random.chance(0.5)] as const));
  const mute = async ({ topic }: Door, period: string) => {
    const body = JSON.stringify({ rule: "wet", topic, for: period });
    return (await site.request("../actions/mute-alert", { method: "POST", body })).status;
  };
  const muteOne = async () => {
    const [door, days] = [random.pick(doors), random.pick([1, 9])];
    await read([door, true]);
    assert.equal(await mute(door, `${days * 24 - 12}h`), 200);
    door.mutedTo = day + days;
  };
  const setClock = async (days: number) => {
    await site.setClock(day += days);
    for (const door of doors) if (door.mutedTo! <= day) due.push(...door.tell());
  };
  const steps = {
    "a mute": muteOne,
    "a kill after a mute": () => muteOne().then(() => site.restart("kill")),
    "a kill after flapping": () => flap().then(() => site.restart("kill")),
    "the end of a mute, and a kill": async () => {
      const door = doors.find(({ mutedTo }) => mutedTo !== undefined) ?? doors[0];
      assert.equal(await mute(door, "0s"), door.isTold ? 200 : 404);
      if (door.mutedTo !== undefined) due.push(...door.tell());
      await site.restart("kill");
    },
    "a step ahead": () => setClock(random.pick([2, 20])),
    "a step back": () => setClock(-3),
  };
  const names = Object.keys(steps) as (keyof typeof steps)[];
  for (let i = 0; i < CAMPAIGN; i++) {
    for (const step of ["a mute", ...random.shuffled([...names, "a mute"] as const)] as const) {
      for (const action of [steps[step], flap]) {
        await action();
        await site.expect(...due.splice(0)).catch((cause) => {
          throw new Error(`at ${step}`, { cause });
        });
      }
    }
  }
  await setClock(400);
  await site.expect(...due.splice(0));
  await site.restart("kill");
  await site.expect();

  const told = await site.told();
  for (const { topic, ended } of doors) {
    const { rows } = await site.get(`alerts/history?topic=${topic}`);
    const valueOf = ({ text }: { text: string }) => Number(/is (\d+)/.exec(text)![1]);
    assert.deepEqual(rows.map(valueOf).sort((a, b) => a - b), ended.slice(-20), topic);
    for (const row of rows) {
      const fired = told.find(({ state, value }) => state === "firing" && value === valueOf(row));
      const isSetBack = fired?.since! > row.until;
      if (fired && !isSetBack && row.since !== fired.since) {
        // An entry follows a step ahead, which the broker measures. Its message stays as it was sent.
        const days = (Date.parse(row.since) - Date.parse(fired.since)) / 86_400_000;
        assert.ok(days > 1 && Math.abs(days - Math.round(days)) < 1e-5, `${days} days apart`);
      }
      assert.ok(row.since <= row.until && row.ended === "resolved");
    }
  }
  const states = doors.map(({ topic, isTold }) => [`wet/${topic}`, isTold]);
  await until("the retained states", async () => {
    const retained = await site.retained();
    return states.every(([topic, isTold]) => (retained[topic] === "firing") === isTold);
  });
}
