/** Which dropped messages raise `subscriber_loss`, what it says, and how often. */
import assert from "node:assert/strict";
import { SubscriberLosses } from "../../src/broker/drops/subscriber_losses.ts";
import { ManualTime } from "../broker/rig.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { DOCUMENTED } from "./drop_reasons.ts";
import { LossSite } from "./loss_site.ts";

const SMALL_QUEUES = {
  limits: "max_message_size: 32KiB\nsession_queue_bytes: 64KiB\nburst_bytes: 0",
};
const SMALL_STORAGE = {
  limits: "max_message_size: 128KiB\nsession_queue_bytes: 8MiB",
  providerKeys: "max_bytes: 1MiB",
};
const SHARE = "$share/desk/a";

class Site extends LossSite {
  static open(options = SMALL_QUEUES): Promise<Site> {
    return new Site("subscriber_loss/process", options).opened();
  }

  /** Returns only the figures of each message. */
  override async alerts(afterMs?: number): Promise<string[]> {
    return (await super.alerts(afterMs)).map((text) => text.split("So far: ").at(-1));
  }
}

const ofQueue = (count: number) => `${count} messages to a full queue (session_queue_bytes)`;
const ofStorage = (count: number) => `${count} messages to full storage (max_bytes)`;
const ofSize = (count: number) => `${count} messages to a client's Maximum Packet Size`;

const away = (count: number, ...filters: string[]) => async (site: Site) => {
  for (const [i, filter] of filters.entries()) await site.visit(`reader${i}`, filter);
  await site.send("a", count);
};

const connected = (filter: string, properties: object) => async (site: Site) => {
  using _reader = await site.subscriber("reader", filter, properties);
  await site.send("a", 20);
};

async function fillStorage(site: Site): Promise<void> {
  using filler = await WireClient.connected(site.port);
  let packetId = 0;
  do {
    const topic = `filler/${++packetId}`;
    await filler.publish({ topic, payload: "x".repeat(5_000), retain: true, qos: 1, packetId });
  } while (!((await filler.expect("puback")).reasonCode >= 0x80));
}

const OF_SESSIONS = "saguin_session_deliveries_dropped_total";
const DROPS = [
  [`${OF_SESSIONS} session_queue_full`, SMALL_QUEUES, away(20, "a", "+"), ofQueue],
  ["saguin_deliveries_refused_total", SMALL_QUEUES, connected("a", {}), ofQueue],
  [`${OF_SESSIONS} too_large`, SMALL_QUEUES, connected("a", { maximumPacketSize: 500 }), ofSize],
  [`${OF_SESSIONS} no_shared_member`, SMALL_QUEUES, async (site: Site) => {
    const reader = await site.subscriber("reader", SHARE, { sessionExpiry: 0 });
    await site.send("a", 20);
    return reader;
  }, ofQueue],
  [`${OF_SESSIONS} storage_full`, SMALL_STORAGE, away(120, "a"), ofStorage],
  ["saguin_shares_dropped_total backlog_full", SMALL_QUEUES, away(20, SHARE), ofQueue],
  ["saguin_shares_dropped_total storage_full", SMALL_STORAGE, away(120, SHARE), ofStorage],
  ["saguin_deliveries_evicted_total", SMALL_STORAGE, away(120, "a", SHARE), ofStorage],
  [
    "saguin_deliveries_evicted_total",
    { ...SMALL_STORAGE, provider: "memory" },
    away(120, "a", SHARE),
    ofStorage,
  ],
] as const;

for (const [reason, options, cause, words] of DROPS) {
  Deno.test(`${reason} raises one alert with the number and the cause, on ${options.provider ?? "sqlite"}`, async () => {
    await using site = await Site.open(options);
    using _reader = await cause(site);
    await site.time.pass(SECOND);
    await site.written();
    const count = await site.counted(reason);
    assert.deepEqual(await site.alerts(), [words(count)]);
  });
}

Deno.test("those are all the reasons for which the manual promises the alert", () => {
  const promised = DOCUMENTED.filter(({ alert }) => alert === "subscriber_loss");
  assert.deepEqual(
    new Set(promised.map(({ reason }) => reason)),
    new Set(DROPS.map(([reason]) => reason)),
  );
});

for (const filter of ["a", SHARE]) {
  Deno.test(`an abandoned subscriber of ${filter} raises it once for each absence, also across restarts, and hides no other`, async () => {
    await using site = await Site.open();
    await site.visit("abandoned", filter);
    await site.visit("billing", "b");
    await site.send("a", 10);
    assert.deepEqual(await site.alerts(), [ofQueue(4)]);
    await site.restart();
    await site.send("a", 50);
    assert.deepEqual(await site.alerts(50 * MINUTE), []);
    assert.match((await site.problems("subscriber_loss"))[0], / 54 messages/);
    await site.send("a", 5);
    assert.deepEqual(await site.alerts(10 * MINUTE), ["resolved"]);
    await site.crash(DAY);
    await site.send("a", 5);
    assert.deepEqual(await site.alerts(), []);
    await site.send("b", 8);
    await site.send("a", 5);
    assert.deepEqual(await site.alerts(), [ofQueue(2)]);
    await site.visit("abandoned", filter);
    await site.crash(0);
    await site.send("a", 10);
    assert.match(`${await site.alerts()}`, /^\d+ messages to a full queue \(\w+\)$/);
  });
}

