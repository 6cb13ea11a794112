/** A gateway and a centre go through a seeded series of faults and rule edits. */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../support/campaign.ts";
import type { Random } from "../support/random.ts";
import { type Disk, retained, sqliteDisk, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, type Plan, publish, rule, to } from "./sites.ts";

const FAULTS = ["kill", "back up", "wipe", "restore", "edit and reload", "edit and restart"];
export const ALL_STEPS = [
  ...["gateway", "centre"].flatMap((side) => FAULTS.map((fault) => `${fault} ${side}`)),
  ...["cut", "cut", "cut", "cut"],
];
/** The steps for a further storage provider at the centre. Only a campaign has time for all steps. */
export const PROVIDER_STEPS = CAMPAIGN > 1
  ? ALL_STEPS
  : ["cut", "kill centre", "back up centre", "restore centre"];
const WAYS = ["out", "in", "both"];
/** The centre refuses this topic until the end of the series, so the gateway parks the topic. */
const REFUSED = "log/out/a/refused";
/** The number of steps after which the link returns and both sides are compared. */
const STEPS_PER_CHECK = 4;

interface Write {
  readonly line: string;
  readonly at: BridgeSite;
  /** True if a wipe or a restore may have destroyed the write before it was delivered. */
  lost: boolean;
}

/** Asserts that `actual` equals `expected`. The error names both values in one line. */
function same(what: string, actual: unknown, expected: unknown): void {
  const text = `${what}: expected ${JSON.stringify(expected)}, actual ${JSON.stringify(actual)}`;
  assert.deepEqual(actual, expected, text);
}

/** Returns rules in all directions for the values below `state/<name>` and `kept/<name>`. */
function valueRules(name: string, part: string): object[] {
  return ["state", "kept"].flatMap((root) =>
    WAYS.map((way) => rule(way, `${root}/${name}/${way}/${part}`))
  );
}

/** Waits until the bridge `name` has nothing to compare, and only parked records are unsent. */
function settled(site: BridgeSite, name: string) {
  return site.bridge(
    (report) =>
      report.state === "connected" && !report.healing && report.inbound_waiting === 0 &&
      report.lag_records === report.parked_records,
    name,
  );
}

/**
 * Runs `steps` in a random order, with writes on both sides after each step.
 * The gateway has the bridge `up`. The centre gets the bridge `down` with its first edit.
 */
