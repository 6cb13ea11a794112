/** A scaled month of a cold store's gateway. It needs root, for a small disk, and PostgreSQL. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { AlertSite } from "../../alerts/site.ts";
import type { Random } from "../../support/random.ts";
import { ANSWER_MS, sleep, until } from "../../support/wait.ts";
import { type Kind, Store } from "../ledger/store.ts";
import { PostgresServer } from "../postgresql/support/server.ts";
import { LIMIT, reportingChanges, sensorsWithClocks } from "./devices.ts";
import { HOUR_MS, MonthLedger, PERIOD_MS } from "./ledger.ts";
import { Phone } from "./phone.ts";

const DAYS = 30;
const at = (day: number, hour: number) => 24 * day + hour;

// Most kills fall between the weeks, so that periods have the time to end.
const KILLS = [at(6, 2), at(6, 21), at(13, 3), at(20, 22), at(27, 2), at(28, 9)];
const RELOADS = [2, 5, 9, 12, 16, 19, 24, 26].map((day) => at(day, 15));
const FULL_DISKS = [at(13, 6), at(20, 3)];
const FULL_HOURS = 12;
const POWER_CUT = at(10, 0);
/** On this day another sender uses up the phone's messages. */
const NO_QUOTA = at(27, 0);

const PERIOD = `${PERIOD_MS / 1_000}s`;
const RULES = {
  thaw: { table: "thaw", value: "temp", above: LIMIT },
  warm: { table: "warm", value: "temp", above: LIMIT, for: PERIOD },
  silent: { table: "silent", silent_for: PERIOD },
};

export async function assertMonth(kind: Kind, random: Random): Promise<void> {
  await using server = await PostgresServer.start();
  await using store = await Store.create(kind, server);
  using phone = new Phone();
  await using site = await AlertSite.start(
    { rules: { ...RULES } },
    {
      edit(document) {
        document.broker.storage.providers.store = store.provider;
        document.ingest.routes = Object.keys(RULES).map((table) => (
          { filter: `${table}/+`, table, columns: { ts: "TIMESTAMP", temp: "REAL" } }
        ));
        const hook = phone.webhook(["$SYS/alerts/#"], { format: "raw", keep: "16MiB" });
        document.bridges = { phone: hook };
      },
    },
  );
  const ledger = new MonthLedger();
  const devices = [
    ...sensorsWithClocks(random),
    reportingChanges("warm", "cellar", [at(0, 5), at(8, 0), at(21, 5)]),
    reportingChanges("silent", "retired", [at(0, 5)]),
    reportingChanges("thaw", "door", FULL_DISKS.flatMap((hour) => [hour + 2, hour + 6])),
    // A failed compressor causes more than a burst of messages, just before a kill and a reboot.
    ...Array.from(
      { length: 90 },
      (_, n) => reportingChanges("thaw", `shelf${n}`, [KILLS[0] - 1, at(7, 23)]),
    ),
  ];
  const faults: string[] = [];
  const missed = () => ledger.missed(phone.messages);

  for (let hour = 0; hour < at(DAYS, 0); hour++) {
    if (hour % 24 === 0) phone.beginDay(hour / 24);
    if (hour === NO_QUOTA) phone.leftToday = 0;
    if (hour % 24 === 0 && hour > 0) await restart(site, ledger, "stop", hour === POWER_CUT);
    if (KILLS.includes(hour)) await restart(site, ledger, "kill");
    if (RELOADS.includes(hour)) await reload(site, RELOADS.indexOf(hour));
    if (FULL_DISKS.includes(hour)) await fill(site, store);
    if (FULL_DISKS.includes(hour - FULL_HOURS)) {
      const waiting = await remaining(() => missed().filter((line) => line.includes("/door")));
      faults.push(...waiting.map((line) => `while the disk was full, ${line}`));
      store.free();
      await until("room on the disk", () => takesBallast(site, 3_000));
    }
    const isFull = FULL_DISKS.some((from) => hour >= from && hour < from + FULL_HOURS);
    // Without padding, a reading would fit into the free part of a page.
    const padding = isFull ? ballast(9_000) : {};
    const reports = devices.flatMap((device) => device(hour));
    const [sent, anHour] = [Date.now(), sleep(HOUR_MS)];
    await site.offer(
      ...reports.map(({ topic, payload }) => [topic, { ...payload, ...padding }] as const),
    );
    for (const { measurement } of reports) {
      if (measurement) ledger.measured(measurement, hour, sent, Date.now());
    }
    await anHour;
    ledger.hourPassed();
  }

  phone.beginDay(DAYS);
  faults.push(...await remaining(missed));
  faults.push(...ledger.false(phone.messages).map((it) => `false: ${JSON.stringify(it)}`));
  assert.ok(faults.length === 0, `${faults.length} faults:\n${faults.join("\n")}`);
  assert.ok(ledger.owed("thaw") > 150 && ledger.owed("warm") > 8 && ledger.owed("silent") > 8);
  assert.ok(phone.posts.length > phone.messages.length, "the phone's limits were never reached");
}

/** Gives messages the time to arrive, and returns the faults that are then left. */
async function remaining(faults: () => string[]): Promise<string[]> {
  const end = performance.now() + ANSWER_MS;
  while (faults().length > 0 && performance.now() < end) await sleep(100);
  return faults();
}

async function restart(site: AlertSite, ledger: MonthLedger, how: "stop" | "kill", long = false) {
  await site.broker[how]();
  const from = Date.now();
  if (how === "kill") ledger.periodsSetBack();
  if (long) await sleep(PERIOD_MS);
  ledger.wasDown(from, Date.now());
  await site.broker.startAgain();
  // A broker that took its downtime for silence needs a moment to say so.
  if (long) await sleep(PERIOD_MS / 2);
}

/** Changes the columns, another rule and the webhook by turns. */
function reload(site: AlertSite, n: number): Promise<void> {
  const { ingest, alerts, bridges } = site.document;
  if (n % 3 === 0) { for (const { columns } of ingest.routes) columns[`extra${n}`] = "REAL"; }
  if (n % 3 === 1) alerts.rules.fire = { ...RULES.thaw, above: 60 + n };
  if (n % 3 === 2) bridges.phone.publish_timeout = `${60 + n}s`;
  return site.reload();
}

async function fill(site: AlertSite, store: Store): Promise<void> {
  for (const bytes of [200_000, 9_000, 200]) {
    do store.fill(); while (await takesBallast(site, bytes));
  }
}

async function takesBallast(site: AlertSite, bytes: number): Promise<boolean> {
  const [code] = await site.offer(["thaw/ballast", ballast(bytes)]);
  return code < 0x80;
}

/** PostgreSQL would compress a text that has a pattern. */
function ballast(bytes: number): object {
  return { ballast: randomBytes(bytes / 2).toString("hex") };
}
