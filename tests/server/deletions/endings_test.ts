/** What the receiver of alerts reads when the wait of a deletion ends. */
import assert from "node:assert/strict";
import { DAY, MINUTE, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { withOldImports } from "./imported.ts";
import { RetentionSite } from "./site.ts";

const keeping = (period) => ({
  channels: `log: {type: append, max_bytes: 1MiB, retention_period: ${period}}`,
});

async function siteWith(records: number) {
  const site = new RetentionSite(keeping("30d"), false);
  await site.start();
  await site.publish(...Array(records).fill(["log/a", "x".repeat(100_000)]));
  await site.run(2 * DAY);
  return site;
}

async function textOf(site, kind: string, state: string) {
  let alert;
  await until(`${kind} to be ${state}`, async () => {
    await site.time.pass(SECOND);
    const found = await site.broker.retained.get(`$SYS/alerts/broker/${kind}/channel:log`);
    alert = found && JSON.parse(new TextDecoder().decode(found.message.payload));
    return alert?.state === state;
  });
  return alert.text;
}

Deno.test("the end of the alert says if the data is deleted, and why", async () => {
  await using site = await siteWith(1);
  const deleteNow = () => site.act("delete-now", { subject: "channel:log" });
  for (
    const [end, says] of [
      [() => site.run(DAY), /is deleting the records of channel log .* the day of waiting is over/],
      [deleteNow, /is deleting the records .* an operator/],
      [() => site.reload(keeping("30d")), /no longer reports: A changed configuration will/],
      [() => site.publish(["log/a", "x".repeat(900_000)]), /is deleting .* nearly full/],
      [() => site.reload({ delayDeletions: false }), /delay_deletions is off/],
      [() => site.restartWith({ delayDeletions: false }), /delay_deletions is off/],
    ]
  ) {
    await site.reload({ delayDeletions: undefined, ...keeping("30d") });
    await site.publish(["log/a", "1"]);
    await site.reload(keeping("30m"));
    await site.time.pass(5 * SECOND);
    await site.run(MINUTE);
    await textOf(site, "delayed_deletion", "firing");
    await end();
    assert.match(await textOf(site, "delayed_deletion", "resolved"), says);
    await site.run(DAY);
  }
});

Deno.test("the history says so too, and so does the end of a mute after a restart", async () => {
  await using site = await siteWith(1);
  await site.reload(keeping("30m"));
  await site.time.pass(5 * SECOND);
  await site.run(MINUTE);
  await textOf(site, "delayed_deletion", "firing");
  await site.act("mute-alert", { rule: "broker", for: "1h" });
  await site.act("delete-now", { subject: "channel:log" });
  const ended = async () => (await site.answer("alerts/history")).rows;
  await until("the entry", async () => {
    await site.time.pass(SECOND);
    return (await ended()).length > 0;
  });
  await site.restart();
  await site.run(60 * MINUTE);
  const text = await textOf(site, "delayed_deletion", "resolved");
  assert.match(text, /is deleting the records .* an operator/);
  assert.deepEqual((await ended()).map(({ text }) => text), [text]);
});

Deno.test("a rule whose table has only imported rows is not blamed", async () => {
  await using site = await withOldImports(["climate"], false);
  const rule = "table: climate, above: 30, value: temp";
  const alerts = `rules: {all: {${rule}}, hall: {${rule}, topic: climate/hall}}`;
  await site.reload({ alerts });
  await site.rulesHaveRead();
  assert.deepEqual(await site.problems("rule_unmatched"), []);
  await site.publish(["climate/attic", { hum: 1 }]);
  await site.restart();
  await site.rulesHaveRead();
  assert.match(`${await site.problems("rule_unmatched")}`, /^[^,]* rule all matches[^,]*,[^,]*$/);
});

for (const how of ["reload", "restartWith"]) {
  Deno.test(`a slip on nearly full storage raises an alert, though nothing waits (${how})`, async () => {
    await using site = await siteWith(10);
    await site[how](keeping("30m"));
    assert.match(
      await textOf(site, "early_deletion", "firing"),
      /nearly full.* began to delete the records of channel log that are older than 30 minutes/,
    );
    await site.reload(keeping("30d"));
    assert.equal((await site.problems("early_deletion")).length, 1);
    await site.run(DAY);
    assert.match(await textOf(site, "early_deletion", "resolved"), /stays deleted/);
  });
}

Deno.test("a shorter period that deletes nothing raises no alert on nearly full storage", async () => {
  await using site = await siteWith(10);
  await site.reload(keeping("20d"));
  await site.run(MINUTE);
  assert.equal(site.broker.deletions.leftMs("channel:log"), undefined);
  assert.deepEqual(await site.problems("early_deletion"), []);
});

Deno.test("the problem asks for a restart if a reload cannot take the change back", async () => {
  await using site = await siteWith(1);
  await site.publish(["set/a", "1", { retain: true }]);
  await site.reload({ channels: `${keeping("30d").channels}\nset: {type: append}` });
  await site.reload(keeping("30d"));
  assert.match(`${await site.problems("delayed_deletion")}`, /take the change back and restart/);
  await site.restart();
  assert.deepEqual(site.waiting, []);
});

for (const hasRun of [false, true]) {
  Deno.test(`an import into a new table is told to raise its retention (has run: ${hasRun})`, async () => {
    await using site = await withOldImports(["climate"], hasRun);
    const advice =
      /^warning: Retention will delete the rows of table climate .* raise retention_period$/;
    assert.match(`${await site.problems("delayed_deletion")}`, advice);
    await site.restart();
    assert.match(`${await site.problems("delayed_deletion")}`, advice);
    const route =
      "{filter: climate/+, table: climate, columns: {temp: REAL}, retention_period: 99d}";
    await site.reload({ ingest: `routes: [${route}]` });
    assert.deepEqual(await site.problems("delayed_deletion"), []);
  });
}

for (const delayDeletions of [undefined, false]) {
  Deno.test(`a first limit on data that the broker has stored is a change (delay_deletions: ${delayDeletions})`, async () => {
    await using site = new RetentionSite();
    site.configure({ ...site.keeping("none"), delayDeletions });
    await site.start();
    await site.fill();
    await site.run(10 * DAY);
    await site.publish(["row/a", { v: 2 }]);
    await site.restartWith({ ...site.keeping("1d"), delayDeletions: undefined });
    const { problems } = await site.answer("overview/status");
    const lines = problems.filter(({ kind }) => kind === "delayed_deletion");
    assert.equal(lines.length, site.subjects.length);
    for (const { text, is_first_limit } of lines) {
      assert.match(text, /^A changed configuration will delete .* take the change back$/);
      assert.equal(is_first_limit, undefined);
    }
  });
}
