import assert from "node:assert/strict";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";
import { storeRows } from "../../../src/storage/notes/rows.ts";
import { message } from "../../storage/conformance/subject.ts";
import { openDatabase } from "../../support/database.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { WireClient } from "../../support/wire.ts";
import { exportsEachOnce, iso } from "./periods.ts";
import { parsed } from "./site.ts";

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`S422 exports of consecutive periods have each record and dead letter once, on ${provider}`, () =>
    exportsEachOnce(provider));
}

const channels = "log: {type: append}\njobs: {type: queue}";

/** Stores records that came, or letters of older jobs that died, so many seconds ago. */
async function filled(server: InProcessServer, name: string, ages: readonly number[]) {
  const channel = server.broker.routes.channel(name);
  assert.ok(channel?.kind === "append");
  const { store, provider } = channel;
  const ago = (seconds: number) => server.now - seconds * 1_000;
  const messageOf = (age: number) =>
    name === "log"
      ? message("log/a", "x", { timestamp: fromMilliseconds(ago(age)) })
      : message("jobs/__dlq/a", "x", {
        timestamp: fromMilliseconds(server.now - 9 * HOUR),
        headers: [["saguin-dlq-at", iso(ago(age))]],
      });
  await storeRows(
    provider,
    ages.map((age) => ({ kind: "append", store, message: messageOf(age), offset: 0 })),
  );
  const exporting = (from: number, ...flags: string[]) =>
    outcomeOf([
      "--export",
      server.place.database,
      "--channel",
      name,
      "--from",
      iso(ago(from)),
      ...flags,
    ]);
  const offsets = async (from: number, to = 0) => {
    const { code, stdout } = await exporting(from, "--to", iso(ago(to)));
    return code === 0 ? parsed(stdout).map(({ offset }) => offset) : "fails";
  };
  return { store, ago, exporting, offsets };
}

Deno.test("S422 the browser and seek-reader go by the time of death, and a client by the job's", async () => {
  await using server = await InProcessServer.start({ channels });
  const ages = Array.from({ length: 900 }, (_, n) => n === 300 ? 200 : 1_000 - n);
  const { ago } = await filled(server, "jobs__dlq", ages);
  // The later searches take the shortcuts that the first has left.
  for (const age of [1, 150, 200, 199, 500, 745, 744, 2_000]) {
    const page = await server.answer(`messages/channel?channel=jobs__dlq&at=${age}s`);
    assert.equal(page.found, ages.findIndex((each) => each <= age) + 1 || null, `${age}`);
    const [{ offset, time, died_at }] = page.rows;
    assert.deepEqual([time, died_at], [server.now - 9 * HOUR, ago(ages[offset - 1])]);
  }
  using client = await WireClient.connected(server.port, {
    clientId: "r",
    properties: { sessionExpiry: 60 },
  });
  await client.publish({ topic: "$saguin/consumer/jobs__dlq/seek", payload: "150s", qos: 0 });
  assert.equal(new TextDecoder().decode((await client.expect("publish")).payload), "901");
  assert.equal(
    await server.act("seek-reader", { channel: "jobs__dlq", reader: "mqtt:r", to: "150s" }),
    200,
  );
  using database = openDatabase(server.place.database);
  assert.equal(
    database.prepare("SELECT offset FROM positions WHERE channel = 'jobs__dlq'").get()!.offset,
    851,
  );
});

Deno.test("S422 an erased or damaged dead letter hides no loss from an export", async () => {
  await using server = await InProcessServer.start({ channels });
  const { store, offsets } = await filled(server, "jobs__dlq", [90, 80, 70, 60, 50, 40]);
  await store.erase([2]);
  await store.removeMany([1]);
  assert.equal(await offsets(90), "fails");
  assert.deepEqual(await offsets(89, 50), [3, 4]);
  using database = openDatabase(server.place.database);
  database.exec("UPDATE records SET payload = x'00' WHERE offset = 4");
  assert.equal(await offsets(65, 55), "fails");
  assert.deepEqual(await offsets(45), [6]);
});

Deno.test("S421 after a deletion that kept no times, only a time after the next one is accepted", async () => {
  await using server = await InProcessServer.start({ channels });
  const { store, offsets } = await filled(server, "log", [900, 10, 800]);
  await store.removeMany([1]);
  assert.deepEqual(await offsets(60), [2, 3]);
  await server.stop();
  {
    using database = openDatabase(server.place.database);
    database.exec("DELETE FROM records WHERE offset = 2");
    database.exec("UPDATE channels SET floor = 3, bytes = bytes / 2 WHERE name = 'log'");
  }
  await server.start();
  await (await filled(server, "log", [700])).store.removeMany([3, 4]);
  assert.equal(await offsets(60), "fails");
  await server.restart(HOUR);
  assert.deepEqual(await offsets(60), []);
});

Deno.test("S420 an export warns if an older record has outlived one of its period", async () => {
  await using server = await InProcessServer.start({ channels });
  const { store, exporting } = await filled(server, "log", [10, 900]);
  await store.removeMany([1]);
  const { code, stderr } = await exporting(60);
  assert.equal(code, 0);
  assert.match(stderr, /the export may lack records/);
  assert.equal((await exporting(9)).stderr, "");
});

Deno.test("S421 after a deletion that kept no times, a time among the remaining dead letters still works", async () => {
  await using server = await InProcessServer.start({ channels });
  const { store, offsets } = await filled(server, "jobs__dlq", [90, 80, 70]);
  await store.removeMany([1]);
  using database = openDatabase(server.place.database);
  database.exec("DELETE FROM latest_values WHERE channel = '$saguin/deleted-times'");
  assert.equal(await offsets(85), "fails");
  await store.erase([2]);
  assert.equal(await offsets(75), "fails");
  await store.erase([3]);
  assert.deepEqual(await offsets(60), []);
});

Deno.test("S423 a retried or purged letter is no gap for an operator, and one that retention took is", async () => {
  await using server = await InProcessServer.start({ channels });
  const { store, offsets, exporting } = await filled(server, "jobs__dlq", [90, 80, 70, 60]);
  const from = async (place: string) =>
    (await outcomeOf([
      "--export",
      server.place.database,
      "--channel",
      "jobs__dlq",
      "--from",
      place,
    ])).code;
  await store.trim(0n, 0, 2);
  assert.equal(await server.act("retry-dead-letters", { queue: "jobs", id: 2 }), 200);
  assert.equal(await server.act("purge-dead-letters", { queue: "jobs", id: 3 }), 200);
  assert.equal(store.floor(), 4);
  assert.deepEqual([await offsets(95), await offsets(85)], ["fails", [4]]);
  assert.equal((await exporting(85)).stderr, "");
  assert.deepEqual([await from("1"), await from("2")], [1, 0]);
  assert.equal(await server.act("purge-dead-letters", { queue: "jobs", id: 4 }), 200);
  assert.deepEqual(await offsets(85), []);
});
