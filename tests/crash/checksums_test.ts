/** A bit flips inside a stored message, where SQLite does not notice it. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { declareAll, persistent } from "../amqp/support/shortcuts.ts";
import {
  BridgeSite,
  Ear,
  lineOf,
  numbered,
  type Plan,
  publish,
  rule,
  to,
} from "../bridge/sites.ts";
import { runToEnd } from "../support/broker_process.ts";
import { held, left, subscribed, taken } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const CHANNELS = "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}";
const RESUMED = { cleanStart: false, properties: { sessionExpiry: 3_600 } };
const FAILED = /a stored message fails its checksum and is left out/;

/** Stops the site, and flips a bit in the last letter of each `GARBLE` in its file. */
async function garble({ broker }: BridgeSite): Promise<void> {
  await broker.stop();
  const bytes = Buffer.from(Deno.readFileSync(broker.database));
  assert.ok(bytes.includes("GARBLE"));
  for (let at; (at = bytes.indexOf("GARBLE")) >= 0;) bytes[at + 5] ^= 1;
  Deno.writeFileSync(broker.database, bytes);
}

/** Waits until so many messages are counted, and returns the text of the problem. */
async function told(site: BridgeSite, count: number): Promise<string> {
  const counted = new RegExp(`^saguin_storage_failed_checksums_total\\S* ${count}$`, "m");
  await until(`${counted}`, async () => counted.test(await site.get("/metrics")));
  assert.equal(await site.said(FAILED), count);
  const problem = await until("the problem", async () => {
    const { problems } = JSON.parse(await site.get("/v1/operations/overview/status"));
    return problems.find(({ text }: { text: string }) => text.includes("checksum"));
  });
  assert.equal(problem.severity, "critical");
  return problem.text;
}

function plan(more: Plan = {}): Plan {
  return { channels: CHANNELS, ...more };
}

function withAmqp(port: number): Plan {
  return plan({ broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}` });
}

async function fillQueues(port: number): Promise<void> {
  using client = await AmqpClient.connected(port);
  await client.call(amqp.confirmSelect(1), "select-ok");
  await declareAll(client, { one: {}, two: {} });
  for (const queue of ["one", "two"]) {
    await client.call(amqp.queueBind(1, queue, "amq.fanout"), "bind-ok");
  }
  const toBoth = (body: string) =>
    amqp.publish(1, "amq.fanout", "", body, { properties: amqp.PERSISTENT });
  const messages = [
    persistent("one", "first"),
    persistent("one", "GARBLE"),
    persistent("one", "properties", { contentType: "GARBLE" }),
    toBoth("GARBLE".padEnd(5_000)),
    toBoth("shared".padEnd(5_000)),
    toBoth("last"),
  ];
  for (const message of messages) await client.call(message, "ack");
}

Deno.test("S343 every reader goes past a record with a garbled topic, payload or property", async () => {
  await using centre = await BridgeSite.start();
  await using site = await BridgeSite.start();
  await publish(
    site,
    "log/a=first",
    "log/a=GARBLE",
    "log/GARBLE=topic",
    { topic: "log/a", payload: "type", properties: { contentType: "GARBLE" } },
    { topic: "log/a", payload: "user", properties: { userProperties: [["unit", "GARBLE"]] } },
    `log/a=${"GARBLE".padEnd(1_000)}`,
    `log/a=${"GARBLE".padEnd(100_000)}`,
    `log/GARBLE=${"large".padEnd(100_000)}`,
    "log/a=last",
  );
  await garble(site);
  await site.crash({ bridges: { up: to(centre, [rule("out", "log/#")]) } });
  const sound = ["log/a=first", "log/a=last"];
  for (const [place, filter] of [[site, "#"], [site, "$share/g/log/+"], [centre, "#"]] as const) {
    using ear = await Ear.at(place, filter, 1);
    assert.deepEqual(await ear.upTo(sound), sound);
  }
  assert.match(await told(site, 7), /offset \d of channel log.* and 4 more/);
  const { readers } = JSON.parse(await site.get("/v1/operations/position-lost"));
  assert.deepEqual(
    readers.map((row: Record<string, unknown>) => [row.kind, row.records_missed, row.cause]).sort(),
    ["bridge", "consumer", "group"].map((kind) => [kind, 7, "damage"]),
  );
});

Deno.test("S343 a reader with a filter does not pass its garbled topic in silence", async () => {
  await using site = await BridgeSite.start();
  await publish(site, "log/GARBLE=1", ...numbered(50, (n) => `log/other=${n}`));
  await garble(site);
  await site.crash();
  await publish(site, "log/GARBLE=2");
  using ear = await Ear.at(site, "log/GARBLE", 1);
  assert.deepEqual(await ear.upTo(["log/GARBLE=2"]), ["log/GARBLE=2"]);
  assert.match(await told(site, 1), /offset 1 of channel log/);
});

Deno.test("S343 a garbled value or retained message is left out until it is replaced", async () => {
  await using site = await BridgeSite.start();
  const retained = (topic: string, payload: string) => ({ topic, payload, retain: true });
  await publish(site, "state/a=GARBLE", `state/b=${"GARBLE".padEnd(100_000)}`, "state/c=sound");
  await publish(site, retained("plain/a", "GARBLE"), retained("plain/c", "sound"));
  await garble(site);
  await site.crash();
  for (const prefix of ["state", "plain"]) {
    using ear = await Ear.at(site, `${prefix}/#`, 1);
    await ear.upTo([`${prefix}/c=sound`]);
    await publish(site, retained(`${prefix}/a`, "new"));
    assert.deepEqual(await ear.upTo([`${prefix}/a=new`]), [`${prefix}/c=sound`, `${prefix}/a=new`]);
    using later = await Ear.at(site, `${prefix}/a`, 1);
    assert.equal(lineOf(await later.next()), `${prefix}/a=new`);
  }
  assert.match(await told(site, 3), /topic state\/a of channel state/);
});

