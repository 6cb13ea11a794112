/** What a Sparkplug death means for the messages that follow it. */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { Births } from "../../src/ingest/payloads/sparkplug_births.ts";
import { packDeclarations } from "../../src/ingest/payloads/sparkplug_declarations.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { storeRows } from "../../src/storage/notes/rows.ts";
import { STORES } from "../storage/conformance/subject.ts";
import { testProvider } from "../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { IngestPlant } from "./plant.ts";
import { fields, sparkplug } from "./sparkplug.ts";

const NOW = Date.UTC(2026, 6, 1, 10);
const TEMP = { name: "Temp", alias: 1, int: 20 };
const BY_ALIAS = sparkplug(NOW, { alias: 1, int: 21 });

const nodeBirth = (bdSeq: number) => sparkplug(NOW, { name: "bdSeq", alias: 9, int: bdSeq }, TEMP);
/** Its bdSeq is a UInt64, while that of the birth is in the field for 32 bits. */
const nodeDeath = (bdSeq: number) => fields({ 2: fields({ 1: "bdSeq", 4: 8, 11: bdSeq }) });

/** Every message goes to two tables, and is refused once before it is stored. */
async function storedBirths() {
  const { directory, database } = temporaryPlace();
  const { provider, stop } = testProvider(database);
  await provider.open(STORES);
  const log = new LogfmtLog("broker", "warn", systemClock, () => {});
  const self = {
    provider,
    births: await Births.open(provider, log),
    async restart() {
      self.births.close();
      self.births = await Births.open(provider, log);
    },
    async send(end: string, payload: Uint8Array) {
      const topic = `spBv1.0/g/${end}`;
      const decoded = decodeSparkplug(payload, topic, self.births);
      self.births.writesFor(topic)?.failed();
      assert.deepEqual(decodeSparkplug(payload, topic, self.births), decoded);
      const writes = self.births.writesFor(topic);
      if (writes !== undefined) await storeRows(provider, writes.rows);
      return decoded;
    },
    async inDoubt(...ends: string[]) {
      const found = [];
      for (const end of ends) {
        const { faults } = await self.send(end, BY_ALIAS);
        if (faults!.some(({ kind, needsBirth }) => kind === "missed_birth" && needsBirth)) {
          found.push(end);
        }
      }
      return found;
    },
    async [Symbol.asyncDispose]() {
      self.births.close();
      await stop();
      Deno.removeSync(directory, { recursive: true });
    },
  };
  return self;
}

Deno.test("N80 an NDEATH is outdated only if an earlier birth since the last death had its bdSeq", async () => {
  await using site = await storedBirths();
  const isOutdated = async (payload: Uint8Array, end = "NDEATH/n") => {
    const { docs, isOutdated } = await site.send(end, payload);
    assert.equal(JSON.parse(docs[0]).outdated, isOutdated || undefined);
    return isOutdated;
  };
  assert.equal(await isOutdated(nodeDeath(3)), false);
  await site.send("NBIRTH/n", nodeBirth(3));
  await site.send("NBIRTH/n", nodeBirth(0));
  await site.restart();
  assert.equal(await isOutdated(nodeDeath(3)), true);
  assert.equal(await isOutdated(sparkplug(NOW, { alias: 9, int: 3 })), true);
  assert.equal(
    await isOutdated(fields({ 4: "SPBV1.0_COMPRESSED", 5: gzipSync(nodeDeath(3)) })),
    true,
  );
  assert.deepEqual(await site.inDoubt("NDATA/n"), []);
  assert.equal(await isOutdated(nodeDeath(3), "DDEATH/n/d"), false);
  assert.equal(await isOutdated(nodeDeath(0)), false);
  assert.equal(await isOutdated(sparkplug(NOW)), false);
  assert.equal(await isOutdated(new Uint8Array()), false);

  const lives = {
    "a lost birth": ["B4", "D5"],
    "Wills that are one behind": ["B1", "D0", "B2", "D1"],
    "a count that began again": ["B0", "D0", "B1", "D0"],
    "a count that stands still": ["B0", "B0", "D0"],
    "late Wills": ["B1", "B2", "B3", "outdated 2", "outdated 1", "D3"],
  };
  for (const restarts of [false, true]) {
    for (const [name, life] of Object.entries(lives)) {
      const node = `${name} ${restarts}`;
      for (const step of life) {
        const bdSeq = Number(step.at(-1));
        if (step[0] === "B") await site.send(`NBIRTH/${node}`, nodeBirth(bdSeq));
        else {
          assert.equal(
            await isOutdated(nodeDeath(bdSeq), `NDEATH/${node}`),
            step[0] === "o",
            node,
          );
        }
        if (restarts) await site.restart();
      }
    }
  }

  // An earlier release replaces the birth, and leaves the note with the old bdSeq.
  for (const bdSeq of [3, 0]) await site.send("NBIRTH/n", nodeBirth(bdSeq));
  const topic = "spBv1.0/g/NBIRTH/n";
  site.births.remember(topic, packDeclarations([TEMP].map(({ name }) => ({ name }))));
  await storeRows(site.provider, site.births.writesFor(topic)!.rows.slice(0, 1));
  await site.restart();
  assert.equal(await isOutdated(nodeDeath(3)), false);
});

