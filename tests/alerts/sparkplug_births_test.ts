/** What a Sparkplug birth means for alerts and for `last`, on a clock that the test moves. */
import assert from "node:assert/strict";
import { HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { DEAD, HOT, said } from "./sparkplug_site.ts";

const INGEST = `routes:
- filter: spBv1.0/#
  table: edge
  payload: sparkplug
  levels: {kind: 3, node: 4, device: 5}
  columns: {timestamp: TIMESTAMP, temp: {type: REAL, from: metrics.T}}`;

const withRules = (rules: object) => ({ more: `alerts: ${JSON.stringify({ rules })}` });

function serverWith(rules: object): Promise<InProcessServer> {
  const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
  return InProcessServer.start({ channels, ingest: INGEST, ...withRules(rules) });
}

function passUntilTold(server: InProcessServer, count: number) {
  return until(`${count} messages of alerts`, async () => {
    await server.time.pass(SECOND);
    return server.payloads("told").length >= count;
  });
}

/** Stops the broker, and returns the messages of its alerts. */
async function told(server: InProcessServer): Promise<string[]> {
  await server.stop();
  return server.payloads("told").map((text) => JSON.parse(text))
    .map(({ topic, state, value }) => `${topic} ${state} ${value}`);
}

Deno.test("K18 after a kill, a birth's value holds again only if no live data has followed its history", async () => {
  await using server = await serverWith({ hot: HOT });
  const { now, place } = server;
  const bornAfterHeat = async (device: string, alerts: number) => {
    await server.publish(
      said("DBIRTH", device, 20, now - SECOND),
      said("DDATA", device, 93, now - HOUR, 1),
    );
    await until("the alert", () => server.payloads("told").length === alerts);
  };
  await bornAfterHeat("n/hot", 1);
  await server.publish(said("DDATA", "n/hot", 95, now));
  await bornAfterHeat("n/cooled", 2);

  // A copy of the running database lacks what a stop writes, as the file does after a kill.
  server.sql(`VACUUM INTO '${place.directory}/killed'`);
  await server.stop();
  Deno.copyFileSync(`${place.directory}/killed`, place.database);
  await server.start();
  await passUntilTold(server, 3);
  assert.deepEqual(await told(server), [
    "spBv1.0/g/DDATA/n/hot firing 93",
    "spBv1.0/g/DDATA/n/cooled firing 93",
    "spBv1.0/g/DDATA/n/cooled resolved 20",
  ]);
});

Deno.test("K17 a new rule on deaths judges each stored NDEATH as one that has just arrived", async () => {
  await using server = await serverWith({ hot: HOT });
  const lives = {
    reborn: [["NBIRTH", 0], ["NDEATH", 0], ["NBIRTH", 1]],
    outdated: [["NBIRTH", 0], ["NBIRTH", 1], ["NDEATH", 0]],
    dead: [["NBIRTH", 0], ["NDEATH", 0], ["NBIRTH", 1], ["NDEATH", 1]],
    lost: [["NBIRTH", 4], ["NDEATH", 5]],
    behind: [["NBIRTH", 1], ["NDEATH", 0], ["NBIRTH", 2], ["NDEATH", 1]],
  } as const;
  for (const [node, life] of Object.entries(lives)) {
    for (const [type, bdSeq] of life) {
      server.time.passAtOnce(SECOND);
      await server.publish(said(type, node, bdSeq, server.now));
    }
  }
  await server.stop();
  // Releases up to 0.4.0 stored an outdated NDEATH without this mark.
  server.sql("UPDATE edge SET doc = json_remove(doc, '$.outdated')");
  server.configure(withRules({ dead: DEAD }));
  await server.start();
  await passUntilTold(server, 3);
  assert.deepEqual(
    (await told(server)).sort(),
    ["behind", "dead", "lost"].map((node) => `spBv1.0/g/NDEATH/${node} firing NDEATH`),
  );
});

Deno.test("K19 in last, a birth outranks the death before it whatever its time is, unless it is a repeat", async () => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const { now } = server;
  const last = async () =>
    (await server.answer("ingest/edge/last?by=device&values=kind")).rows.map(({ kind }) => kind);
  const birth = said("DBIRTH", "n/vat", 20, now - 2 * MINUTE);
  await server.publish(birth, said("DDEATH", "n/vat", undefined, now - MINUTE));
  assert.deepEqual(await last(), ["DDEATH"]);
  await server.publish(birth);
  assert.deepEqual(await last(), ["DDEATH"]);
  await server.publish(said("DBIRTH", "n/vat", 21, now - HOUR));
  assert.deepEqual(await last(), ["DBIRTH"]);
});

Deno.test("K19 in last, a device's own death outranks its data after its node has died too", async () => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const { now } = server;
  const kinds = async (by: string) =>
    (await server.answer(`ingest/edge/last?by=${by}&values=kind`)).rows.map(({ kind }) => kind);
  await server.publish(
    said("DDATA", "n/vat", 20, now),
    said("DDEATH", "n/vat", undefined, now - HOUR),
  );
  server.time.passAtOnce(SECOND);
  await server.publish(said("NDEATH", "n", 0, now - 2 * HOUR));
  assert.deepEqual(await kinds("_sender"), ["DDEATH", "NDEATH"]);
  assert.deepEqual(await kinds("node"), ["NDEATH"]);
});
