/** Gateways and centres lose pages of their databases, and the bridges go on without a double. */
import assert from "node:assert/strict";
import { runToEnd } from "../support/broker_process.ts";
import { zeroPage } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { backUp, healed, restore } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { forgetIds, payloadsAt, send, sql } from "./resuming.ts";
import { BridgeSite, type Plan, publish, rule, to } from "./sites.ts";

const RESEND = { resend_lost: true };

async function problemsAt(site: BridgeSite): Promise<string> {
  const { problems } = JSON.parse(await site.get("/v1/operations/overview/status"));
  return problems.map(({ severity, text }) => `${severity} ${text}`).join("\n");
}

Deno.test("D18.53 a restored gateway without a position sends the new records at old offsets", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  await using gateway = await BridgeSite.start({
    bridges: { up: to(link, [rule("out", "log/#")]) },
  });
  const ledger: string[] = [];
  const position = () => sql(gateway, "SELECT offset FROM positions WHERE channel = 'log'")[0][0];
  while (ledger.length < 10) {
    await send(gateway, ledger, "kept", 1);
    await until("the position", () => position() > ledger.length);
  }
  // The note is written with the position, so it says what has been sent.
  const noted =
    "SELECT CAST(payload AS TEXT) ->> 'top' FROM latest_values WHERE topic LIKE '%/log/sent'";
  assert.deepEqual(sql(gateway, noted), [[11]]);
  const backup = await backUp(gateway);
  await send(gateway, ledger, "before", 10);
  await healed(gateway);
  link.open = false;
  await restore(gateway, backup);
  await send(gateway, ledger, "after", 15);
  await gateway.broker.kill();
  sql(gateway, "DELETE FROM positions");
  await gateway.broker.startAgain();
  // The position that this start has stored must not hide the loss.
  await gateway.crash();
  await forgetIds(centre);
  link.open = true;
  await healed(gateway);
  assert.deepEqual(payloadsAt(centre), ledger.sort());
});

Deno.test("D18.53 a rule whose position an operator has deleted is new, and sends everything", async () => {
  await using centre = await BridgeSite.start();
  const plan = (filter: string): Plan => ({
    actions: true,
    bridges: { up: to(centre, [rule("out", filter)]) },
  });
  await using gateway = await BridgeSite.start(plan("log/#"));
  await send(gateway, [], "first", 3);
  await healed(gateway);
  await gateway.reload(plan("orders/#"));
  const reader = "bridge:up log/# log/$#";
  assert.equal(await gateway.act("forget-reader", { channel: "log", reader }), 200);
  await gateway.reload(plan("log/#"));
  await gateway.bridge(({ sent }) => sent === 6);
});

Deno.test("D18.55 a salvaged centre is a problem at both ends, unless it has lost only notes", async () => {
  await using centre = await BridgeSite.start();
  await using gateway = await BridgeSite.start({
    bridges: { up: to(centre, [rule("out", "log/#", RESEND)]) },
  });
  const ledger: string[] = [];
  const damage = async (table: string) => {
    await send(gateway, ledger, table, 1);
    const { reconnects } = await healed(gateway);
    await centre.broker.stop();
    const [file, damaged] = [centre.broker.database, `${centre.broker.database}.${table}`];
    zeroPage(file, table);
    Deno.renameSync(file, damaged);
    const { stdout: report } = await runToEnd(["--salvage", damaged, file]);
    sql(centre, "UPDATE records SET message_id = upper(message_id)");
    await centre.broker.startAgain();
    await gateway.bridge((now) => now.reconnects > reconnects && now.state === "connected");
    await send(gateway, ledger, table, 1);
    await healed(gateway);
    return report;
  };
  await send(gateway, ledger, "first", 200);
  assert.doesNotMatch(await damage("latest_values"), /do not send the lost records again/);
  assert.deepEqual(payloadsAt(centre), ledger.toSorted());
  assert.equal(await problemsAt(gateway), "");

  const backup = await backUp(centre);
  assert.match(await damage("records"), /do not send the lost records again: restore a backup/);
  assert.match(
    await problemsAt(gateway),
    /^critical .*lost records in a salvage.*Restore the peer/,
  );
  assert.equal((await healed(gateway)).sent, ledger.length);

  await restore(centre, backup);
  await until("the refill", () => payloadsAt(centre).length === ledger.length);
  await healed(gateway);
  assert.deepEqual(payloadsAt(centre), ledger.toSorted());
  assert.equal(await problemsAt(gateway), "");
});