Deno.test("S343 a session, a worker and a QoS 2 release go past a garbled message", async () => {
  await using site = await BridgeSite.start(plan());
  const away = await WireClient.connected(site.port, { clientId: "away", ...RESUMED });
  await subscribed(away, "plain/#");
  await left(away);
  const holder = await WireClient.connected(site.port, { clientId: "holder", ...RESUMED });
  await held(holder, "log/a", "GARBLE", 7);
  await left(holder);
  for (const topic of ["plain/a", "jobs/a"]) {
    await publish(
      site,
      `${topic}=GARBLE`,
      `${topic}=${"GARBLE".padEnd(100_000)}`,
      `${topic}=sound`,
    );
  }
  await garble(site);
  await site.crash();

  using back = await WireClient.connected(site.port, { clientId: "away", ...RESUMED });
  await taken(back, "plain/a", "sound");
  using worker = await WireClient.connected(site.port, { clientId: "worker" });
  await subscribed(worker, "$saguin/queue/jobs");
  await taken(worker, "jobs/a", "sound");
  using releaser = await WireClient.connected(site.port, { clientId: "holder", ...RESUMED });
  await releaser.pubrel(7);
  assert.equal((await releaser.next()).type, "pubcomp");
  await publish(site, "log/a=sound");
  using ear = await Ear.at(site, "log/#", 1);
  assert.equal(lineOf(await ear.next()), "log/a=sound");
  assert.match(await told(site, 5), /a QoS 2 publish of client holder/);
});

Deno.test("S343 an AMQP queue goes past garbled messages and a garbled shared body", async () => {
  const port = freePort();
  await using site = await BridgeSite.start(withAmqp(port));
  await fillQueues(port);
  await garble(site);
  await site.crash();
  using client = await AmqpClient.connected(port);
  const shared = "shared".padEnd(5_000);
  assert.deepEqual(await client.drain("one"), ["first", shared, "last"]);
  await client.call(amqp.consume(1, "two"), "consume-ok");
  for (const body of [shared, "last"]) {
    assert.equal(new TextDecoder().decode((await client.expect("deliver")).body), body);
  }
  assert.match(await told(site, 4), /of AMQP queue two/);
});

