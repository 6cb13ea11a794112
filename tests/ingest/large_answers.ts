/** Checks answers that are too large for memory. Both databases must pass. */
import assert from "node:assert/strict";
import type { IngestPlant } from "./plant.ts";

/** With seven values in each row, these rows are just above the size that stays in memory. */
export const MANY_ROWS = 30_000;

const WIDE = "values=site,ts,value,note,topic,received_at,device";

/** `plant` has `MANY_ROWS` rows of the devices d0 to d11, received at the times 1, 2, 3 and so on. */
export async function assertLargeAnswers(plant: IngestPlant): Promise<void> {
  const lines = async (query: string) => {
    const { status, body } = await plant.request(`ingest/readings/series?format=csv&${query}`);
    assert.equal(status, 200, body);
    return body.split("\r\n").slice(1, -1);
  };
  const whole = await lines(WIDE);
  assert.equal(whole.length, MANY_ROWS);
  const halves = [
    ...await lines(`${WIDE}&to=2026-01-01T04:00:00Z`),
    ...await lines(`${WIDE}&from=2026-01-01T04:00:00Z`),
  ];
  assert.ok(whole.join() === halves.join(), "the large answer differs from its two halves");
}