Deno.test("D18.55 a centre that was restored during a move waits for the seek that a problem names", async () => {
  await using centre = await BridgeSite.start();
  await using other = await BridgeSite.start();
  using one = new BadLink(centre);
  using two = new BadLink(other);
  const peer = [one, two].map(({ port }) => `tcp://127.0.0.1:${port}`);
  const up = to(one, [rule("out", "log/#", RESEND)], { peer });
  await using gateway = await BridgeSite.start({ actions: true, bridges: { up } });
  const moveTo = async (link: BadLink, line: string) => {
    for (const each of [one, two]) each.open = each === link;
    for (const each of [one, two]) each.cut();
    await gateway.bridge((now) => now.state === "connected" && now.peer.endsWith(`${link.port}`));
    await publish(gateway, line);
    await healed(gateway);
  };
  two.open = false;
  await moveTo(one, "log/a=1");
  const backup = await backUp(centre);
  await moveTo(one, "log/a=2");
  await moveTo(two, "log/a=3");
  await restore(centre, backup);
  await moveTo(one, "log/a=4");
  assert.deepEqual(payloadsAt(centre), ["1", "4"]);
  const [, seek] = /^critical .*at another peer.*seek-bridge with (.*)/.exec(
    await problemsAt(gateway),
  );
  assert.equal(await gateway.act("seek-bridge", JSON.parse(seek)), 200);
  await healed(gateway);
  assert.deepEqual(payloadsAt(centre), ["1", "2", "3", "4"]);
});

Deno.test("D18.33 a note does not name a record that its database has refused", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  link.open = false;
  await using gateway = await BridgeSite.start({
    bridges: { up: to(link, [rule("out", "log/#")]) },
  });
  sql(
    centre,
    "CREATE TRIGGER refuses BEFORE INSERT ON records WHEN new.topic = 'log/bad' " +
      "BEGIN SELECT RAISE(ABORT, 'refused'); END",
  );
  await publish(gateway, "log/a=1", "log/bad=2", "log/b=3");
  link.open = true;
  const owedFrom =
    "SELECT value ->> 0 FROM latest_values, json_each(CAST(payload AS TEXT), '$.owed') " +
    "WHERE channel = '$bridge/progress'";
  await until("the note", () => sql(centre, owedFrom).length > 0);
  assert.deepEqual(sql(centre, owedFrom), [[2]]);
  assert.deepEqual(payloadsAt(centre), ["1", "3"]);
});

Deno.test("D18.32 a rule that comes back does not count what another rule has sent meanwhile", async () => {
  await using centre = await BridgeSite.start();
  const plan = (filter: string): Plan => ({
    bridges: { up: to(centre, [rule("out", filter, RESEND)]) },
  });
  await using gateway = await BridgeSite.start(plan("log/a/#"));
  const lines: string[] = [];
  // Kills leave the notes as they are while the rule runs.
  for (const next of ["log/#", "log/a/#", "log/a/#"]) {
    for (let n = 0; n < 3; n++) {
      lines.push(`log/a/1=${lines.length}`);
      await publish(gateway, lines.at(-1));
      await healed(gateway);
    }
    const positions = "SELECT max(offset) FROM positions WHERE channel = 'log'";
    await until("the position", () => sql(gateway, positions)[0][0] > lines.length);
    await gateway.crash(plan(next));
    await healed(gateway);
    assert.deepEqual(gateway.broker.lines.filter((line) => /has lost/.test(line)), []);
  }
  assert.equal(payloadsAt(centre).length, lines.length);
});

Deno.test("D18.53 a backlog that a lost position has skipped is a problem until its seek", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  link.open = false;
  await using gateway = await BridgeSite.start({
    actions: true,
    channels: "log: {type: append, start: tail}",
    bridges: { up: to(link, [rule("out", "log/#")]) },
  });
  await publish(gateway, "log/a=1", "log/a=2");
  await gateway.broker.kill();
  sql(gateway, "DELETE FROM positions");
  await gateway.broker.startAgain();
  await gateway.crash();
  link.open = true;
  await healed(gateway);
  const problem = /^critical .*gone on at offset 3.*seek-bridge with (.*)/;
  const [, seek] = problem.exec(await problemsAt(gateway));
  assert.equal(await gateway.act("seek-bridge", JSON.parse(seek)), 200);
  await healed(gateway);
  assert.deepEqual(payloadsAt(centre), ["1", "2"]);
  assert.equal(await problemsAt(gateway), "");
});

Deno.test("D18.53 a backlog that a rule has inherited is sent although the position is then lost", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  const plan = (...filters: string[]): Plan => ({
    bridges: { up: to(link, filters.map((filter) => rule("out", filter))) },
  });
  await using gateway = await BridgeSite.start(plan("log/a/#", "log/#"));
  await publish(gateway, "log/a/1=1", "log/b=2");
  await healed(gateway);
  link.open = false;
  link.cut();
  await publish(gateway, "log/a/1=3");
  const positions = "SELECT max(offset) FROM positions WHERE channel = 'log'";
  await until("the second rule to pass the record", () => sql(gateway, positions)[0][0] === 4);
  await gateway.crash(plan("log/#"));
  await gateway.broker.kill();
  sql(gateway, "DELETE FROM positions");
  await gateway.broker.startAgain();
  link.open = true;
  await until("the record", () => payloadsAt(centre).includes("3"));
  assert.deepEqual(payloadsAt(centre), ["1", "2", "3"]);
});
