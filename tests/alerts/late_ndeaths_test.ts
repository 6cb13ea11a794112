/** A node with two connections, whose late NDEATH must hide no real death. */
import assert from "node:assert/strict";
import { published } from "../support/clients.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { DEAD, said } from "./sparkplug_site.ts";

const ingest = "routes: [{filter: spBv1.0/#, table: edge, payload: sparkplug, levels: {kind: 3}}]";
const withRules = (rules: object) => ({ ingest, more: `alerts: ${JSON.stringify({ rules })}` });
const firing = async (server: InProcessServer) =>
  (await server.answer("alerts")).alerts.map(({ rule }) => rule).sort();

async function born(server: InProcessServer, ofWill: number, ofBirth: number): Promise<WireClient> {
  server.time.passAtOnce(SECOND);
  const [topic, payload] = said("NDEATH", "n", ofWill, server.now);
  const node = await WireClient.connected(server.port, {
    clientId: `n${server.now}`,
    will: { topic, payload, qos: 1 },
  });
  await published(node, ...said("NBIRTH", "n", ofBirth, server.now));
  return node;
}

async function lose(server: InProcessServer, node: WireClient): Promise<void> {
  const rows = () => server.sql("SELECT 1 FROM edge").length;
  const before = rows();
  server.time.passAtOnce(SECOND);
  node.close();
  await until("the NDEATH", () => rows() > before);
}

Deno.test("N80 a node whose Wills lag its births is dead after its last one, also for a new rule", async () => {
  await using server = await InProcessServer.start(withRules({ dead: DEAD }));
  const [first, second] = [await born(server, 0, 1), await born(server, 1, 2)];
  await lose(server, first);
  assert.deepEqual(await firing(server), []);
  await lose(server, second);
  server.configure(withRules({ dead: DEAD, later: DEAD }));
  await server.restart();
  assert.deepEqual(await firing(server), ["dead", "later"]);
});

Deno.test("N80 an NDEATH is not late once the node's newer connection has left", async () => {
  await using server = await InProcessServer.start(withRules({ dead: DEAD }));
  const [first, second] = [await born(server, 0, 0), await born(server, 0, 0)];
  await second.disconnect();
  await lose(server, first);
  assert.deepEqual(await firing(server), ["dead"]);
});
