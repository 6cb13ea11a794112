/** Brokers and commands on a database in which a note is garbled. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { ALERT_NOTES } from "../../src/storage/notes/rows.ts";
import { UserSite } from "../auth/users/site.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { BridgeSite, Ear, lineOf, numbered, publish, rule, to } from "../bridge/sites.ts";
import { command } from "../cli/checked.ts";
import { type BrokerProcess, runToEnd } from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";

const GARBLED = /a stored note is garbled; the broker goes on without it/;
const REFUSED = 0x97;

/** Changes the text of the notes whose store and topic, joined by a space, match `pattern`. */
function garble(
  { database: path }: BrokerProcess,
  pattern: string,
  change = "'#' || substr(t, 2)",
) {
  using database = openDatabase(path);
  const { changes } = database.prepare(
    `UPDATE latest_values SET payload = (SELECT CAST(${change} AS BLOB) FROM (SELECT '' || payload AS t))
    WHERE channel || ' ' || topic GLOB ?`,
  ).run(pattern);
  assert.ok(changes > 0, `no note matches ${pattern}`);
}

async function salvageInPlace({ database }: BrokerProcess): Promise<string> {
  const { stdout, stderr } = await command(["--salvage", database, `${database}.new`]);
  for (const side of ["-wal", "-shm"]) rmSync(database + side, { force: true });
  Deno.renameSync(`${database}.new`, database);
  return stdout + stderr;
}

Deno.test("S350 S352 S355 a gateway starts and forwards although all its notes are garbled", async () => {
  await using centre = await BridgeSite.start();
  const rules = [rule("out", "log/#"), rule("out", "state/#"), rule("in", "orders/#")];
  await using gateway = await BridgeSite.start({ bridges: { up: to(centre, rules) } });
  const { broker, broker: { database } } = gateway;
  using ear = await Ear.at(centre);
  await gateway.bridge();
  await publish(gateway, "log/a=1", "state/a=1");
  await ear.upTo(["log/a=1", "state/a=1"]);
  await broker.stop();
  garble(broker, "$saguin/bridges *");

  const check = await command(["--check-storage", database]);
  assert.equal(check.code, 1);
  assert.match(check.stdout, /has a garbled note in \$saguin\/bridges/);
  const backup = await runToEnd(["--backup", database, `${database}.copy`]);
  assert.equal(backup.code, 0, backup.stderr);

  await broker.startAgain();
  await gateway.said(GARBLED);
  await publish(gateway, "log/a=2", "state/a=2");
  await ear.upTo(["log/a=2", "state/a=2"]);
  const status = await gateway.get("/v1/operations/overview/status");
  assert.match(status, /up has lost its note of what the peer/);
  assert.match(status, /garbled some of the broker's own state: [^"]*the bridge sends all values/);
  assert.doesNotMatch(status, /cannot tell whether its peer/, "the bridge has said so itself");
  await broker.stop();
  const after = await command(["--check-storage", database]);
  assert.equal(after.code, 0, after.stdout);
});

Deno.test("S350 a lost change of an alert is a critical problem, and an alert", async () => {
  await using site = await BridgeSite.start({ more: "alerts: {broker: true}" });
  await site.broker.stop();
  {
    using database = openDatabase(site.broker.database);
    database.exec(`
      INSERT INTO latest_values (channel, topic, offset, message_id, timestamp, payload, retain, qos)
        SELECT name, 'change/1', next, '', 1, CAST('#' AS BLOB), 1, 1
        FROM channels WHERE name = '${ALERT_NOTES}';
      UPDATE channels SET next = next + 1 WHERE name = '${ALERT_NOTES}'`);
  }
  await site.crash();
  using ear = await Ear.at(site, "$SYS/alerts/broker/storage/+", 1);
  assert.match(lineOf(await ear.next()), /firing.*one change of an alert is lost/);
});

const UNSENT = {
  "are no JSON": (broker: BrokerProcess) => garble(broker, "$saguin/bridges *"),
  "have a changed digit": (broker: BrokerProcess) => {
    garble(broker, "$saguin/bridges held/*", "json_set(t, '$.offset', 91)");
    garble(broker, "$saguin/bridges bridge*/state", "91");
  },
  "name another topic": (broker: BrokerProcess) =>
    garble(broker, "$saguin/bridges held/*", "replace(t, 'log/no', 'log/nn')"),
  "are removed by a salvage": async (broker: BrokerProcess) => {
    garble(broker, "$saguin/bridges *");
    assert.match(await salvageInPlace(broker), /is lost: the bridge sends all values/);
    assert.equal((await command(["--check-storage", broker.database])).code, 0);
  },
};

for (const [how, damage] of Object.entries(UNSENT)) {
  Deno.test(`S352 S355 a bridge sends what was unsent if its notes ${how}`, async () => {
    using peer = new ScriptedPeer();
    peer.onPublish = ({ topic }) => topic.endsWith("/no") ? REFUSED : 0;
    const rules = [rule("out", "log/#"), rule("out", "state/#")];
    await using gateway = await BridgeSite.start({ bridges: { up: to(peer, rules) } });
    const unsent = [...numbered(5, (n) => `log/no=${n}`), "state/no=0"];
    await gateway.bridge();
    await publish(gateway, ...unsent, "log/yes=0");
    await gateway.bridge(({ sent, parked_records }) => sent > 0 && parked_records === 6);
    await gateway.broker.stop();
    await damage(gateway.broker);

    peer.onPublish = () => 0;
    peer.packets.length = 0;
    await gateway.broker.startAgain();
    await peer.upTo(unsent);
    const records = peer.all("publish").map(lineOf).filter((line) => line.startsWith("log/"));
    assert.deepEqual(records, unsent.slice(0, 5));
  });
}

Deno.test("S351 S355 a user whose restriction is garbled stops the start, the check and the backup", async () => {
  await using site = await UserSite.open();
  const { broker, broker: { database } } = site;
  await site.add("pump", "sensor");
  await broker.stop();
  garble(broker, "$saguin/users *", `replace(t, '"hash"', '"hasj"')`);

  await assert.rejects(broker.startAgain(), /holds a damaged user in \$saguin\/users/);
  const check = await command(["--check-storage", database]);
  assert.equal(check.code, 1);
  assert.match(check.stdout, /has a garbled note in \$saguin\/users/);
  assert.equal((await runToEnd(["--backup", database, `${database}.copy`])).code, 1);
  const { stdout, stderr } = await command(["--salvage", database, `${database}.new`]);
  assert.match(stdout + stderr, /run-time users/);
});