Deno.test("a loss just before a kill is told a day later, also from full storage", async () => {
  for (
    const [options, cause] of [
      [SMALL_QUEUES, away(7, "a")],
      [SMALL_STORAGE, away(120, "a")],
    ]
  ) {
    await using site = await Site.open(options);
    await cause(site);
    await site.written();
    await site.crash(DAY);
    assert.match(`${await site.alerts()}`, /\d messages? to/);
  }
});

Deno.test("the page names only the client that has yielded, within the operator's scopes", async () => {
  await using site = await Site.open(SMALL_STORAGE);
  await site.visit("valve", "b");
  await site.visit("idle", "c");
  await site.send("b", 3);
  await site.restart();
  await away(120, "a")(site);
  await site.alerts();
  const shown = await site.problems("subscriber_loss");
  assert.match(shown[0], /for "reader0"$/);
  const { body } = await site.request("overview/status", "GET", "viewer");
  assert.match(body, /Subscribers have lost/);
  assert.doesNotMatch(body, /reader0/);
});

Deno.test("the alert names three subscribers, safely and briefly, and the page hides them from a viewer", async () => {
  await using site = await Site.open();
  for (const id of ["first", "\u202e".repeat(80), "x".repeat(250), "<b>%$&"]) {
    await site.visit(id, "a");
  }
  await site.send("a", 7);
  await site.alerts();
  const { value } = site.lastAlert;
  assert.match(
    value,
    /They were for "<b>%\$&", "x{120}\.{3}", "(\\u202e){20}\.{3}" and others\. So far/,
  );
  for (const _ of ["before a restart", "after it"]) {
    assert.match((await site.request("overview/status")).body, /"alerts":.*They were for/);
    const { body } = await site.request("overview/status", "GET", "viewer");
    assert.match(body, /"alerts":.*Subscribers have lost/);
    assert.doesNotMatch(body, /They were for/);
    await site.restart();
    assert.deepEqual(await site.alerts(), []);
  }
});

Deno.test("a message in flight is lost if its client returns with a smaller Maximum Packet Size", async () => {
  await using site = await Site.open();
  using first = await site.subscriber("reader", "a");
  await site.send("a", 2);
  for (const _ of [1, 2]) await first.expect("publish");
  using _second = await site.connect("reader", { maximumPacketSize: 500 });
  assert.deepEqual(await site.alerts(), [ofSize(2)]);
});

Deno.test("a retained message that is too large is lost only if it is published to a subscription", async () => {
  await using site = await Site.open();
  const small = { maximumPacketSize: 500 };
  const { sessionDeliveriesDropped: dropped } = site.broker.context.counters;
  await site.send("a", 1, { retain: true });
  using _display = await site.subscriber("display", "a", small);
  using first = await site.subscriber("shrinking", "a");
  await first.expect("publish");
  using _second = await site.connect("shrinking", small);
  await until("the drop", () => dropped.get("too_large") > 0);
  assert.deepEqual(await site.alerts(), []);
  await site.send("a", 1, { retain: true });
  assert.deepEqual(await site.alerts(), [ofSize(2)]);
});

Deno.test("expiry, a clean start, Forget, QoS 0 and a session that is not durable raise none", async () => {
  await using site = await Site.open();
  for (const [clientId, sessionExpiry] of [["expiring", 60], ["clean", 600], ["forgotten", 600]]) {
    for (const filter of ["a", `$share/${clientId}/a`]) {
      await site.visit(clientId, filter, { sessionExpiry });
    }
  }
  await site.visit("late", "b");
  await site.send("a", 3);
  await site.send("b", 3, { properties: { messageExpiry: 5 } });
  using _stalled = await site.subscriber("stalled", "c", { sessionExpiry: 0 });
  using _small = await site.subscriber("small", "c", { maximumPacketSize: 500 }, 0);
  await site.send("c", 20);
  using _clean = await WireClient.connected(site.port, { clientId: "clean" });
  assert.equal(await site.act("forget-session", { client_id: "forgotten" }), 200);
  await site.time.leap(2 * MINUTE);
  using _late = await site.connect("late");
  const { counters } = site.broker.context;
  await until(
    "the drops",
    () => counters.deliveriesExpired === 3 && counters.sharesDropped.get("no_member_left") === 9,
  );
  assert.deepEqual(await site.alerts(), []);
});

const BRIEF = { properties: { messageExpiry: 5 } };

/** Acknowledges all that comes up to the payload `last`, and returns the short payloads. */
async function shortPayloads(client: WireClient, last: string): Promise<string[]> {
  const got: string[] = [];
  while (got.at(-1) !== last) {
    const { packetId, payload } = await client.expect("publish");
    await client.puback(packetId);
    if (payload.length < 100) got.push(new TextDecoder().decode(payload));
  }
  return got;
}

