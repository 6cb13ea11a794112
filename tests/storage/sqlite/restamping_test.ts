/** The indexes by time hold copies of stamps, and have to follow a step of the clock with them. */
import assert from "node:assert/strict";
import { SEGMENT_RECORDS } from "../../../src/storage/index/segment.ts";
import { sqliteWithoutReaders } from "../conformance/sqlite_subject.ts";
import { appended, enqueued, message, set, submit } from "../conformance/subject.ts";

const DAY = 86_400_000_000_000n;
const EPOCH = 7n;
const THEN = 20_000n * DAY;

function stamped(length: number) {
  return Array.from({ length }, (_, i) => message(`t/${i}`, "x", { timestamp: THEN + EPOCH }));
}

function step(by: bigint) {
  return { firstEpoch: EPOCH, epoch: EPOCH, from: THEN, by };
}

Deno.test("M1 a seek by time finds records of a stored segment after the clock was set forward", async () => {
  await using opened = await sqliteWithoutReaders.open();
  const log = opened.provider.append("events");
  await submit(opened.provider, stamped(SEGMENT_RECORDS + 10).map((each) => appended(log, each)));
  await opened.provider.restamp(step(10n * DAY));
  assert.deepEqual(await log.firstAtOrAfter(THEN + 9n * DAY), { offset: 1, found: true });
});

Deno.test("sweeps find every value and job after the clock was set back", async () => {
  await using opened = await sqliteWithoutReaders.open();
  const { provider } = opened;
  const [values, jobs] = [provider.latest("state"), provider.queue("jobs")];
  jobs.setMaxAttempts(5);
  await submit(
    provider,
    stamped(1_200).flatMap((each) => [set(values, each), enqueued(jobs, each)]),
  );
  const swept = async () => [
    (await values.trim(THEN - DAY, 0n)).removed,
    (await jobs.overdue(THEN - DAY, 2_000)).length,
  ];
  assert.deepEqual(await swept(), [0, 0]);
  await provider.restamp(step(-10n * DAY));
  assert.deepEqual(await swept(), [1_200, 1_200]);
});