export async function converge(
  random: Random,
  steps: readonly string[],
  centreDisk: Disk,
): Promise<void> {
  const edits = { gateway: 0, centre: 0 };
  const partOf = (side: keyof typeof edits) => edits[side] % 2 === 0 ? "a/#" : "#";
  const gatewayAddress = { port: 0 };
  using downlink = new BadLink(gatewayAddress);
  let refusing = true;
  const centrePlan = (): Plan => {
    const grants = ["topic: '#'", "channel: log", "channel: state", "channel: orders"]
      .map((what) => `{${what}, allow: [read, write]}`);
    grants.push("{channel: state, allow: [delete]}");
    if (refusing) grants.push(`{topic: ${REFUSED}, deny: [write]}`);
    const down = to(downlink, valueRules("down", partOf("centre")), { client_id: "centre" });
    return {
      ...centreDisk.options,
      users: ["unused"],
      listener: "allow_anonymous: true",
      acl: `roles: {all: [${grants.join(", ")}]}\nusers: {}\nanonymous: [all]\n`,
      bridges: edits.centre === 0 ? {} : { down },
    };
  };
  await using centre = await BridgeSite.start(centrePlan());
  using uplink = new BadLink(centre);
  const gatewayPlan = (): Plan => {
    const part = partOf("gateway");
    const rules = valueRules("up", part);
    rules.push(rule("out", `log/out/${part}`), rule("in", `orders/in/${part}`));
    rules.push(rule("out", `plain/${part}`, { topic: `log/plain/${part.replace("#", "$#")}` }));
    return { actions: true, bridges: { up: to(uplink, rules) } };
  };
  await using gateway = await BridgeSite.start(gatewayPlan());
  gatewayAddress.port = gateway.port;
  const links = [uplink, downlink];
  const sides = {
    gateway: { site: gateway, disk: sqliteDisk(), plan: gatewayPlan },
    centre: { site: centre, disk: centreDisk, plan: centrePlan },
  };
  const values = new Map<string, Write[]>();
  const messages: Write[] = [];
  const history: string[] = [];
  let [count, refills] = [0, false];

  async function write(): Promise<void> {
    for (let left = 6; left > 0; left--) {
      const bridge = edits.centre > 0 && random.chance(0.4) ? "down" : "up";
      const [near, far] = bridge === "up" ? [gateway, centre] : [centre, gateway];
      const way = random.pick(WAYS);
      const at = way === "out" ? near : way === "in" ? far : random.pick([near, far]);
      const topic = `${random.pick(["state", "kept"])}/${bridge}/${way}/a/${random.below(2)}`;
      const line = `${topic}=${random.chance(0.3) ? "" : ++count}`;
      await publish(at, retained(line));
      values.set(topic, [...values.get(topic) ?? [], { line, at, lost: false }]);
      history.push(`${at === gateway ? "gateway" : "centre"} ${line}`);
    }
    await publish(gateway, `log/out/a/1=${++count}`, `plain/a/1=${count}`, `${REFUSED}=${count}`);
    await publish(centre, `orders/in/a/1=${count}`);
    messages.push({ line: `log/plain/a/1=${count}`, at: gateway, lost: false });
    messages.push({ line: `orders/in/a/1=${count}`, at: centre, lost: false });
  }

  /** Notes that `site` may have lost any of its writes. */
  function lose(site: BridgeSite): void {
    for (const each of [...values.values()].flat()) each.lost ||= each.at === site;
    for (const each of messages) each.lost = true;
    refills ||= site === centre;
  }

  async function suffer(step: string): Promise<void> {
    if (step === "cut") {
      for (const link of links) link.open = false;
      return links.forEach((link) => link.cut());
    }
    const side = step.endsWith("centre") ? "centre" : "gateway";
    const { site, disk, plan } = sides[side];
    // A centre that has not met its gateway since a wipe keeps its deletions in memory only.
    if (site === centre && refills) {
      for (const each of [...values.values()].flat()) {
        each.lost ||= each.at === site && each.line.endsWith("=");
      }
    }
    if (step.startsWith("edit")) edits[side]++;
    if (step.startsWith("edit and reload")) return await site.reload(plan());
    if (step.startsWith("back up")) return await disk.backUp(site);
    if (step.startsWith("wipe")) await disk.wipe(site);
    else if (step.startsWith("restore")) await disk.restore(site);
    else {
      await site.crash(plan());
      if (disk.survivesKills) return;
    }
    lose(site);
  }

  async function check(): Promise<void> {
    for (const link of links) link.open = true;
    if (refills) assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
    refills = false;
    const { parked_records } = await settled(gateway, "up");
    if (edits.centre > 0) await settled(centre, "down");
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
      const what = `${topic} at the gateway and the centre`;
      if (!last.lost) same(what, [atGateway, atCentre], [last.line, last.line]);
      else if (topic.includes("/both/")) same(what, [atGateway, atCentre], [atGateway, atGateway]);
      else {
        // An empty source erases nothing, and a restored source replaces no later value or deletion.
        const [source, copy] = last.at === gateway ? [atGateway, atCentre] : [atCentre, atGateway];
        const later = writes.slice(writes.findIndex(({ line }) => line === source));
        const isLater = later.some(({ line }) => line === copy);
        if (source !== `${topic}=` && !isLater) same(`the copy of ${topic}`, copy, source);
      }
    }
    const records = near.filter((line) => line.startsWith("log/out/"));
    const unsent = records.filter((line) => !far.includes(line));
    same(
      "the unsent records",
      unsent,
      records.filter((line) => refusing && line.startsWith(REFUSED)),
    );
    same("parked_records", parked_records, unsent.length);
    const owed = messages.filter(({ lost }) => !lost);
    same(
      "the missing messages",
      owed.filter(({ line, at }) => !(at === centre ? near : far).includes(line)).map(({ line }) =>
        line
      ),
      [],
    );
    const orders = near.filter((line) => line.startsWith("orders/"));
    same("the orders", orders, [...new Set(orders)]);
  }

  try {
    await gateway.bridge();
    await write();
    for (let round = 0; round < CAMPAIGN; round++) {
      for (const [at, step] of random.shuffled(steps).entries()) {
        history.push(step.toUpperCase());
        await suffer(step);
        // A second cut finds the link in the middle of its work.
        if (random.chance(0.3)) random.pick(links).cut();
        await write();
        if (at % STEPS_PER_CHECK < STEPS_PER_CHECK - 1) continue;
        history.push("CHECK");
        await check();
      }
    }
    history.push("PERMIT");
    refusing = false;
    await centre.reload(centrePlan());
    assert.equal(await gateway.act("retry-parked", { bridge: "up" }), 200);
    await gateway.bridge(({ lag_records }) => lag_records === 0);
    await check();
  } catch (cause) {
    const [failure] = String(cause instanceof Error ? cause.message : cause).split("\n");
    throw new Error(`${failure}\nafter ${history.join(", ")}`, { cause });
  }
}
