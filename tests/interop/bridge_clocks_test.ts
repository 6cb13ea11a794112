/** Two bridged brokers, of which one starts with a wrong clock. */
import assert from "node:assert/strict";
import { healed, retained, rowsAt, valuesAt } from "../bridge/disks.ts";
import { BadLink } from "../bridge/peers.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "../bridge/sites.ts";
import { setClock } from "../bridge/wrong_clock.ts";
import { until } from "../support/wait.ts";

const ingest = 'routes: [{filter: "+/+/+", table: t}]';
const linesOf = (names: readonly string[], value: string) =>
  ["kept", "state"].flatMap((root) => names.map((name) => `${root}/${name}=${value}`)).sort();

for (
  const [side, minutes] of [
    ["gateway", -60],
    ["gateway", 60],
    ["centre", -60],
    ["centre", 60],
  ] as const
) {
  Deno.test(`D18.24 the newer value stays if the ${side}'s clock is off by ${minutes} minutes`, async () => {
    await using centre = await BridgeSite.start({ ingest });
    using link = new BadLink(centre);
    const rules = ["both", "in", "out"].flatMap((
      way,
    ) => [rule(way, `kept/${way}/#`), rule(way, `state/${way}/#`)]);
    await using gateway = await BridgeSite.start({ ingest, bridges: { up: to(link, rules) } });
    // The letters say who publishes the older value, and who the newer one.
    const names = ["both/cc", "both/cg", "both/gc", "both/gg", "in/cc", "out/gg"];
    const report = async (value: string, at: number) => {
      for (const [site, letter] of [[gateway, "g"], [centre, "c"]] as const) {
        const own = names.filter((name) => name.at(at) === letter);
        await publish(site, ...linesOf(own, value).map(retained));
      }
    };
    await healed(gateway);
    await report("older", -2);
    for (const site of [gateway, centre]) {
      await until("the older values", async () => (await valuesAt(site)).length === 12);
    }
    await healed(gateway);
    link.open = false;
    const wrong = { gateway, centre }[side];
    setClock(wrong, minutes);
    await wrong.crash();
    await report("newer", -1);
    // The clock is set right again, or stays wrong.
    if (minutes < 0) setClock(wrong, side === "centre" ? 0 : minutes);
    await wrong.crash();
    link.open = true;
    await healed(gateway);
    for (const site of [gateway, centre]) {
      assert.deepEqual(await valuesAt(site), linesOf(names, "newer"));
      assert.equal((await rowsAt(site, "t")).length, 24);
    }
  });
}

Deno.test("D18.24 what the centre reports after its clock went back all reaches the gateway", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  const bridges = { up: to(link, [rule("in", "kept/#")]) };
  await using gateway = await BridgeSite.start({ ingest, bridges });
  using ear = await Ear.at(gateway, "kept/#");
  const lines = numbered(4, (n) => `kept/in/door=${n}`);
  await healed(gateway);
  await publish(centre, retained(lines[0]));
  await ear.upTo([lines[0]]);
  await healed(gateway);
  link.open = false;
  setClock(centre, -60);
  await centre.crash();
  await publish(centre, ...lines.slice(1).map(retained));
  link.open = true;
  assert.deepEqual(await ear.upTo([lines[3]]), lines);
  await until("the rows", async () => (await rowsAt(gateway, "t")).length >= lines.length);
  assert.equal((await rowsAt(gateway, "t")).length, lines.length);
});