for (const filter of ["a", SHARE]) {
  for (
    const [what, options, count, restarts] of [
      ["a full queue", SMALL_QUEUES, 5, false],
      ["a full queue after a restart", SMALL_QUEUES, 5, true],
      ["full storage", SMALL_STORAGE, 45, false],
      ["a full memory provider", { ...SMALL_STORAGE, provider: "memory" }, 45, false],
    ] as const
  ) {
    Deno.test(`expired messages for ${filter} leave ${what} before an older command, and are no loss`, async () => {
      await using site = await Site.open(options);
      await site.visit("valve", filter);
      await site.publish(["a", "close"]);
      for (let round = 0; round < 4; round++) {
        await site.send("a", count, BRIEF);
        if (restarts) await site.restart();
        await site.time.leap(6 * SECOND);
      }
      await site.publish(["a", "open"]);
      using valve = await site.connect("valve");
      assert.deepEqual(await shortPayloads(valve, "open"), ["close", "open"]);
      assert.deepEqual(await site.alerts(), []);
    });
  }

  Deno.test(`expired messages for ${filter} leave a full queue in memory before an older command`, async () => {
    await using site = await Site.open();
    using valve = await site.subscriber("valve", filter, { sessionExpiry: 0, receiveMaximum: 1 });
    await site.publish(["a", "in flight"], ["a", "close"]);
    for (let round = 0; round < 3; round++) {
      await site.send("a", 5, BRIEF);
      await site.time.leap(6 * SECOND);
    }
    await site.publish(["a", "open"]);
    assert.deepEqual(await shortPayloads(valve, "open"), ["in flight", "close", "open"]);
    assert.deepEqual(await site.alerts(), []);
  });

  Deno.test(`a message for ${filter} that is dropped before its expiry is a loss`, async () => {
    await using site = await Site.open();
    await site.visit("valve", filter);
    await site.send("a", 3, BRIEF);
    await site.time.leap(6 * SECOND);
    await site.send("a", 10, { properties: { messageExpiry: 3_600 } });
    assert.deepEqual(await site.alerts(), [ofQueue(4)]);
  });

  Deno.test(`expired messages for ${filter} that make room for other data are no loss`, async () => {
    await using site = await Site.open(SMALL_STORAGE);
    await site.visit("valve", filter);
    await site.send("a", 20, BRIEF);
    await site.time.leap(6 * SECOND);
    await fillStorage(site);
    assert.deepEqual(await site.alerts(), []);
    assert.equal(await site.counted("saguin_deliveries_evicted_total"), 0);
  });
}

Deno.test("a publish that full storage refuses is no loss", async () => {
  await using site = await Site.open(SMALL_STORAGE);
  await site.visit("reader", "a");
  await fillStorage(site);
  await assert.rejects(site.send("a", 1));
  assert.deepEqual(await site.alerts(), []);
});

Deno.test("a garbled note of the losses costs only a repeated alert", async () => {
  await using site = await Site.open();
  await away(10, "a")(site);
  await site.alerts();
  await site.stop();
  site.sql("UPDATE latest_values SET payload = x'7b' WHERE topic LIKE 'losses/%'");
  await site.start();
  await site.send("a", 2);
  assert.equal((await site.alerts()).at(-1), ofQueue(2));
});

Deno.test("a fleet whose queues fill one after the other causes a message every five minutes, and a small note", () => {
  const time = new ManualTime();
  const losses = new SubscriberLosses(time);
  const texts = new Set();
  for (let ms = 0; ms < HOUR; ms += SECOND) {
    losses.ofSession({ clientId: `device${ms}`, durable: true }, "queue_full");
    time.passAtOnce(SECOND);
    for (const { alert } of losses.problems()) if (alert) texts.add(alert.text);
  }
  assert.equal(texts.size, 15);
  assert.ok(JSON.stringify([losses.note, losses.absences.digests]).length < 24_000);
});

Deno.test("an announcement that 0.8.0 has stored without names keeps its text, and so is not sent again", () => {
  const losses = new SubscriberLosses(new ManualTime());
  const announced = "20 messages to a full queue (session_queue_bytes)";
  losses.load({ causes: { queue_full: 20 }, names: ['"d"'], announced, isDue: false, endsAt: 0 });
  const [{ alert }] = losses.problems();
  assert.equal(
    alert.namingText,
    `Subscribers have lost acknowledged messages. So far: ${announced}`,
  );
});

Deno.test("what an absent subscriber loses while a start restores the sessions adds to its alert", () => {
  const [before, after] = [0, 1].map(() => new SubscriberLosses(new ManualTime()));
  before.ofSession({ clientId: "d", durable: true }, "disk_full", 20);
  after.load(before.note);
  after.absences.load(before.absences.digests);
  after.ofSession({ clientId: "d", durable: true }, "disk_full", 5);
  assert.deepEqual(after.note.causes, { disk_full: 25 });
});
