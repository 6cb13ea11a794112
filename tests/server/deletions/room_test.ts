/** Data whose period nobody wrote is kept until its room is needed. */
import assert from "node:assert/strict";
import { APPLIED_LIMITS } from "../../../src/storage/notes/broker_kinds.ts";
import { NoteStore } from "../../../src/storage/notes/store.ts";
import { BUCKET } from "../../../src/storage/tables/figures.ts";
import { subscribed } from "../../support/clients.ts";
import { acknowledge } from "../../support/numbered.ts";
import { freePort } from "../../support/ports.ts";
import { DAY, HOUR, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import {
  assertTableYieldsAboveItsLimit,
  assertYieldsBeforeRefusal,
  KIB,
  reading,
  RoomSite,
  TABLE,
} from "./room_site.ts";

const SMALL = { providerKeys: "max_bytes: 4MiB" };
const QUEUE = "jobs: {type: queue, visibility_timeout: 1s, job_expires_after: 2s}";

const bridge = (keep = "") =>
  `bridges: {up: {peer: "tcp://127.0.0.1:${freePort()}", client_id: up, ${keep}` +
  `topics: [{filter: up/#, topic: up/$#, direction: out}]}}\n`;

function buffered({ broker, provider }: RoomSite): number {
  const store = provider.append(broker.configuration.bridges[0].rules[0].keep.store);
  return store.next() - store.floor();
}

/** The page folds so many problems of one kind. */
const problemsOf = (site: RoomSite) => [...site.provider.roomKeeper.yielded.problems()];

const subjects = (site: RoomSite) =>
  problemsOf(site).map(({ subject }) => subject.replace(/^buffer:.*/, "buffer")).sort();

/** Fills storage with records that are young, so that only older data can make room. */
async function fillTo(site: RoomSite, share: number) {
  for (let sent = 0; site.used < share * 4096 * KIB; sent++) {
    assert.ok(sent < 200, "storage does not fill");
    await site.burst("kept", 10);
  }
  await site.run(10 * SECOND);
}

const KEPT = "kept: {type: append, retention_period: none}";

Deno.test("every kind of data without a period outlasts a year while there is room, and yields when there is none", async () => {
  const channels = `log: {type: append}\nstate: {type: latest}\n${QUEUE}\n${KEPT}`;
  await using site = await RoomSite.start({ ...SMALL, channels, more: bridge() });
  await site.publish(
    ...["log", "state", "jobs", "row", "up"].map((each) => [`${each}/a`, { v: 1 }]),
  );
  await site.publish(["set", "1", { retain: true }], ["kept/old", "1"]);
  await site.burst("state", 3, 30 * KIB);
  await until("a dead letter", () => site.run(SECOND).then(() => site.count("jobs__dlq") === 1));
  const held = async () => [
    ...["log", "jobs__dlq", "state"].map((name) => site.count(name)),
    (await site.rows()).length,
    buffered(site),
  ];
  await site.run(365 * DAY);
  await site.restart();
  await site.run(DAY);
  assert.deepEqual([await held(), await site.told()], [[1, 1, 4, 1, 1], []]);

  await fillTo(site, 0.76);
  assert.deepEqual(await held(), [0, 0, 4, 0, 0], "values go last");
  await fillTo(site, 0.86);
  assert.deepEqual(await held(), [0, 0, 0, 0, 0]);
  assert.deepEqual(subjects(site), [
    "buffer",
    "channel:jobs__dlq",
    "channel:log",
    "channel:state",
    "table:t",
  ]);
  const told = problemsOf(site).map(({ text }) => text).join();
  assert.match(told, /dead letters of queue jobs\. No dlq_retention_period is written/);
  assert.match(told, /unsent messages of bridge up\. No keep is written/);
  assert.equal(site.broker.routes.channel("kept").store.floor(), 1);
  assert.equal((await site.rows("days", BUCKET)).length, 1);
  assert.ok(await site.broker.retained.get("set"));
});

Deno.test("a bridge says that it has lost old records because their room was needed", async () => {
  const channels = `log: {type: append, filter: up/log/#}\n${KEPT}`;
  await using site = await RoomSite.start({ ...SMALL, channels, more: bridge() });
  await site.publish(["up/log/a", "1"]);
  // What the bridge has read ahead from its buffer can still be sent.
  for (let n = 0; n < 12; n++) await site.burst("up/plain", 50, 1);
  await site.run(8 * DAY);
  await fillTo(site, 0.76);
  assert.match(
    `${await site.problems("bridge_loss")}`,
    /So far: \d+ records to the deletion of old data whose room was needed$/,
  );
});

for (const provider of ["sqlite", "memory"]) {
  Deno.test(`a small value stays until a publish may depend on its room, on ${provider}`, async () => {
    const channels = `state: {type: latest}\n${KEPT}`;
    await using site = await RoomSite.start({ ...SMALL, provider, channels });
    await site.publish(["state/door", "locked"]);
    await site.run(8 * DAY);
    await fillTo(site, 0.9);
    assert.deepEqual([site.count("state"), await site.told()], [1, []]);
    await assert.rejects(site.burst("kept", 150));
    await site.run(10 * SECOND);
    assert.equal(site.count("state"), 0);
  });
}

Deno.test("a wait that full storage ends raises early_deletion only for the data that goes", async () => {
  await using site = await RoomSite.start(SMALL);
  await site.publish(["state/door", "locked"]);
  await site.burst("log", 700);
  await site.restart(9 * DAY);
  for (let round = 0; round < 40; round++) await site.burst("log", 10);
  await site.run(0);
  assert.equal(site.broker.deletions.leftMs("channel:state"), undefined);
  assert.equal(site.count("state"), 1);
  const early = await site.problems("early_deletion");
  assert.equal(early.length, 1, `${early}`);
  assert.match(early[0], /began to delete the records of channel log/);
});

Deno.test("a written period, a written default and a written keep never yield", async () => {
  await using site = await RoomSite.start({
    ...SMALL,
    retention: "default_retention_period: 90d\ndefault_retention_bytes: 1KiB",
    channels: "state: {type: latest}\nlog: {type: append, retention_period: 60d}\n" +
      "kept: {type: append, retention_bytes: none}",
    more: bridge("keep: 1MiB, "),
  });
  await site.publish(["log/a", "1"], ["state/a", "1"], ["row/a", reading()], ["up/a", "1"]);
  await site.run(30 * DAY);
  await fillTo(site, 0.9);
  const held = [site.count("log"), site.count("state"), (await site.rows()).length, buffered(site)];
  assert.deepEqual([held, await site.told()], [[1, 1, 1, 1], []]);
});

for (const provider of ["sqlite", "memory"]) {
  Deno.test(`old data makes room below max_bytes before a burst is refused, on ${provider}`, () =>
    assertYieldsBeforeRefusal({ provider }));

  Deno.test(`old records make room below their channel's own max_bytes, on ${provider}`, async () => {
    const channels = "log: {type: append, max_bytes: 1MiB}\nother: {type: append}";
    await using site = await RoomSite.start({ provider, channels });
    await site.burst("other", 1);
    for (let round = 0; round < 3; round++) {
      await site.burst("log", 170);
      await site.run(8 * DAY);
    }
    assert.ok(site.count("log") >= 170 && site.count("other") === 1);
    assert.equal(site.log.lines.filter(({ msg }) => /^old data is deleted/.test(msg)).length, 1);
  });
}

Deno.test("a table above default_retention_bytes loses its oldest rows, and its rollup stays", () =>
  assertTableYieldsAboveItsLimit({}));

Deno.test("the oldest data goes first, whichever store has it, and no more than is needed", async () => {
  const channels = `a: {type: append}\nb: {type: append}\n${KEPT}`;
  await using site = await RoomSite.start({ ...SMALL, channels });
  for (const level of ["b", "row", "a", "b", "row", "a"]) {
    await site.burst(level, 90);
    await site.run(10 * DAY);
  }
  while ((await site.rows()).includes(50)) {
    assert.equal(site.count("a"), 180);
    await site.burst("kept", 10);
    await site.run(0);
  }
  assert.deepEqual([site.count("b"), (await site.rows()).length], [90, 90]);
  assert.ok(site.count("a") > 150);
});

Deno.test("the alert of the first deletion lasts a day, also over a restart, and later deletions raise none", async () => {
  await using site = await RoomSite.start({ retention: "default_retention_bytes: 64KiB" });
  const alerts = () =>
    site.sql(
      "SELECT CAST(payload AS TEXT) FROM latest_values WHERE topic GLOB '$SYS/alerts/broker/room_needed/*'",
    ).map((payload) => JSON.parse(payload));
  await site.burst("row", 40);
  await site.run(8 * DAY);
  await until("the alert", () => site.run(SECOND).then(() => alerts()[0]?.state === "firing"));
  assert.match(alerts()[0].text, /rows of table t\. No retention_period/);
  await site.restart(HOUR);
  assert.equal((await site.told()).length, 1);
  await site.burst("row", 40);
  await site.run(8 * DAY);
  assert.deepEqual([await site.rows(), await site.told()], [[], []]);
});

Deno.test("an answer says that rows have yielded, also after a restart, and not before", async () => {
  await using site = await RoomSite.start({ retention: "default_retention_bytes: 256KiB" });
  const notes = async () => `${(await site.answer("ingest/t/series?values=v&from=-90d")).notes}`;
  await site.burst("row", 40);
  await site.run(30 * DAY);
  assert.doesNotMatch(await notes(), /Retention deletes/);
  await site.burst("row", 40);
  await site.run(10 * SECOND);
  await site.restart();
  assert.match(await notes(), /Retention deletes the rows/);
});

Deno.test("a period that is removed, or a limit that is lowered, waits for a day before a table yields", async () => {
  const retention = (bytes: string) => `default_retention_bytes: ${bytes}`;
  const ingest = TABLE.replace("table: t,", "table: t, retention_period: none,");
  for (
    const first of [{ ingest, retention: retention("64KiB") }, { retention: retention("64MiB") }]
  ) {
    await using site = await RoomSite.start(first);
    await site.burst("row", 40);
    await site.run(30 * DAY);
    await site.reload({ ingest: TABLE, retention: retention("64KiB") });
    await site.run(20 * HOUR);
    assert.equal((await site.rows()).length, 40);
    assert.match(
      `${await site.problems("delayed_deletion")}`,
      /delete the rows of table t that are older than 7 days, as far as their room is needed\. That/,
    );
    await site.run(5 * HOUR);
    await until(
      "the deletion",
      () => site.run(SECOND).then(async () => (await site.rows()).length < 40),
    );
  }
});

Deno.test("a period that is removed threatens nothing while there is room, and a first one waits", async () => {
  const log = (keys: string) => ({ channels: `log: {type: append, ${keys}}` });
  await using site = await RoomSite.start(log("retention_period: 90d"));
  await site.burst("log", 1);
  await site.run(30 * DAY);
  await site.reload(log(""));
  await site.run(HOUR);
  assert.deepEqual(await site.problems("delayed_deletion"), []);
  await site.run(100 * DAY);
  await site.reload(log("retention_period: 7d"));
  await site.run(HOUR);
  assert.deepEqual([site.count("log"), (await site.problems("delayed_deletion")).length], [1, 1]);
});

Deno.test("a site that had seven days by default begins no wait, and keeps its data from then on", async () => {
  await using site = await RoomSite.start();
  await site.burst("log", 1);
  const applied = { retentionPeriodMs: 7 * DAY };
  const note = {
    "channel:log": { applied: { ...applied, retentionBytes: 256 * KIB * KIB } },
    "table:t": { applied },
  };
  await (await NoteStore.open(site.provider, APPLIED_LIMITS)).write("applied", note);
  await site.restart(6 * DAY);
  for (const subject in note) assert.equal(site.broker.deletions.leftMs(subject), undefined);
  await site.run(30 * DAY);
  assert.equal(site.count("log"), 1);
});

Deno.test("after a long gap nothing yields for a day, unless a publish would be refused", async () => {
  await using site = await RoomSite.start({
    ...SMALL,
    retention: "default_retention_bytes: 64KiB",
    channels: "log: {type: append, retention_bytes: none}",
  });
  await site.burst("row", 40);
  await site.burst("log", 500);
  await site.restart(3_650 * DAY);
  await site.run(HOUR);
  assert.deepEqual([(await site.rows()).length, site.count("log")], [40, 500]);
  assert.match(
    `${await site.problems("delayed_deletion")}`,
    /rows of table t that are older than 7/,
  );
  await site.burst("log", 500);
});

Deno.test("old data stays while the queue of an absent session has room", async () => {
  await using site = await RoomSite.start({ providerKeys: "max_bytes: 12MiB" });
  await site.burst("log", 200, 30 * KIB);
  await site.run(8 * DAY);
  const session = {
    clientId: "valve",
    cleanStart: false,
    properties: { sessionExpiry: 9e4 },
  };
  {
    using client = await WireClient.connected(site.port, session);
    await subscribed(client, "command/#");
    await client.disconnect();
  }
  for (let round = 0; round < 12; round++) {
    await site.burst("command", 5, 30 * KIB);
    await site.run(10 * SECOND);
  }
  assert.deepEqual(await site.problems("subscriber_loss"), []);
  assert.equal(site.count("log"), 200);
  assert.deepEqual(await site.told(), []);
});

Deno.test("old data makes room for the window of a reader that acknowledges in batches", async () => {
  await using site = await RoomSite.start({ provider: "memory", providerKeys: "max_bytes: 12MiB" });
  await site.burst("log", 220, 30 * KIB);
  await site.run(8 * DAY);
  const session = { level: 4, clientId: "telegraf", cleanStart: false, keepAlive: 600 };
  using client = await WireClient.connected(site.port, session);
  await subscribed(client, "metric/#");
  await site.burst("metric", 300, 4 * KIB);
  const window = [];
  for (let before = -1; window.length > before;) {
    before = window.length;
    await site.run(SECOND);
    await client.pingreq();
    for (let packet; (packet = await client.next()).type !== "pingresp";) window.push(packet);
  }
  assert.deepEqual(await site.told(), []);
  await acknowledge(client, window);
  await until("old data to go", () => site.run(SECOND).then(() => site.count("log") < 220));
  assert.match(`${await site.told()}`, /Sessions' queues need room/);
});

Deno.test("the API says that a period is not written", async () => {
  await using site = await RoomSite.start();
  const [{ retention }] = (await site.answer("ingest")).rows;
  assert.deepEqual(retention, {
    period_ms: null,
    is_default: true,
    says: "keeps rows until their room is needed (no retention_period), " +
      "or the table exceeds 256MiB (default_retention_bytes)",
  });
});
