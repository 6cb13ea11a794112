/** The rules of `"retained": true` that depend on the database. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { SavingSite } from "./site.ts";

const DEVICES = 600;
const ROUTE = {
  filter: "m/#",
  table: "m",
  each: "items",
  columns: { ts: "TIMESTAMP", v: "REAL" },
  rollups: [{ table: "m_daily", every: "1d", by: ["_topic"], values: ["v"] }],
};

export async function killDuringSave(server?: unknown): Promise<void> {
  await using site = await SavingSite.start({ server });
  const items = [1, 2].map((v) => ({ v, ts: Date.now() - v * 60_000 }));
  const sent = { payload: JSON.stringify({ items }), qos: 1, retain: true };
  using client = await WireClient.connected(site.broker.port);
  for (let i = 1; i <= DEVICES; i++) {
    await client.publish({ ...sent, topic: `m/${i}`, packetId: i });
    if (i % 50 === 0) { for (let j = 0; j < 50; j++) await client.expect("puback"); }
  }
  const save = () => site.change("add-route", { route: ROUTE, retained: true });
  const number = async (select: string) => Number((await site.sql(select))[0]);
  const rows = () => number("SELECT count(*) FROM m");
  await site.change("add-route", { route: ROUTE });
  assert.equal(await rows(), 0);

  const cut = Promise.allSettled([save()]);
  await until("the first rows", async () => await rows() > 0, undefined, 1);
  await site.broker.kill();
  await cut;
  await site.broker.startAgain();
  await save();
  await until("all rows", async () => await rows() >= 2 * DEVICES);
  assert.equal((await save()).retained.stored, 0);
  const counted = () => number("SELECT sum(v_count) FROM m_daily");
  await until("the rollup", async () => await counted() >= 2 * DEVICES);
  assert.deepEqual([await rows(), await counted()], [2 * DEVICES, 2 * DEVICES]);
}