Deno.test("S343 an erasure also removes messages that fail their checksum", async () => {
  await using site = await BridgeSite.start({ actions: true });
  for (const [topic, length] of [["log/a", 0], ["state/a", 0], ["state/b", 100_000]] as const) {
    await publish(site, `${topic}=${"GARBLE".padEnd(length)}`);
  }
  await garble(site);
  await site.crash();
  for (const filter of ["log/#", "state/#"]) await site.erase(filter);
  await site.broker.stop();
  using database = openDatabase(site.broker.database);
  for (const table of ["records", "latest_values"]) {
    const garbled = `SELECT topic FROM ${table} WHERE instr(payload, CAST('GARBLD' AS BLOB))`;
    assert.deepEqual(database.prepare(garbled).all(), []);
  }
});

Deno.test("S346 a garbled position skips no record, and one whose copy is outdated stays", async () => {
  await using site = await BridgeSite.start();
  const changes = {
    garbled: "offset = offset + 2",
    ranges: "beyond = '1 1'",
    advanced: "offset = offset + 2, last_seen = last_seen + 1",
  };
  for (const clientId of Object.keys(changes)) {
    const client = await WireClient.connected(site.port, { clientId, ...RESUMED });
    await subscribed(client, "log/#");
    await left(client);
  }
  const all = numbered(4, (n) => `log/a=${n}`);
  await publish(site, ...all);
  await site.broker.stop();
  {
    using database = openDatabase(site.broker.database);
    const update = (change: string) =>
      database.prepare(`UPDATE positions SET ${change} WHERE channel = 'log' AND reader = ?`);
    for (const [id, change] of Object.entries(changes)) {
      assert.equal(update(change).run(`mqtt:${id}`).changes, 1);
    }
  }
  await site.crash();
  await site.said(/garbled positions were restored.*restored=2/);
  const { problems } = JSON.parse(await site.get("/v1/operations/overview/status"));
  const problem = problems.find(({ kind }: { kind: string }) => kind === "garbled_state");
  assert.equal(problem?.severity, "warning");
  assert.match(problem.text, /a reader is back at its last sound position/);
  for (const clientId of Object.keys(changes)) {
    using client = await WireClient.connected(site.port, { clientId, ...RESUMED });
    for (const line of all.slice(clientId === "advanced" ? 2 : 0)) {
      assert.equal(lineOf(await taken(client)), line);
    }
  }
});

Deno.test("S344 a check finds garbled messages, a migration refuses, and a salvage lists them", async () => {
  const port = freePort();
  await using site = await BridgeSite.start(withAmqp(port));
  await fillQueues(port);
  await publish(site, "log/a=1", "log/a=GARBLE", "log/a=3", "state/a=GARBLE", "jobs/a=GARBLE");
  await garble(site);
  const { database, directory } = site.broker;

  const checked = await runToEnd(["--check-storage", database]);
  assert.equal(checked.code, 1);
  const places = ["offset 2 of channel log", "topic state/a", "1 of channel jobs", "queue one"];
  for (const place of places) assert.match(checked.stdout, new RegExp(`checksum: .*${place}`));

  const migrated = await runToEnd(["--sqlite-to-snapshots", database, `${directory}/snapshots`]);
  assert.equal(migrated.code, 1);
  assert.match(migrated.stderr, /fails its checksum.*--salvage/);

  const copy = `${directory}/backup.db`;
  for (const args of [["--backup", database, copy], ["--restore", copy, `${copy}.restored`]]) {
    const { code, stdout, stderr } = await runToEnd(args);
    assert.equal(code, 0);
    assert.match(stdout, / and checked, .*, 7 failed checksums\n/);
    assert.match(stderr, /has 7 failed checksums.*--check-storage/);
  }
  assert.match((await runToEnd(["--check-storage", copy])).stdout, /fails its checksum/);

  const salvaged = `${directory}/salvaged.db`;
  const { stdout, stderr } = await runToEnd(["--salvage", database, salvaged]);
  for (
    const loss of [/log: lost 1 record, offsets 2/, /state: lost 1/, /jobs: lost 1/, /lost 4 rows/]
  ) {
    assert.match(stdout + stderr, loss);
  }
  assert.equal((await runToEnd(["--check-storage", salvaged])).code, 0);
});
