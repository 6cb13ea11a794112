/**
 * A centre loses what it has acknowledged. A ledger of all publishes says what it must end with.
 * `progress_model_test.ts` tries the orders of faults; these tests show that the real parts do as its model.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { COMPARISON_TOPIC, deflatedJson, inflatedJson } from "../../src/broker/peers/comparison.ts";
import { runToEnd } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { backUp, EMPTY_DISK, healed, restore, sqliteDisk } from "./disks.ts";
import { ONLY_ROWS, refillRows } from "./refill_scenario.ts";
import { BridgeSite, numbered, type Plan, publish, rule, to } from "./sites.ts";

const RESEND = { resend_lost: true };
const LOSS = /has lost acknowledged records/;
const ROWS = "SELECT _topic || '=' || doc FROM t";
const RECORDS = "SELECT topic || '=' || CAST(payload AS TEXT) FROM records WHERE channel = 'log'";

function sql(file: string, query: string): string[] {
  using database = new DatabaseSync(file, { timeout: 10_000 });
  return database.prepare(query).all().map((row) => String(Object.values(row)[0]));
}

class Ledger {
  readonly lines: string[] = [];

  async send(
    gateway: BridgeSite,
    count: number,
    topics = ["log/a", "log/b", "log/c"],
  ): Promise<void> {
    const lines = numbered(
      count,
      (n) => `${topics[n % topics.length]}={"n":${this.lines.length + n}}`,
    );
    this.lines.push(...lines);
    await publish(gateway, ...lines);
  }

  async check(gateway: BridgeSite, file: string, query = ROWS): Promise<void> {
    await until(
      "all records",
      () => new Set(sql(file, query)).size >= this.lines.length,
      60_000,
      50,
    );
    await healed(gateway);
    assert.deepEqual(sql(file, query).sort(), this.lines.toSorted());
  }
}

async function liveBackup(file: string): Promise<string> {
  const copy = `${file}.${crypto.randomUUID()}`;
  assert.equal((await runToEnd(["--backup", file, copy])).code, 0);
  return copy;
}

/** Restores one file. No stored id matches afterwards, as if the duplicate window had passed. */
async function restoreWithoutIds(
  centre: BridgeSite,
  copy: string,
  files = [centre.broker.database],
) {
  await centre.broker.kill();
  for (const end of ["-wal", "-shm"]) rmSync(files[0] + end, { force: true });
  Deno.copyFileSync(copy, files[0]);
  for (const file of files) sql(file, "UPDATE records SET message_id = upper(message_id)");
  await centre.broker.startAgain();
}

async function lossesAt(gateway: BridgeSite): Promise<string> {
  const { problems } = JSON.parse(await gateway.get("/v1/operations/overview/status"));
  return (problems as { severity: string; text: string }[])
    .filter(({ text }) => text.includes("has lost"))
    .map(({ severity, text }) => `${severity} ${text}`).join("\n");
}

Deno.test("a restored or empty centre gets exactly what it lacks", () => refillRows(sqliteDisk()));

Deno.test("only the provider that was restored is filled", async () => {
  await using centre = await BridgeSite.start({
    ...ONLY_ROWS,
    otherProviders: ({ directory }) => `other: {type: sqlite, file_path: ${directory}/other.db}`,
    channels: "log: {type: append, storage: other}",
  });
  await using gateway = await BridgeSite.start({
    bridges: { up: to(centre, [rule("out", "log/#", RESEND)]) },
  });
  const [ledger, rows, records] = [
    new Ledger(),
    centre.broker.database,
    `${centre.broker.directory}/other.db`,
  ];
  for (const files of [[rows, records], [records, rows]]) {
    await ledger.send(gateway, 10);
    await healed(gateway);
    const copy = await liveBackup(files[0]);
    await ledger.send(gateway, 10);
    await healed(gateway);
    await restoreWithoutIds(centre, copy, files);
    await ledger.check(gateway, records, RECORDS);
    await ledger.check(gateway, rows);
  }
});

Deno.test("topics that were or are parked fill again", async () => {
  const refusing = (level: string): Plan => ({
    ...ONLY_ROWS,
    users: ["north"],
    listener: "allow_anonymous: true",
    acl: JSON.stringify({
      roles: {
        some: [..."abc".replace(level, "")].map((each) => ({
          topic: `log/${each}`,
          allow: ["write"],
        })),
      },
      users: {},
      anonymous: ["some"],
    }),
  });
  await using centre = await BridgeSite.start(refusing("a"));
  const up = to(centre, [rule("out", "log/#", RESEND)]);
  await using gateway = await BridgeSite.start({ actions: true, bridges: { up } });
  const [ledger, file] = [new Ledger(), centre.broker.database];
  const park = async () => {
    await ledger.send(gateway, 30);
    await gateway.bridge((report) => report.parked_records === 10 && report.lag_records === 10);
  };
  const allow = async (plan: Plan) => {
    await centre.reload(plan);
    await gateway.act("retry-parked", { bridge: "up" });
    await healed(gateway);
  };
  await park();
  const copy = await liveBackup(file);
  await allow(refusing("b"));
  await park();
  await restoreWithoutIds(centre, copy);
  await gateway.said(LOSS);
  await ledger.send(gateway, 6);
  await gateway.bridge((report) => report.parked_topics === 1 && report.in_flight === 0);
  await allow(refusing(""));
  await ledger.check(gateway, file);
});

