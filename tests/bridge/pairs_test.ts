/** Brokers of this kind at both ends. */
import assert from "node:assert/strict";
import { BRIDGE_CATALOGUE } from "../operations/catalogue.ts";
import { runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { Metrics } from "../support/metrics.ts";
import { crosses } from "./cargo.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "./sites.ts";

Deno.test("every kind of message crosses both ways, once and unchanged", async () => {
  await using central = await BridgeSite.start();
  const rules = [rule("both", "kept/#", { keep: "1MiB" }), rule("both", "#")];
  await using gateway = await BridgeSite.start({ bridges: { up: to(central, rules) } });
  await gateway.bridge();
  for (const root of ["log", "state", "live", "kept", ""]) {
    await crosses(gateway, central, `${root}/up`);
    await crosses(central, gateway, `${root}/down`);
  }
  assert.equal((await gateway.bridge()).reconnects, 0);

  // An application that copies User Properties into its answer has made a new message.
  using ear = await Ear.at(gateway, "live/answer");
  const userProperties: [string, string][] = [["saguin-id", "1"], ["saguin-via", "0;1;anybody"]];
  const answers = ["a", "b"].map((payload) => ({ topic: "live/answer", payload }));
  await publish(central, ...answers.map((each) => ({ ...each, properties: { userProperties } })));
  await ear.upTo(["live/answer=a", "live/answer=b"]);
});

Deno.test("what waits outlives an outage and two crashes", async () => {
  await using central = await BridgeSite.start();
  using link = new BadLink(central);
  using ear = await Ear.at(central);
  await using gateway = await BridgeSite.start();
  await publish(gateway, "state/old=x", { topic: "live/old", payload: "x", retain: true });
  const rules = [
    rule("out", "log/+/#", { topic: "log/north/$1/$#" }),
    rule("out", "kept/#", { keep: "1MiB" }),
    rule("out", "#", { keep: "none" }),
  ];
  await gateway.crash({ bridges: { up: to(link, rules, { status_topic: "status" }) } });
  await ear.upTo(["status=online"]);
  link.open = false;
  link.cut();
  await ear.upTo(["status=offline"]);
  await gateway.bridge(({ state }) => state === "down");
  await publish(gateway, "log/a=1", "state/a=1", "state/a=2", "kept/a=1", "live/a=lost");
  const { lag_records, unsent } = await gateway.bridge(({ lag_seconds }) => lag_seconds > 0);
  assert.deepEqual([lag_records, unsent.superseded, unsent.broadcast_refused], [3, 1, 1]);
  const metrics = Metrics.parse(await gateway.get("/metrics"));
  assert.deepEqual(
    [...metrics.families].filter(([name]) => name.startsWith("saguin_bridge_"))
      .map(([name, { type, samples }]) => [name, type, ...Object.keys(samples[0].labels)]),
    BRIDGE_CATALOGUE,
  );
  assert.equal(metrics.get("saguin_bridge_connected", { bridge: "up" }), 0);
  assert.equal(metrics.get("saguin_bridge_lag_records", { bridge: "up" }), 3);
  await gateway.crash();
  await publish(gateway, "log/a=2", "state/b=1", { topic: "kept/a", payload: "2", qos: 2 });
  await gateway.crash();
  link.open = true;
  const owed = ["kept/a=1", "kept/a=2", "log/north/a=1", "log/north/a=2", "state/a=2", "state/b=1"];
  const heard = (await ear.upTo(owed)).filter((line) => !line.startsWith("status"));
  assert.deepEqual(heard.sort(), owed);
  using status = await Ear.at(central, "status");
  await status.upTo(["status=online"]);
  await gateway.bridge(({ lag_records }) => lag_records === 0);
  assert.equal((await gateway.broker.stop()).code, 0);
  await status.upTo(["status=offline"]);
  const { database, directory } = gateway.broker;
  for (
    const command of [
      ["--check-storage", database],
      ["--sqlite-to-snapshots", database, `${directory}/moved`],
      ["--check-storage", `${directory}/moved`],
    ]
  ) {
    const { code, stdout, stderr } = await runToEnd(command);
    assert.equal(code, 0, stdout + stderr);
  }
});

const SHAPES: Record<string, readonly (number | undefined)[]> = {
  ring: [1, 2, 0],
  star: [undefined, 0, 0],
};

for (const [shape, peers] of Object.entries(SHAPES)) {
  Deno.test(`three brokers in a ${shape}: no loop, no duplicate`, async () => {
    const directions = shape === "ring" ? ["out", "in", "both"] : ["both"];
    const roots = directions.flatMap((way) => ["log", "state", "live"].map((at) => `${at}/${way}`));
    const rules = directions.map((way) =>
      rule(way, `+/${way}/#`, way === "both" ? {} : { topic: `$1/${way}/$#` })
    );
    const places = peers.map(() => temporaryPlace());
    await using stack = new AsyncDisposableStack();
    const sites: BridgeSite[] = [];
    for (const [n, peer] of peers.entries()) {
      const up = peer !== undefined && to(places[peer], rules, { client_id: `site-${n}` });
      sites.push(stack.use(await BridgeSite.start({ bridges: up ? { up } : {} }, places[n])));
    }
    for (const [n, site] of sites.entries()) if (peers[n] !== undefined) await site.bridge();
    const ears = await Promise.all(sites.map(async (site) => stack.use(await Ear.at(site))));
    const all: string[] = [];
    // Whatever went round again would be heard in a later round.
    for (let round = 0; round < 9; round++) {
      const lines = roots.flatMap((root) => numbered(3, (n) => `${root}/${round}/${n}=x`));
      all.push(...lines);
      await publish(sites[round % 3], ...lines);
      for (const ear of ears) assert.deepEqual((await ear.upTo(lines)).sort(), all.sort());
    }
  });
}
