/** What both databases do with the progress of filters. `open` also gives `sql`, `findings` and `warnings`. */
import assert from "node:assert/strict";
import { UNSTAMP_PROGRESS } from "../../../src/storage/database/columns/progress_column.ts";
import { fill, PROGRESS } from "../conformance/positions.ts";

const DAY = 86_400_000_000_000n;
const STEP = { firstEpoch: 7n, epoch: 7n, from: 20_000n * DAY, by: DAY };

export const PLAIN = { reader: "mqtt:a", offset: 2, expiry: 60, lastSeen: STEP.from + STEP.epoch };
export const WHOLE = { ...PLAIN, filterProgress: PROGRESS };
export const EMPTIED = { ...PLAIN, filterProgress: {} };
export const GARBLED = "the progress of a reader's filters is garbled: mqtt:a in events";

export const save = ({ provider }, position) =>
  provider.append("events").savePosition(position, "connected");
export const read = ({ provider }) => provider.append("events").position(PLAIN.reader);

export async function filled(opening, position = WHOLE) {
  const opened = await opening;
  await fill(opened.provider);
  await save(opened, position);
  return opened;
}

export function progressScript(name: string, open): void {
  Deno.test(`${name}: progress with a stamp is believed only while it is current, also after its upgrade`, async () => {
    await using opened = await filled(open());
    const stamp = `${PLAIN.lastSeen}:${PLAIN.lastSeen % 97n} `;
    const changes = ["expiry = 61", '"offset" = 1', "beyond = '1 1'", "last_seen = last_seen + 97"];
    for (const change of changes) {
      const expected = change === changes[0] ? PROGRESS : {};
      await save(opened, WHOLE);
      await opened.sql(
        `UPDATE positions SET filter_progress = '${stamp}' || filter_progress, ${change}`,
      );
      assert.deepEqual((await read(opened)).filterProgress, expected, change);
      assert.deepEqual(await opened.findings(), []);
      for (let times = 0; times < 2; times++) await opened.sql(UNSTAMP_PROGRESS);
      await opened.provider.restamp(STEP);
      assert.deepEqual((await read(opened)).filterProgress, expected, change);
      assert.deepEqual(await opened.findings(), []);
    }
  });

  Deno.test(`${name}: progress outlasts a step of the clock`, async () => {
    await using opened = await filled(open());
    await opened.provider.restamp(STEP);
    assert.deepEqual(await read(opened), { ...WHOLE, lastSeen: PLAIN.lastSeen + DAY + 1n });
  });

  Deno.test(`${name}: garbled progress reads as empty, and a check and the next start tell of it`, async () => {
    await using opened = await filled(open());
    await opened.sql(
      "UPDATE positions SET filter_progress = replace(filter_progress, 'b/#', 'c/#')",
    );
    assert.deepEqual(await read(opened), EMPTIED);
    assert.deepEqual(await opened.findings(), [GARBLED]);
    await opened.restart();
    assert.equal(opened.provider.garbled.warning.finds, 1);
    assert.match(opened.warnings(), /progress of filters was damaged/);
    assert.deepEqual(await read(opened), EMPTIED);
    assert.deepEqual(await opened.findings(), []);
  });

  Deno.test(`${name}: a check finds progress past the end, and a pull-back empties it`, async () => {
    await using opened = await filled(open(), { ...PLAIN, filterProgress: { reached: 12 } });
    assert.match(`${await opened.findings()}`, /filters lies past the end of the channel: mqtt:a/);
    await save(opened, { ...WHOLE, offset: 20 });
    await opened.provider.sweepPositions(() => true, 0n);
    assert.deepEqual(await read(opened), { ...EMPTIED, offset: 11 });
  });
}
