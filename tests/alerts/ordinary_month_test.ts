/** An alert that fires on a sound site teaches its operator to ignore them all. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { Receiver } from "../bridge/receiver.ts";
import { BackedUpSite } from "../storage/backup/site.ts";
import { left, subscribed, taken } from "../support/clients.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const OF_0_7_0 = new URL(
  "../../fixtures/stored/schema-22-b0ecd1d1/stopped/broker.db.gz",
  import.meta.url,
);

const ACL = `
anonymous: [device]
users: {}
roles:
  device:
    - {topic: "#", allow: [read, write]}
    - {channel: events, allow: [read, write]}
    - {channel: state, allow: [read, write]}
    - {channel: log, allow: [read, write]}
    - {channel: badges, allow: [read, write, delete]}
    - {channel: jobs, allow: [write, consume]}
    - {channel: jobs__dlq, allow: [read]}
`;

const channels = (eventDays: number) => `
log: {type: append}
jobs: {type: queue}
state: {type: latest, retention_period: 5d}
badges: {type: latest}
events: {type: append, retention_period: ${eventDays}d, retention_bytes: 64KiB}`;

const tables = (columns: string) => `
routes:
  - plant/#:subscriptions
  - filter: meter/#
    table: meters
    columns: {${columns}}
    retention_period: 2d
    rollups: [{table: meters_daily, every: 1d, values: [n], retention_period: 10d}]`;

/** What the operator does, or what happens, in the morning of a day. */
const EVENTS: Record<number, (site: BackedUpSite) => Promise<unknown>> = {
  // The old database has abandoned sessions with messages, whose expiry would be a true loss.
  2: async (site) => {
    for (const client_id of ["reader", "member", "listener"]) {
      assert.equal(await site.act("forget-session", { client_id }), 200);
    }
  },
  3: (site) => site.restart(),
  5: async (site) => assert.ok(await site.reload({})),
  7: async (site) => assert.ok(await site.reload({ channels: channels(6) })),
  9: (site) => site.restart(HOUR),
  11: (site) => site.restart(7 * DAY),
  13: async (site) => assert.ok(await site.reload({ ingest: tables("n: INTEGER, volts: REAL") })),
  16: salvage,
  19: async (site) => {
    Deno.writeTextFileSync(
      `${site.place.directory}/acl.yaml`,
      `${ACL}    - {channel: doors, allow: [write]}\n`,
    );
    assert.ok(
      await site.reload({
        channels: `${channels(6)}\ndoors: {type: append, retention_period: 1d}`,
      }),
    );
  },
  21: (site) => site.restart(),
};

