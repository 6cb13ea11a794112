/** Which waits a full disk ends. These rules hold on both databases. */
import assert from "node:assert/strict";
import { DAY, SECOND } from "../../support/server.ts";
import { RetentionSite } from "./site.ts";

const RETAIN = { retain: true };
export const LARGE = { v: 1, text: "x".repeat(110_000) };

/** Tells the waits that a write was refused, as a provider does, and lets them answer. */
export async function refuseForDisk(site: RetentionSite, by = "disk"): Promise<void> {
  const { writeWatcher } = site.broker.providers.get("store");
  writeWatcher?.refusedForRoom(by);
  await writeWatcher?.lookSoon();
}

export const endedEarly = (site: RetentionSite) =>
  [...site.broker.deletions.problems()].filter(({ kind }) => kind === "early_deletion")
    .map(({ subject }) => subject).sort();

export async function assertEndsOnlyIfUseful(options) {
  await using site = await RetentionSite.withHistory(options);
  const large = (level: string) =>
    site.publish(...Array.from({ length: 10 }, (_, n) => [`${level}/${n}`, LARGE, RETAIN]));
  await site.reload(site.keeping("1h"));
  const kinds = { log: "channel:log", state: "channel:state", set: "retained", row: "table:t" };
  const ended = [];
  for (const [level, subject] of Object.entries(kinds)) {
    await large(level);
    await site.run(10 * SECOND);
    await refuseForDisk(site);
    assert.deepEqual(endedEarly(site), ended.toSorted(), `${subject} is too young to be deleted`);
    await site.run(DAY / 12);
    assert.deepEqual(endedEarly(site), ended.toSorted(), "the refusal was long ago");
    await refuseForDisk(site);
    ended.push(subject);
    assert.deepEqual(endedEarly(site), ended.toSorted());
  }
  await site.comesToHold(["channel:jobs__dlq", "rollup:hours"]);
  await refuseForDisk(site, "limit");
  await site.comesToHold([]);
  assert.deepEqual(site.log.lines.filter(({ msg }) => /which deletions wait/.test(msg)), []);
}
