/** Which records a centre knows by the fingerprints of their sender, and which it must take again. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { FingerprintStore } from "../../src/broker/peers/fingerprint_store.ts";
import { ProgressStore } from "../../src/broker/peers/progress_store.ts";
import { fingerprintOf, Fingerprints, recordHash } from "../../src/broker/peers/fingerprints.ts";
import { OptionalSpace } from "../../src/broker/publishing/optional_space.ts";
import { salvage } from "../../src/storage/damage/salvage/salvage.ts";
import { pagesOf } from "../support/database.ts";
import { InProcessServer, rulesOf, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { BadLink } from "./peers.ts";
import { numbered, rule as forward, to } from "./sites.ts";

const CHANNELS = "log: {type: append, filter: log/record/#}\nplain: {type: append}\n" +
  "jobs: {type: queue, filter: log/job/#}";
const STORED = {
  "log/record": "FROM records WHERE channel = 'log' AND topic <> '$'",
  "log/job": "FROM queue_items",
  "log/row": "FROM t",
  "plain": "FROM records WHERE channel = 'plain'",
};

async function pair() {
  const all = new AsyncDisposableStack();
  const ingest = "routes: [{filter: log/row/#, table: t}]";
  const centre = all.use(await InProcessServer.start({ channels: CHANNELS, ingest }));
  const link = all.use(new BadLink(centre));
  const up = to(link, [forward("out", "log/#"), forward("out", "plain/#", { keep: "1MiB" })]);
  const more = `bridges: ${JSON.stringify({ up })}`;
  const gateway = all.use(await InProcessServer.start({ channels: "log: {type: append}", more }));
  const report = async () => (await gateway.answer("bridges")).bridges[0];
  const count = (root: string) => centre.sql(`SELECT count(*) ${STORED[root]}`)[0] as number;
  const caughtUp = () =>
    until("the bridge to catch up", async () => {
      const { state, in_flight, healing, lag_records } = await report();
      if (state !== "connected" || in_flight > 0) return false;
      if (!healing && lag_records === 0) return true;
      gateway.time.passAtOnce(100);
    });
  const send = (root: string, readings: number) =>
    gateway.publish(...numbered(readings, String).map((): Sent => [`${root}/a`, "equal"]));
  await caughtUp();
  return {
    centre,
    gateway,
    link,
    report,
    count,
    caughtUp,
    send,
    /** Returns how many the centre has then. */
    async sendUnconfirmed(root: string, readings: number) {
      const wanted = count(root) + readings;
      const hear = link.stall("down");
      await send(root, readings);
      await until("the readings", () => count(root) === wanted);
      link.cut();
      hear();
      await until("the end of the link", async () => (await report()).state !== "connected");
      return wanted;
    },
    async restartAfter(work: () => unknown) {
      await gateway.stop();
      await centre.stop();
      await work();
      await centre.start();
      await gateway.start();
      await caughtUp();
    },
    /** Takes the ids from records and receipts, as the traffic of others would displace them. */
    forgetIds: () => centre.sql("UPDATE records SET message_id = upper(message_id)"),
    [Symbol.asyncDispose]: () => all.disposeAsync(),
  };
}

Deno.test("D18.80 a centre that has forgotten all ids", async (context) => {
  await using sites = await pair();
  const { centre, gateway } = sites;
  const rule = rulesOf(context);

  for (const root in STORED) {
    await rule(`knows what is sent again to ${root}`, async () => {
      for (const readings of [3, 100]) {
        const wanted = await sites.sendUnconfirmed(root, readings);
        await sites.restartAfter(sites.forgetIds);
        assert.equal(sites.count(root), wanted);
      }
    });
  }

  await rule("needs no commit and no row for the fingerprint of a lone record", async () => {
    const provider = centre.broker.providers.get("store")!;
    const writes = () => [
      Object.values(provider.statistics().file!.publishCommits).reduce((sum, each) => sum + each),
      provider.latest("$bridge/progress").next(),
    ];
    const before = writes();
    for (let n = 0; n < 64; n++) {
      await sites.send("log/record", 1);
      await sites.caughtUp();
    }
    const [commits, notes] = writes().map((now, at) => now - before[at]);
    assert.ok(commits <= 65, `${commits} commits`);
    assert.ok(notes <= 64 + 3, `${notes} notes`);
  });

  await rule("takes erased records again after a seek", async () => {
    const wanted = sites.count("log/record");
    await centre.answer(`data?topic=${encodeURIComponent("log/record/#")}`, "DELETE");
    assert.equal(sites.count("log/record"), 0);
    await sites.restartAfter(() => {});
    assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 1 }), 200);
    await sites.caughtUp();
    assert.equal(sites.count("log/record"), wanted);
  });

  await rule("also if the link loses them on the way", async () => {
    const wanted = sites.count("log/record");
    await centre.answer(`data?topic=${encodeURIComponent("log/record/#")}`, "DELETE");
    await sites.restartAfter(() => {});
    const pass = sites.link.stall("up");
    assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 1 }), 200);
    await until("records in flight", async () => (await sites.report()).in_flight > 0);
    sites.link.cut();
    pass();
    await until("the next link", async () => {
      const { connected, reconnects } = await sites.report();
      if (!connected) gateway.time.passAtOnce(20);
      return connected && reconnects > 0;
    });
    await sites.caughtUp();
    assert.equal(sites.count("log/record"), wanted);
  });
});