async function followRemedy(gateway: BridgeSite): Promise<string> {
  const seek = JSON.parse(/^critical .*seek-bridge with (.*)/.exec(await lossesAt(gateway))![1]);
  assert.equal(await gateway.act("seek-bridge", seek), 200);
  return seek.to;
}

Deno.test("with resend_lost: false, a loss is a problem until the seek that it names", async () => {
  await using centre = await BridgeSite.start(ONLY_ROWS);
  await using gateway = await BridgeSite.start({
    actions: true,
    bridges: { up: to(centre, [rule("out", "log/#", { resend_lost: false })]) },
  });
  const [ledger, file] = [new Ledger(), centre.broker.database];
  await ledger.send(gateway, 10);
  await healed(gateway);
  const backup = await backUp(centre);
  await ledger.send(gateway, 10);
  await healed(gateway);
  await restore(centre, backup);
  await ledger.send(gateway, 5);
  await gateway.crash();
  await healed(gateway);
  await restoreWithoutIds(centre, await liveBackup(file));
  assert.equal(sql(file, ROWS).length, 15);
  assert.equal(await followRemedy(gateway), "11");
  await ledger.check(gateway, file);
  assert.equal(await lossesAt(gateway), "");
});

Deno.test("lost records that retention has deleted are reported", async () => {
  await using centre = await BridgeSite.start(ONLY_ROWS);
  const bridges = { up: to(centre, [rule("out", "log/#", RESEND)]) };
  await using gateway = await BridgeSite.start({ bridges });
  await new Ledger().send(gateway, 10);
  await healed(gateway);
  await gateway.broker.stop();
  const channels = "log: {type: append, retention_period: 1s}";
  await gateway.crash({ bridges, channels, delayDeletions: false });
  await until("retention", () => sql(gateway.broker.database, RECORDS).length === 0);
  await restore(centre, EMPTY_DISK);
  await gateway.said(/retention has deleted records that the peer.*records=10/);
  assert.match(await lossesAt(gateway), /^critical .*up to 10 records of log. They cannot/m);
});

Deno.test("D18.32 other rules, another card and another peer are no loss", async () => {
  await using centre = await BridgeSite.start({ ...ONLY_ROWS, actions: true });
  await using other = await BridgeSite.start(ONLY_ROWS);
  const plan = (peer: BridgeSite, filter = "log/#", more = {}) => ({
    actions: true,
    bridges: { up: to(peer, [filter, "orders/#"].map((each) => rule("out", each, RESEND)), more) },
  });
  await using gateway = await BridgeSite.start(plan(centre));
  const ledger = new Ledger();
  for (
    const change of [
      () => restore(gateway, EMPTY_DISK),
      () => gateway.reload(plan(centre, "#", { clean_session: true })),
      () => gateway.reload(plan(centre, "log/#", { client_id: "renamed" })),
      () => gateway.reload(plan(other)),
    ]
  ) {
    await ledger.send(gateway, 4);
    // The centre stores this record nowhere.
    await publish(gateway, "orders/a=1");
    await ledger.check(gateway, centre.broker.database);
    await change();
  }
  const unsent = new Ledger();
  await unsent.send(gateway, 1);
  await unsent.check(gateway, other.broker.database);
  assert.deepEqual(gateway.broker.lines.filter((line) => LOSS.test(line)), []);
});

Deno.test("D18.33 a note costs the centre no commit, and no other client sees it", async () => {
  await using centre = await BridgeSite.start(ONLY_ROWS);
  await using gateway = await BridgeSite.start({
    bridges: { up: to(centre, [rule("out", "log/#")]) },
  });
  const commits = async () =>
    (await centre.get("/metrics")).matchAll(/^saguin_storage_commits_total\S* (\d+)/gm)
      .reduce((sum, [, count]) => sum + Number(count), 0);
  await healed(gateway);
  const before = await commits();
  for (let n = 0; n < 20; n++) {
    await publish(gateway, `log/a=${n}`);
    await healed(gateway);
  }
  // The list of gateways may be written meanwhile.
  assert.ok(await commits() - before <= 22);

  const [key] = sql(
    centre.broker.database,
    "SELECT topic FROM latest_values WHERE channel = '$bridge/progress'",
  );
  using client = await WireClient.connected(centre.port, { clientId: "other" });
  const ask = (claim: unknown) => {
    const payload = deflatedJson({ ask: "progress", claims: [claim], id: 1, partBytes: 999 });
    return client.publish({ topic: COMPARISON_TOPIC, payload, qos: 1, packetId: 1 });
  };
  const claim = { id: key.split("/")[1], settled: [], top: 0, versions: [], base: 0 };
  for (
    const bad of [null, { ...claim, id: "#" }, { ...claim, settled: [1] }, { ...claim, top: -1 }]
  ) {
    await ask(bad);
    assert.equal((await client.expect("puback")).reasonCode, 0x83);
  }
  await ask(claim);
  const answer = inflatedJson((await client.expect("publish")).payload.subarray(2), 999);
  assert.match(JSON.stringify(answer), /"versions":\[\["store",0\]\]/);
});
