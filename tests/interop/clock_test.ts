/** A real broker whose wall clock is set while it runs, or between two runs. */
import assert from "node:assert/strict";
import { replaceFile } from "../../src/platform/files.ts";
import { assertClockSteps, onSqlite } from "../ingest/wrong_clocks.ts";
import { assertUndatedAtCentre, assertUndatedRetention } from "./undated.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  runToEnd,
  temporaryPlace,
} from "../support/broker_process.ts";
import { left, nothingBeforeMarker, published, subscribed, taken } from "../support/clients.ts";
import { request } from "../support/requests.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { openDatabase } from "../support/database.ts";

const LIBRARY = `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;
const DAY_MS = 86_400_000;

/** `tick` makes sweeps come every second. */
const channels = (period: string) => `log: {type: append, retention_period: ${period}}
state: {type: latest, retention_period: ${period}}
jobs: {type: queue, visibility_timeout: 3s, retry: {backoff: none}, job_expires_after: ${period}}
all: {type: append}
tick: {type: append, retention_period: 1s}`;

function setClock({ directory }: { readonly directory: string }, offset: string): void {
  replaceFile(`${directory}/clock`, new TextEncoder().encode(`${offset}\n`));
}

function start(provider: "sqlite" | "memory", offset: string, period: string) {
  const place = temporaryPlace();
  setClock(place, offset);
  const ingest =
    `routes: [{filter: "log/#", table: t, retention_period: ${period}}, {filter: "tick/#", table: ticks, retention_period: 1s}]`;
  const config = {
    provider,
    snapshotDir: place.directory,
    channels: channels(period),
    ...provider === "sqlite" && { ingest },
  };
  return BrokerProcess.start(() => configurationText(place, config), place, (directory) => [
    "env",
    `LD_PRELOAD=${LIBRARY}`,
    `FAKETIME_TIMESTAMP_FILE=${directory}/clock`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
    executable(),
  ]);
}

/** Sets the clock, and returns when a sweep has run by the new time. */
async function step(broker: BrokerProcess, days: number): Promise<void> {
  setClock(broker, `${days < 0 ? "" : "+"}${days}d`);
  using client = await WireClient.connected(broker.port);
  const from = broker.lines.length;
  await until("a sweep by the new time", async () => {
    await published(client, "tick/a", "");
    await sleep(100);
    return broker.lines.slice(from).some((line) =>
      /retention removed.* channel=tick/.test(line) &&
      Math.abs(Date.parse(line.slice(5, 29)) - Date.now() - days * DAY_MS) < DAY_MS
    );
  }, 30_000);
}

function durable({ port }: BrokerProcess, clientId: string): Promise<WireClient> {
  return WireClient.connected(port, {
    clientId,
    cleanStart: false,
    properties: { sessionExpiry: 3_600 },
  });
}

async function seek(broker: BrokerProcess, to: string): Promise<string> {
  using client = await durable(broker, "seeker");
  const { reply } = await request(client, "$saguin/consumer/all/seek", to);
  return new TextDecoder().decode(reply?.payload);
}

function receipts(broker: BrokerProcess): number[] {
  using database = openDatabase(broker.database, { readOnly: true });
  return database.prepare("SELECT _received_at AS at FROM t").all().map(({ at }) => Number(at));
}

function assertSince(began: number, ms: number): void {
  assert.ok(ms > began - 1_000 && ms < Date.now() + 1_000, new Date(ms).toISOString());
}

/** More than one piece of a table, and more than one segment of a log. */
const MANY = 2_100;

for (const provider of ["sqlite", "memory"] as const) {
  for (const restart of [false, true]) {
    Deno.test(`M1 a clock that is set forward ages nothing: ${provider}${restart ? ", and restarted" : ""}`, async () => {
      const began = Date.now();
      await using broker = await start(provider, "-10d", "1h");
      using away = await durable(broker, "away");
      await subscribed(away, "live");
      await left(away);
      using sender = await durable(broker, "sender");
      const properties = { messageExpiry: 3_600 };
      for (const topic of ["log/a", "state/a", "jobs/a", "live"]) {
        await published(sender, topic, "x", { properties });
      }
      await published(sender, "retained", "x", { properties, retain: true });
      for (let i = 0; i < MANY; i++) {
        for (const topic of ["log/b", "all/b", `state/${i}`]) {
          await published(sender, topic, "x", { qos: 0 });
        }
      }
      await sender.publish({ topic: "state/held", payload: "x", qos: 2, packetId: 65_000 });
      await sender.expectPubrec(65_000);
      await left(sender);

      if (!restart) await step(broker, 20);
      await step(broker, 0);
      if (restart) {
        await (provider === "sqlite" ? broker.kill() : broker.stop());
        const stored = provider === "sqlite" ? broker.database : broker.directory;
        assert.match((await runToEnd(["--check-storage", stored])).stdout, /: ok/);
        await broker.startAgain();
      }

      using again = await durable(broker, "sender");
      await again.pubrel(65_000);
      await again.expectPubcomp(65_000);
      using back = await durable(broker, "away");
      await taken(back, "live");
      for (
        const filter of [
          "log/a",
          "state/a",
          `state/${MANY - 1}`,
          "state/held",
          "$saguin/queue/jobs",
          "retained",
        ]
      ) {
        using reader = await WireClient.connected(broker.port);
        await subscribed(reader, filter);
        const { userProperties, messageExpiry } = (await taken(reader)).properties;
        if (filter === "retained") assert.ok(messageExpiry! > 3_400);
        else assertSince(began, Number(new Map(userProperties).get("saguin-timestamp")));
      }
      assert.equal(await seek(broker, "1h"), "1");
      if (provider === "memory") return;
      assert.equal(receipts(broker).length, MANY + 1);
      for (const at of receipts(broker)) assertSince(began, at);
    });

    Deno.test(`a clock that is set back ${restart ? "between runs" : "in a run"} keeps nothing for ever: ${provider}`, async () => {
      await using broker = await start(provider, "+10d", "4s");
      using sender = await WireClient.connected(broker.port, {
        clientId: "device",
        properties: { sessionExpiry: 3_600 },
        will: {
          topic: "will",
          payload: "gone",
          qos: 1,
          retain: true,
          properties: { willDelay: 4 },
        },
      });
      await published(sender, "retained", "x", { properties: { messageExpiry: 3 }, retain: true });
      for (const topic of ["state/a", "jobs/a", "all/a", "all/a", "all/a", "log/a"]) {
        await published(sender, topic, "x");
      }
      sender.close();
      if (restart) {
        await seek(broker, "0");
        await broker.stop();
        setClock(broker, "+0");
        await broker.startAgain();
      } else await step(broker, 0);

      await broker.line(/retention removed.* channel=log/, 30_000);
      await broker.line(/retention removed.* channel=state/, 30_000);
      using client = await WireClient.connected(broker.port);
      const since = new Date(Date.now() - 1_000).toISOString();
      await published(client, "all/a", "new");
      assert.equal(await seek(broker, since), "4");
      assert.equal(await seek(broker, "30d"), "1");
      for (const filter of ["state/a", "retained", "$saguin/queue/jobs"]) {
        await subscribed(client, filter);
      }
      await broker.line(/moved a job.* reason=expired/);
      await subscribed(client, "will");
      await taken(client, "will", "gone");
      using writer = await WireClient.connected(broker.port);
      for (const topic of ["state/a", "retained"]) await nothingBeforeMarker(client, writer, topic);
      if (provider === "sqlite") {
        await until("the row to go", () => receipts(broker).length === 0);
      }
    });
  }
}

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`M9 retention counts from when an unset clock is right: ${provider}`, () =>
    assertUndatedRetention({ provider }, onSqlite));
}

Deno.test(
  "M9 a bridge's buffer and the centre's table keep the readings of 1970",
  assertUndatedAtCentre,
);

Deno.test("N31 a rollup follows the rows that a clock step moves, also across a kill", () =>
  assertClockSteps(onSqlite));
