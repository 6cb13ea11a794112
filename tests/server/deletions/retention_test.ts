/** With `delay_deletions`, a shorter retention waits for a day of running. */
import assert from "node:assert/strict";
import { salvage } from "../../../src/storage/damage/salvage/salvage.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { basic } from "../../support/http.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import {
  assertEndsBeforeRefusal,
  assertJudgesByAges,
  assertWaitsForADay,
  RetentionSite,
} from "./site.ts";

for (const provider of ["sqlite", "memory"]) {
  Deno.test(`a shorter retention waits for a day of running, and can be taken back (${provider})`, () =>
    assertWaitsForADay({ provider }));

  Deno.test(`a site that gains the line after a week off waits only if it has a slip (${provider})`, async () => {
    for (const isMistyped of [false, true]) await assertJudgesByAges({ provider }, isMistyped);
  });

  Deno.test(`the wait ends before max_bytes refuses a publish (${provider})`, async () => {
    for (const bound of ["provider", "channel"]) await assertEndsBeforeRefusal({ provider }, bound);
  });
}

Deno.test("the wait is an alert, and Delete now ends it for one subject and for good", async () => {
  await using site = await RetentionSite.withHistory();
  const reader = `reader:${cheapHash("secret")}:/v1/operations\n`;
  Deno.writeTextFileSync(`${site.place.directory}/operators`, reader, { append: true });
  await site.reload(site.keeping("30m"));
  const alert = (pattern) =>
    until(`the alert ${pattern}`, async () => {
      await site.time.pass(10 * SECOND);
      const found = await site.broker.retained.get("$SYS/alerts/broker/delayed_deletion/table:t");
      return pattern.test(new TextDecoder().decode(found?.message.payload));
    });
  await alert(/firing.*rows of table t that are older than 30 minutes.* in 24 hours/);
  assert.equal((await site.problems("delayed_deletion")).length, site.subjects.length);

  const body = { subject: "table:t" };
  const refused = await fetch(`http://127.0.0.1:${site.operationsPort}/v1/actions/delete-now`, {
    method: "POST",
    headers: { "content-type": "application/json", ...basic("reader", "secret") },
    body: JSON.stringify(body),
  });
  assert.equal(refused.status, 403, await refused.text());
  assert.equal(await site.act("delete-now", body), 200);
  await site.comesToHold(site.subjects.slice(0, -1));
  await alert(/resolved/);
  await site.restart();
  assert.equal(await site.act("delete-now", body), 404);
});

Deno.test("switching the key off deletes at once, and switching it on again finds no change", async () => {
  await using site = await RetentionSite.withHistory();
  await site.reload(site.keeping("30m"));
  await site.reload({ delayDeletions: false, ...site.keeping("30d") });
  await site.reload({ delayDeletions: undefined, ...site.keeping("30m") });
  await site.assertWaits(24);
  await site.reload({ delayDeletions: false });
  await site.comesToHold([]);
  await site.restartWith(site.keeping("20m"));
  await site.fill();
  await site.restartWith({ delayDeletions: undefined });
  assert.deepEqual(site.waiting, []);
});

Deno.test("a slip is a problem once there is data that the end of the day would delete", async () => {
  await using site = new RetentionSite();
  await site.start();
  await site.reload(site.keeping("30m"));
  assert.deepEqual(site.waiting, []);
  await site.fill();
  await site.run(2 * HOUR);
  await until("the problems", () => site.waiting.length === site.subjects.length);
  await site.assertWaits(22);
  await site.reload(site.keeping("2d"));
  assert.deepEqual(site.waiting, []);
  await site.reload(site.keeping("20h"));
  await site.assertWaits(24);
});

Deno.test("the earlier limits go on deleting during the wait", async () => {
  await using site = await RetentionSite.withHistory({}, 29 * DAY);
  await site.reload(site.keeping("30m"));
  await site.restart(2 * DAY);
  await site.comesToHold([]);
  assert.ok(site.broker.deletions.leftMs("table:t") > 20 * HOUR);
});

Deno.test("what returns to the file is judged by its stored limits, and waits if it has none", async () => {
  for (const delayDeletions of [undefined, false]) {
    for (const how of ["reload", "restartWith"]) {
      await using site = await RetentionSite.withHistory({ delayDeletions });
      const away = { delayDeletions: undefined, channels: undefined, ingest: undefined };
      await site.restartWith(away);
      await site[how](site.keeping("30m"));
      await site.assertWaits(24);
      // A longer gap would make the retained message wait.
      for (let week = 0; week < 3; week++) await site.restartWith(away, 7 * DAY);
      await site[how](site.keeping("30d"));
      const kept = delayDeletions !== false
        ? []
        : site.subjects.filter((each) => each !== "retained");
      assert.deepEqual(site.waiting, kept);
      await site.comesToHold(kept);
    }
  }
});

Deno.test("a new channel with the name of a dropped one has its limits at once", async () => {
  await using site = await RetentionSite.withHistory();
  await site.restartWith({ channels: undefined });
  assert.equal(await site.act("drop-channel", { channel: "log" }), 200);
  await site.reload({ channels: "log: {type: append, retention_period: 1m}" });
  assert.equal(site.broker.deletions.leftMs("channel:log"), undefined);
});

Deno.test("what the page has asked about does not wait, and ends no other wait", async () => {
  await using site = new RetentionSite({ editsFile: "edits.yaml", ingest: undefined });
  const { ingest } = site.keeping("30d");
  Deno.writeTextFileSync(`${site.place.directory}/edits.yaml`, `ingest:\n  ${ingest}\n`);
  await site.start();
  await site.fill();
  await site.run(10 * DAY);
  await site.reload({ channels: site.keeping("30m").channels });
  const { waiting } = site;
  const change = { change: "set-retention", table: "t", retention_period: "1d", delete_rows: true };
  assert.equal(await site.status("POST", "/v1/operations/edits", change), 200);
  await site.comesToHold(site.subjects.slice(0, -1));
  assert.deepEqual([site.waiting, waiting.length], [waiting, 3]);
});

Deno.test("garbled limits delete nothing, and a salvage that loses them raises no alert", async () => {
  await using site = await RetentionSite.withHistory({}, 29 * DAY);
  const garble = async () => {
    await site.stop();
    site.sql("UPDATE latest_values SET payload = x'7b' WHERE channel = '$saguin/limits'");
  };
  await site.reload(site.keeping("30m"));
  await site.run(90 * MINUTE);
  await garble();
  await site.start();
  await site.assertWaits(24);

  await garble();
  const { database } = site.place;
  await salvage(database, `${database}.new`, { copied() {}, checking() {} });
  Deno.renameSync(`${database}.new`, database);
  await site.restartWith(site.keeping("30d"), 7 * DAY);
  assert.deepEqual(site.waiting, []);
  await site.comesToHold([]);
});

Deno.test("an old Sparkplug certificate is no sign of a shorter retention", async () => {
  await using site = new RetentionSite({
    delayDeletions: false,
    mqtt: "sparkplug: {certificates: true}",
  });
  await site.start();
  await site.publish(["spBv1.0/g/NBIRTH/n", new Uint8Array([0x18, 0])]);
  await until("the certificate", () => site.broker.retained.size() > 0);
  await site.run(40 * DAY);
  await site.restartWith({ delayDeletions: undefined });
  assert.deepEqual(site.waiting, []);
});