Deno.test("D18.80 a seek brings erased records back while another topic is refused", async () => {
  await using sites = await pair();
  const { centre, gateway } = sites;
  centre.configure({
    channels: CHANNELS.replace("type: queue", "type: queue, max_bytes: 1KiB"),
    limits: "max_message_size: 1KiB",
  });
  await sites.restartAfter(() => {});
  await gateway.publish(["log/job/a", "x".repeat(600)], ["log/job/a", "y".repeat(600)]);
  await until("the refusal", async () => !!(await sites.report()).reason);
  await sites.send("log/record", 5);
  await until("the readings", async () => (await sites.report()).sent === 6);
  await centre.answer(`data?topic=${encodeURIComponent("log/record/#")}`, "DELETE");
  await gateway.stop();
  await centre.restart();
  await gateway.start();
  await sites.send("log/row", 1);
  await until("the new link", () => sites.count("log/row") === 1);
  assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 1 }), 200);
  await until("the erased readings", () => sites.count("log/record") === 5);
});

Deno.test("D18.81 an unconfirmed record is taken again", async (context) => {
  const rule = rulesOf(context);
  const salvaged = async ({ place: { database } }: InProcessServer) => {
    Deno.renameSync(database, `${database}.damaged`);
    await salvage(`${database}.damaged`, database, { copied() {}, checking() {} });
  };

  await rule("if a restore has lost it", async () => {
    await using sites = await pair();
    const { database } = sites.centre.place;
    sites.centre.sql(`VACUUM INTO '${database}.backup'`);
    await sites.sendUnconfirmed("log/record", 40);
    await sites.restartAfter(() => Deno.copyFileSync(`${database}.backup`, database));
    assert.equal(sites.count("log/record"), 40);
  });

  await rule("if a salvage has lost it", async () => {
    await using sites = await pair();
    await sites.sendUnconfirmed("log/record", 40);
    await sites.restartAfter(() => {
      sites.centre.sql("DELETE FROM records WHERE channel = 'log' AND offset IN (7, 38)");
      return salvaged(sites.centre);
    });
    assert.equal(sites.count("log/record"), 40);
  });

  for (const [root, table] of [["log/job", "queue_items"], ["log/row", "t"]]) {
    await rule(`if a salvage has lost ${table}, but not its receipts`, async () => {
      await using sites = await pair();
      const { database } = sites.centre.place;
      await sites.sendUnconfirmed(root, 5);
      await sites.restartAfter(() => {
        const bytes = Deno.readFileSync(database);
        for (const { at, length } of pagesOf(database, table)) bytes.fill(0, at, at + length);
        Deno.writeFileSync(database, bytes);
        return salvaged(sites.centre);
      });
      assert.equal(sites.count(root), 5);
    });
  }

  await rule("if its commit has failed", async () => {
    await using sites = await pair();
    const { centre, gateway } = sites;
    centre.sql(
      "CREATE TRIGGER refuses BEFORE INSERT ON queue_items BEGIN SELECT raise(ABORT, 'no'); END",
    );
    await sites.send("log/job", 1);
    await until("the refusal", async () => !!(await sites.report()).reason);
    centre.sql("DROP TRIGGER refuses");
    await gateway.restart();
    await sites.caughtUp();
    assert.equal(sites.count("log/job"), 1);
  });
});

Deno.test("a full store forgets the sender that has been away for longest, and no connected one", async () => {
  await using centre = await InProcessServer.start();
  const room = new OptionalSpace(centre.broker.providers.get("store")!, 16 * 700, centre.time);
  const warnings: string[] = [];
  const progress = new ProgressStore(room.provider);
  const store = new FingerprintStore(room, progress, (error) => warnings.push(error.message));
  await store.open();
  const [, second, third] = ["a", "b", "c"].map((name) => store.admit(name)!);
  assert.equal(store.admit("d"), undefined);
  const stored = () =>
    centre.sql("SELECT 1 FROM latest_values WHERE topic = 'fingerprints/c'").length;
  third.save();
  await until("the note", () => stored() === 1);

  for (const sender of [third, second]) store.left(sender);
  store.admit("d");
  assert.deepEqual([..."abcd"].filter((name) => store.get(name)), [..."abd"]);
  await until("the removal of the note", () => stored() === 0);
  assert.deepEqual(warnings, ["the gateways' last records fill their 700 bytes"]);
});

Deno.test("fingerprints name the newest records of earlier connections, and no others", () => {
  const steps = fc.array(fc.constantFrom("add", "add", "add", "merge", "connect", "remove"), {
    size: "medium",
  });
  fc.assert(
    fc.property(steps, fc.integer({ min: 1, max: 12 }), (steps, most) => {
      const kept = new Fingerprints();
      const hashes = steps.map((_, n) => recordHash(`${n}`));
      let model: number[] = [];
      let connectedAt = 0;
      for (const [n, step] of steps.entries()) {
        if (step === "add") {
          kept.add(fingerprintOf(hashes[n], 2));
          model.push(n);
        } else if (step === "merge") {
          kept.merge(most);
          model = model.slice(-most);
        } else if (step === "connect") {
          kept.connected();
          connectedAt = n;
        } else if (model.length > 0) kept.remove(fingerprintOf(hashes[model.pop()!], 2));
      }
      const known = [...hashes.keys()].filter((n) => kept.storesOf(hashes[n]) === 2);
      assert.deepEqual(known, model.filter((n) => n < connectedAt));
    }),
    { seed: 88 },
  );
});

Deno.test("the hash of a record stays as it is stored, and tells similar records apart", () => {
  assert.equal(recordHash("a record"), "33ILyA7bm_");
  // A hash with only 32 good bits would have ten equal pairs among these.
  assert.equal(new Set(numbered(300_000, (n) => recordHash(`stream${n} id`))).size, 300_000);
});