Deno.test("a month of an ordinary site, with an upgrade and a week switched off, raises only the alert of its salvage", async () => {
  using phone = new Receiver();
  using hook = new Receiver();
  await using site = new BackedUpSite({
    limits: "session_queue_bytes: 1MiB\nmax_message_size: 256KiB",
    channels: channels(4),
    ingest: tables("n: INTEGER"),
  });
  const { directory, database } = site.place;
  const topics = [
    { direction: "out", filter: "events/#" },
    { direction: "out", filter: "bell", keep: "1MiB" },
  ];
  const bridges = {
    hook: hook.webhook([], { topics }),
    phone: phone.webhook(["$SYS/alerts/#"]),
  };
  Deno.writeTextFileSync(`${directory}/acl.yaml`, ACL, { mode: 0o600 });
  site.configure({
    mqtt: `allow_anonymous: true\nacl_file: ${directory}/acl.yaml`,
    broker: "auth: {users: {}}",
    more: `bridges: ${JSON.stringify(bridges)}\n`,
  });
  Deno.writeFileSync(database, gunzipSync(Deno.readFileSync(OF_0_7_0)), { mode: 0o600 });
  site.sql(`VACUUM INTO '${site.folder}/store-000001-20270102T120000Z.db'`);
  // Some rows are due for deletion at the first start of the new release.
  const [storedAt] = site.sql("SELECT max(_received_at) FROM meters");
  site.time.begin(storedAt + 3 * DAY - site.now);
  await site.start();

  for (let day = 1; day <= 24; day++) {
    await EVENTS[day]?.(site);
    await passDay(site, hook, day);
  }

  // The disk is the test machine's, and a leap of the clock can time out a webhook's request.
  const heard = phone.accepted.map(({ payload }) => payload && JSON.parse(payload))
    .filter(({ topic }) => topic && !/^(disk|bridge)\//.test(topic));
  assert.deepEqual(
    heard.map(({ state, topic }) => `${state} ${topic}`),
    ["firing salvage/store", "resolved salvage/store"],
    heard.map(({ text }) => text).join("\n"),
  );
  assert.equal(site.backups().length, 2);
  assert.ok(site.sql("SELECT min(n) FROM meters")[0] > 20, "retention has not run");
});

async function passDay(site: BackedUpSite, hook: Receiver, day: number): Promise<void> {
  await site.publish(
    ["events/door", day],
    ["state/door", day],
    ["meter/a", { n: day }],
    ["bell", day],
    ["heating/setpoint", day, { retain: true }],
  );
  await site.eventually(
    "the day's messages",
    () => hook.accepted.filter(({ payload }) => payload === `${day}`).length >= 2,
  );
  await visitOfPanel(site, day);
  await visitsOfReaders(site, day);
  await visitsOfOthers(site, day);
  await visitsOfWorkers(site, day);
  // A problem becomes an alert at once, after a minute or after an hour.
  for (const ms of [3 * SECOND, MINUTE, 3 * SECOND, HOUR, 3 * SECOND, MINUTE, 3 * SECOND]) {
    await site.time.leap(ms);
  }
  // The day of a salvage's alert is counted in steps.
  for (let step = 0; site.alerts().salvage && step < 100; step++) await site.time.leap(10 * MINUTE);
  await site.nextBackup();
}

/** A durable subscriber that is online once a day. */
async function visitOfPanel(site: BackedUpSite, day: number): Promise<void> {
  using panel = await WireClient.open(site.port);
  await panel.connect({ clientId: "panel", level: 4, cleanStart: false });
  await panel.expect("connack");
  if (day === 1) await subscribed(panel, "heating/#");
  await taken(panel, "heating/setpoint");
  await left(panel);
}

function connected(site: BackedUpSite, clientId: string, more = {}): Promise<WireClient> {
  const properties = { sessionExpiry: 60 * DAY / SECOND, ...more };
  return WireClient.connected(site.port, { clientId, cleanStart: false, properties });
}

/** Readers of a channel whose retention deletes records every day, though none that they are owed. */
async function visitsOfReaders(site: BackedUpSite, day: number): Promise<void> {
  for (const [id, filter] of [["billing", "events/door"], ["worker", "$share/desk/events/door"]]) {
    using reader = await connected(site, id);
    if (day === 1) await subscribed(reader, filter);
    await taken(reader, "events/door", `${day}`);
    await left(reader);
  }
  if (day > 1) return;
  using quiet = await connected(site, "siren");
  await subscribed(quiet, "events/fire");
  await left(quiet);
  using former = await connected(site, "trial");
  await subscribed(former, "events/door");
  await taken(former, "events/door");
  await former.unsubscribe({ packetId: 2, filters: ["events/door"] });
  await former.expect("unsuback");
  await left(former);
}

/** A dashboard, a display that is too small for a retained list, and a tablet in a drawer. */
async function visitsOfOthers(site: BackedUpSite, day: number): Promise<void> {
  if (day === 1) {
    await site.publish(["home/devices", "x".repeat(5_000), { retain: true }]);
    using tablet = await connected(site, "tablet");
    await subscribed(tablet, "camera");
    await left(tablet);
  }
  const picture = ["camera", "x".repeat(100_000), { properties: { messageExpiry: 60 } }] as const;
  await site.publish(picture, picture);
  using display = await connected(site, "display", { maximumPacketSize: 2_048 });
  await subscribed(display, "home/#");
  await left(display);
  // From day 19 on, the rule that lets it only write to a channel refuses it.
  using dashboard = await WireClient.connected(site.port);
  await dashboard.subscribe({ subscriptions: [{ filter: "#", qos: 1 }] });
  await dashboard.expectSuback(1, [day < 19 ? 1 : 0x87]);
  await left(dashboard);
}

/** A command and a job expire unread, a badge is deleted, and a client lets its own session end. */
async function visitsOfWorkers(site: BackedUpSite, day: number): Promise<void> {
  const brief = { properties: { messageExpiry: 30 } };
  using guest = await connected(site, `guest${day}`, { sessionExpiry: 600 });
  await subscribed(guest, "news");
  await left(guest);
  if (day === 1) {
    for (const filter of ["badges/#", "log/valve"]) {
      using door = await connected(site, filter);
      await subscribed(door, filter);
      await left(door);
    }
  }
  await site.publish(
    ["news", day],
    ["log/valve", "open", brief],
    ["jobs/print", day, brief],
    [`badges/${day}`, "valid"],
    [`badges/${day - 1}`, ""],
  );
}

/** The card loses the page that tells this database from others, and one that a start reads. */
async function salvage(site: BackedUpSite): Promise<void> {
  await site.stop();
  const [size] = site.sql("PRAGMA page_size");
  const pages = site.sql(
    "SELECT rootpage FROM sqlite_schema WHERE name IN ('meta', 'held_publishes')",
  );
  const bytes = Deno.readFileSync(site.place.database);
  for (const page of pages) bytes.fill(0xee, (page - 1) * size, page * size);
  Deno.writeFileSync(site.place.database, bytes);
  // A service manager repeats the start that has met the damage.
  await assert.rejects(site.start(), /malformed/);
  await site.start();
  assert.equal(site.logged("a damaged database was salvaged"), 1);
  assert.deepEqual(site.sql("SELECT count(*) FROM meta"), [0]);
}
