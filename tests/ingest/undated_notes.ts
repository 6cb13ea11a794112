/** The note on readings of 1970, which must be found without a scan in both databases. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { IngestPlant, readings } from "./plant.ts";
import type { Sql } from "./wrong_clocks.ts";

export const IN_1970 = "1970-01-01T00:00:12Z";

export async function isNoted(plant: IngestPlant, query: string): Promise<boolean> {
  const { status, body } = await plant.request(`ingest/readings/${query}`);
  assert.equal(status, 200, body);
  return body.includes("clock was not set");
}

export async function assertNotesLast(sql: Sql, url?: string): Promise<void> {
  await using plant = await IngestPlant.start({ ingest: readings("each: items"), url });
  const one = (ts: string | number) => ({ ts, items: [{ value: 1 }] });
  const bury = async () => {
    const many = { ts: Date.now(), items: Array(3_000).fill({ value: 1 }) };
    await plant.publish([["plant/a/kiln", many], ["plant/a/kiln", many]]);
  };
  const noted = async (device: string) => [
    await isNoted(plant, `last?by=device&device=${device}`),
    await isNoted(plant, `series?from=-1h&every=1h&values=value&device=${device}`),
  ];
  await plant.publish([["plant/a/pump", one(Date.now())], ["plant/a/pump", one(IN_1970)]]);
  const saved = "SELECT 1 FROM latest_values WHERE channel = '$saguin/undated-rows'";
  await until("the note", () => Promise.resolve(sql(plant, saved)).then((rows) => rows.length > 0));
  await bury();
  await plant.broker.kill();
  await plant.broker.startAgain();
  assert.deepEqual([await noted("pump"), await noted("kiln")], [[true, true], [false, false]]);

  // The first is saved at once, and the second only at the stop.
  await plant.publish([["plant/a/pump", one(IN_1970)], ["plant/a/pump", one(Date.now())]]);
  await plant.publish([["plant/a/fan", one(Date.now())], ["plant/a/fan", one(IN_1970)]]);
  await bury();
  await plant.broker.stop();
  await plant.broker.startAgain();
  assert.deepEqual([await noted("pump"), await noted("fan")], [[false, true], [true, true]]);

  assert.equal((await plant.request("ingest/readings?device=fan", "DELETE")).status, 200);
  assert.deepEqual(await noted("fan"), [false, false]);
}