Deno.test("N81 after a death, aliases are in doubt until the sender's own next birth", async () => {
  await using site = await storedBirths();
  const all = ["NDATA/n", "DDATA/n/a", "DDATA/n/b", "DDATA/other/a"];
  await site.send("NBIRTH/n", nodeBirth(0));
  for (const end of ["n/a", "n/b", "other/a"]) {
    await site.send(`DBIRTH/${end}`, sparkplug(NOW, TEMP));
  }
  await site.send("DDEATH/n/a", sparkplug(NOW));
  assert.deepEqual(await site.inDoubt(...all), ["DDATA/n/a"]);
  await site.send("NDEATH/n", nodeDeath(0));
  await site.restart();
  assert.deepEqual((await site.send("NDATA/n", sparkplug(NOW, TEMP))).faults, []);
  assert.deepEqual(await site.inDoubt(...all), all.slice(0, 3));
  await site.send("NBIRTH/n", nodeBirth(0));
  await site.send("DBIRTH/n/a", sparkplug(NOW, TEMP));
  await site.restart();
  assert.deepEqual(await site.inDoubt(...all), ["DDATA/n/b"]);

  await site.births.erase((topic) => topic.includes("/DBIRTH/"));
  await site.send("NDEATH/n", nodeDeath(0));
  assert.equal(site.provider.latest("$saguin/births").size(), 2);
  await site.births.erase(() => true);
  assert.equal(site.provider.latest("$saguin/births").size(), 0);
});

Deno.test("N81 a death shows no missed birth after a crash that may have lost the birth", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: spBv1.0/#, table: t, payload: sparkplug, qos0_commit_interval: 1m}]",
  });
  const missed = async () =>
    /was missed on \W+spBv1.0\/g\/NBIRTH\/(\w+)\W+ ?(and \d+)?/
      .exec((await plant.request("overview/status")).body)?.slice(1);
  const bornAndDead = (...nodes: string[]) =>
    plant.publish(nodes.flatMap((node) => [
      [`spBv1.0/g/NBIRTH/${node}`, nodeBirth(0)],
      [`spBv1.0/g/NDEATH/${node}`, nodeDeath(0)],
    ]));
  await bornAndDead("a", "b", "c");
  await plant.broker.kill();
  await plant.broker.startAgain();
  await plant.publish([["spBv1.0/g/NDATA/a", BY_ALIAS]]);
  await bornAndDead("d");
  await plant.broker.stop();
  await plant.broker.startAgain();
  await plant.publish([["spBv1.0/g/NDATA/b", BY_ALIAS], ["spBv1.0/g/NDEATH/c", nodeDeath(1)]]);
  await plant.publish([["spBv1.0/g/NDATA/c", BY_ALIAS]]);
  assert.equal(await missed(), undefined);
  assert.deepEqual(plant.sql("SELECT 1 FROM t WHERE doc LIKE '%outdated%'"), []);

  // A stop loses nothing, and a missed birth stays one through a crash.
  await plant.publish([["spBv1.0/g/NDATA/d", BY_ALIAS]]);
  await plant.broker.kill();
  await plant.broker.startAgain();
  assert.deepEqual(await missed(), ["d", undefined]);
});

Deno.test("N81 a missed birth is a misfit, and a problem that outlives a kill", async () => {
  await using plant = await IngestPlant.start({
    ingest: "routes: [{filter: spBv1.0/#, table: t, payload: sparkplug, " +
      "columns: {temp: {type: REAL, from: metrics.Temp}}}]",
  });
  const misfits = async () =>
    JSON.parse((await plant.request("ingest/t/misfits")).body).misfits.map(({ kind }) => kind);
  const isProblem = async () =>
    /"missed_birth"/.test((await plant.request("overview/status")).body);
  await plant.publish([
    ["spBv1.0/g/NBIRTH/n", nodeBirth(0)],
    ["spBv1.0/g/DDEATH/n/d", new Uint8Array()],
    ["spBv1.0/g/NDEATH/n", nodeDeath(0)],
  ]);
  assert.deepEqual([await misfits(), await isProblem()], [[], false]);
  await plant.publish([["spBv1.0/g/NDATA/n", BY_ALIAS]]);
  assert.deepEqual([await misfits(), await isProblem()], [["missed_birth"], true]);
  assert.deepEqual(plant.sql("SELECT temp FROM t ORDER BY _id DESC LIMIT 1"), [{ temp: 21 }]);
  await plant.broker.line(/a Sparkplug birth was missed/);
  await plant.broker.kill();
  await plant.broker.startAgain();
  assert.match(
    (await plant.request("overview/status")).body,
    /was missed on \W+spBv1.0\/g\/NBIRTH\/n/,
  );
  await plant.publish([["spBv1.0/g/NBIRTH/n", nodeBirth(1)]]);
  assert.equal(await isProblem(), false);

  await plant.publish([["spBv1.0/g/NDEATH/n", nodeDeath(1)], ["spBv1.0/g/NDATA/n", BY_ALIAS]]);
  assert.equal(await isProblem(), true);
  await plant.request("data?topic=spBv1.0/g/NBIRTH/n", "DELETE");
  assert.equal(await isProblem(), false);
});
