/** A gateway and a centre go through a seeded series of faults and rule edits. */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { type Backup, backUp, EMPTY_DISK, healed, restore, retained, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { type Plan, publish, rule, Site, to } from "./sites.ts";

const FAULTS = ["kill", "back up", "wipe", "restore"];
const STEPS = [
  ...["gateway", "centre"].flatMap((side) => FAULTS.map((fault) => `${fault} ${side}`)),
  "cut",
  "cut",
  "edit by reload",
  "edit by restart",
];
/** The number of steps after which the link returns and both sides are compared. */
const STEPS_PER_CHECK = 4;

interface Write {
  readonly line: string;
  readonly at: Site;
  /** True if a wipe or a restore may have destroyed the write before it was delivered. */
  lost: boolean;
}

Deno.test("D18.20 after cuts, kills, wipes, restores and rule edits, both sides converge", async () => {
  const random = seeded("convergence");
  await using centre = await Site.start();
  using link = new BadLink(centre);
  let narrow = true;
  const plan = (): Plan => {
    const part = narrow ? "a/#" : "#";
    const rules = ["state", "kept"].flatMap((root) =>
      ["out", "in", "both"].map((way) => rule(way, `${root}/${way}/${part}`))
    );
    rules.push(rule("out", `log/out/${part}`), rule("in", `orders/in/${part}`));
    rules.push(rule("out", `plain/${part}`, { topic: `log/plain/${part.replace("#", "$#")}` }));
    return { actions: true, bridges: { up: to(link, rules) } };
  };
  await using gateway = await Site.start(plan());
  const backups = new Map<Site, Backup>();
  const values = new Map<string, Write[]>();
  const messages: Write[] = [];
  const history: string[] = [];
  let [count, refills] = [0, false];

  async function write(): Promise<void> {
    for (let left = 6; left > 0; left--) {
      const way = random.pick(["out", "in", "both"]);
      const at = way === "out" ? gateway : way === "in" ? centre : random.pick([gateway, centre]);
      const topic = `${random.pick(["state", "kept"])}/${way}/a/${random.below(2)}`;
      const line = `${topic}=${random.chance(0.3) ? "" : ++count}`;
      await publish(at, retained(line));
      values.set(topic, [...values.get(topic) ?? [], { line, at, lost: false }]);
      history.push(`${at === gateway ? "gateway" : "centre"} ${line}`);
    }
    await publish(gateway, `log/out/a/1=${++count}`, `plain/a/1=${count}`);
    await publish(centre, `orders/in/a/1=${count}`);
    messages.push({ line: `log/plain/a/1=${count}`, at: gateway, lost: false });
    messages.push({ line: `orders/in/a/1=${count}`, at: centre, lost: false });
  }

  async function suffer(step: string): Promise<void> {
    const site = step.endsWith("centre") ? centre : gateway;
    // A centre that has not met its gateway since a wipe keeps its deletions in memory only.
    if (site === centre && refills) {
      for (const each of [...values.values()].flat()) {
        each.lost ||= each.at === site && each.line.endsWith("=");
      }
    }
    if (step === "cut") {
      link.open = false;
      link.cut();
    } else if (step.startsWith("edit")) {
      narrow = !narrow;
      await (step.endsWith("reload") ? gateway.reload(plan()) : gateway.crash(plan()));
    } else if (step.startsWith("kill")) await site.crash();
    else if (step.startsWith("back up")) backups.set(site, await backUp(site));
    else {
      await restore(site, step.startsWith("restore") && backups.get(site) || EMPTY_DISK);
      for (const each of [...values.values()].flat()) each.lost ||= each.at === site;
      for (const each of messages) each.lost = true;
      refills ||= site === centre;
    }
  }

  async function check(): Promise<void> {
    link.open = true;
    if (refills) assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
    refills = false;
    await healed(gateway);
    const [near, far] = await Promise.all([gateway, centre].map(async (site) => {
      const lines: string[] = [];
      for (const root of ["state", "kept", "log", "orders"]) {
        lines.push(...await storedAt(site, root));
      }
      return lines;
    }));
    for (const [topic, writes] of values) {
      const [atGateway, atCentre] = [near, far].map((lines) =>
        lines.findLast((line) => line.startsWith(`${topic}=`)) ?? `${topic}=`
      );
      const last = writes.at(-1)!;
      if (!last.lost) assert.deepEqual([atGateway, atCentre], [last.line, last.line]);
      else if (topic.includes("/both/")) assert.equal(atGateway, atCentre);
      else {
        // An empty source erases nothing, and a restored source brings back no deleted value.
        const [source, copy] = last.at === gateway ? [atGateway, atCentre] : [atCentre, atGateway];
        const later = writes.slice(writes.findIndex(({ line }) => line === source));
        const deleted = copy === `${topic}=` && later.some(({ line }) => line === copy);
        assert.ok(copy === source || source === `${topic}=` || deleted, `${source}, ${copy}`);
      }
    }
    const records = near.filter((line) => line.startsWith("log/out/"));
    assert.deepEqual(records.filter((line) => !far.includes(line)), []);
    const owed = messages.filter(({ lost }) => !lost);
    assert.deepEqual(
      owed.filter(({ line, at }) => !(at === centre ? near : far).includes(line)).map(({ line }) =>
        line
      ),
      [],
    );
    const orders = near.filter((line) => line.startsWith("orders/"));
    assert.deepEqual(orders, [...new Set(orders)]);
  }

  try {
    await gateway.bridge();
    await write();
    for (let round = 0; round < CAMPAIGN; round++) {
      for (const [at, step] of random.shuffled(STEPS).entries()) {
        history.push(step.toUpperCase());
        await suffer(step);
        // A second cut finds the link in the middle of its work.
        if (random.chance(0.3)) link.cut();
        await write();
        if (at % STEPS_PER_CHECK < STEPS_PER_CHECK - 1) continue;
        history.push("CHECK");
        await check();
      }
    }
  } catch (cause) {
    throw new Error(history.join(", "), { cause });
  }
});
