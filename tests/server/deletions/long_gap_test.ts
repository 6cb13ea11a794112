/** What a start deletes when the broker has not run for over seven days, or its clock says so. */
import assert from "node:assert/strict";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";
import { left, subscribed, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { command } from "../../support/same_thread.ts";
import { DAY, HOUR, InProcessServer, MINUTE } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { connect } from "../../wire/delivery/passed_sessions.ts";
import { RetentionSite } from "./site.ts";

const DECADE = 3_650 * DAY;
const NEVER = 0xffff_ffff;

/** Sets the wall clock so far from the true time. */
function setClock({ time }: InProcessServer, offByMs: number) {
  delete time.wall;
  const right = time.wall.bind(time);
  time.wall = () => right() + fromMilliseconds(offByMs);
}

async function boot(server: InProcessServer, offByMs: number) {
  await server.stop();
  setClock(server, offByMs);
  await server.start();
}

for (const provider of ["sqlite", "memory"]) {
  Deno.test(`what a long gap has made too old waits for one day of running, whatever gaps follow (${provider})`, async () => {
    await using site = await RetentionSite.withHistory({ provider }, 25 * DAY);
    await site.restart(8 * DAY);
    await site.assertWaits(24);
    assert.match(
      (await site.problems("delayed_deletion"))[0],
      /Retention will delete .* after a gap of over 7 days .* correct a wrong clock/,
    );
    await site.run(10 * HOUR);
    await site.restart(30 * DAY);
    await site.assertWaits(14);
    await site.run(10 * HOUR);
    await boot(site, DECADE);
    await site.assertWaits(4);
    await site.run(4 * HOUR);
    await site.comesToHold([]);
  });
}

Deno.test("deletion markers wait after a gap without an alert, unless their period was shortened", async () => {
  const state = (keys = "") => ({ channels: `state: {type: latest, ${keys}}` });
  await using site = await InProcessServer.start(state());
  await site.publish(["state/door", "locked"]);
  await site.publish(["state/door", ""]);
  await site.restart(9 * DAY);
  assert.deepEqual(await site.problems("delayed_deletion"), []);
  assert.ok(site.broker.deletions.leftMs("channel:state") > 0);
  await site.reload(state("deletion_retention_period: 1h"));
  assert.match(`${await site.problems("delayed_deletion")}`, /markers .* take the change back/);
});

Deno.test("the alert after a gap names the key of dead letters", async () => {
  await using site = await RetentionSite.withHistory({}, 25 * DAY);
  await site.restart(8 * DAY);
  const { text } = [...site.broker.deletions.problems()]
    .find(({ subject }) => subject === "channel:jobs__dlq");
  assert.match(text, /raise dlq_retention_period$/);
});

Deno.test("a gap of seven days, or one without delay_deletions, delays nothing", async () => {
  for (const [delayDeletions, days] of [[undefined, 7], [false, 100]]) {
    await using site = await RetentionSite.withHistory({ delayDeletions }, 25 * DAY);
    await site.restart(days * DAY);
    assert.deepEqual(site.waiting, []);
    await site.comesToHold([]);
  }
});

Deno.test("a clock that is wrong at every boot deletes nothing, and retention works while it is right", async () => {
  await using site = await RetentionSite.withHistory({}, 25 * DAY);
  for (const putRight of ["while running", "by a restart", "while running"]) {
    await boot(site, DECADE);
    await site.assertWaits(24);
    // The next boot must not take the time of this record for that of the last run.
    await site.publish(["log/b", "1"]);
    await site.run(20 * HOUR);
    if (putRight === "by a restart") await boot(site, 0);
    else {
      setClock(site, 0);
      site.broker.deletions.followStep();
    }
    assert.deepEqual([site.waiting, await site.holding()], [[], site.subjects]);
  }
  await site.run(6 * DAY);
  await until("retention", () => site.broker.routes.channel("log").store.floor() > 1);
});

Deno.test("a shorter retention goes on waiting when the clock is put right", async () => {
  await using site = await RetentionSite.withHistory();
  await site.reload(site.keeping("2d"));
  await site.run(4 * HOUR);
  await boot(site, DECADE);
  await site.assertWaits(20);
  setClock(site, 0);
  await site.run(MINUTE);
  await site.assertWaits(20);
  assert.match((await site.problems("delayed_deletion"))[0], /take the change back/);
});

Deno.test("an old backup waits, and a recent one of a broker that has run for long does not", async () => {
  await using site = await RetentionSite.withHistory({}, 0);
  for (let day = 0; day < 25; day++) {
    await site.publish(["other", "1", { retain: true }]);
    await site.run(DAY);
  }
  const backup = `${site.place.directory}/backup.db`;
  site.sql(`VACUUM INTO '${backup}'`);
  for (const [days, waiting] of [[6, []], [2, site.subjects]]) {
    await site.run(days * DAY);
    await site.stop();
    assert.equal((await command("--restore", backup, site.place.database)).code, 0);
    await site.start();
    assert.deepEqual(site.waiting, waiting);
  }
  await site.assertWaits(24);
});

Deno.test("data without a note of the last run shows the gap by its own times", async () => {
  await using site = await RetentionSite.withHistory({ delayDeletions: false }, 25 * DAY);
  await site.restartWith({ delayDeletions: undefined }, 8 * DAY);
  await site.assertWaits(24);
});

Deno.test("an idle broker does not write down that it runs", async () => {
  await using server = await InProcessServer.start();
  const noted = () => server.sql("SELECT payload FROM latest_values WHERE topic = 'ran'").join();
  const atStart = noted();
  const { commits } = server.broker.providers.get("store").statistics();
  for (let day = 0; day < 3; day++) await server.time.leap(DAY);
  await server.broker.providers.get("store").flush();
  assert.equal(server.broker.providers.get("store").statistics().commits, commits);
  assert.ok(atStart !== "" && noted() === atStart);
});

async function leave(server: InProcessServer, id: string, options, filter = "valve/#") {
  const { client } = await connect(server, id, options);
  await subscribed(client, filter);
  await left(client);
}

Deno.test("the broker's limit on sessions waits, and what a client or publisher chose does not", async () => {
  await using server = await InProcessServer.start({ channels: "log: {type: append}" });
  await leave(server, "old", { level: 4 });
  await leave(server, "back", { level: 4 });
  await leave(server, "capped", { properties: { sessionExpiry: NEVER } });
  await leave(server, "chose", { properties: { sessionExpiry: 30 * 86_400 } });
  await leave(server, "member", { properties: { sessionExpiry: 0 } }, "$share/g/log/#");
  await server.publish(
    ["valve/a", "open", { properties: { messageExpiry: 3_600 } }],
    ["valve/a", "shut"],
  );
  const kept = () =>
    [
      ...server.broker.sessions.values().map(({ clientId }) => clientId),
      ...[...server.broker.groups.readers()].map(({ group }) => group.name),
    ].sort();
  await server.restart(40 * DAY);
  assert.deepEqual(kept(), ["$share/g/log/#", "back", "capped", "old"]);
  assert.match((await server.problems("delayed_deletion"))[0], /of 4 absent .*max_session_expiry/);
  await server.time.leap(20 * HOUR);
  await server.restart(10 * DAY);
  {
    using back = await connect(server, "back", { level: 4 });
    assert.deepEqual((await takenAll(back.client, 1)).map(text), ["shut"]);
  }
  await server.time.leap(4 * HOUR - MINUTE);
  assert.equal(kept().length, 4);
  await server.time.leap(MINUTE);
  await until("the expiry", () => kept().join() === "back");
});

Deno.test("a session keeps its true time when a wrong clock is put right", async () => {
  await using server = await InProcessServer.start();
  await leave(server, "valve", { level: 4 });
  await boot(server, 20 * DAY);
  setClock(server, 0);
  await server.time.leap(MINUTE);
  await server.time.leap(29 * DAY);
  assert.ok(server.broker.sessions.get("valve"));
  await server.time.leap(DAY);
  await until("the expiry", () => server.broker.sessions.get("valve") === undefined);
});
