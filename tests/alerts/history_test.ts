/** What the broker keeps of the alerts that have ended. */
import assert from "node:assert/strict";
import { Alerts } from "../../src/alerts/alerts.ts";
import { AlertHistory } from "../../src/alerts/history.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { HOUR, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { door, MuteSite, OPEN, ROUTES, rules, WARM } from "./mute_site.ts";

const flap = (name: string) => [door(name, true), door(name, false)];
const warmed = (id: number) => [5, -5].map((temp) => ["radio/pi", { id, temp }] as const);
const stored = (site: MuteSite) =>
  site.sql("SELECT 1 FROM latest_values WHERE topic LIKE 'ended/%'").length;

Deno.test("K32 K33 the history has each ended alert for those who saw it, also after the last rule", async () => {
  await using site = await MuteSite.open({ alerts: undefined });
  assert.deepEqual(await site.history(), []);
  const titled = OPEN.replace("}", ", title: Door, repeat_interval: 1h}");
  await site.reload({
    alerts: rules(titled, WARM),
  });
  await site.rulesHaveRead();
  await site.publish(door("barn", true));
  const [fired] = await site.news();
  assert.equal((await site.news(HOUR)).length, 1);
  await site.publish(door("barn", false));
  const [resolved] = await site.news();
  await site.publish(...warmed(7), door("shed", true));
  await site.news(MINUTE);
  await site.reload({ alerts: undefined });
  await site.restart();
  await site.restart(48 * HOUR);
  await site.restart();

  const all = ["open doors/shed removed", "warm radio/pi 7 resolved", "open doors/barn resolved"];
  assert.deepEqual(await site.history(), all);
  assert.deepEqual(await site.history("", "doorman"), [all[0], all[2]]);
  assert.deepEqual(await site.history("", "viewer"), []);
  assert.deepEqual(await site.history("table=radio"), [all[1]]);
  assert.deepEqual(await site.history("rule=open&topic=doors/shed"), [all[0]]);
  const { rows, total } = await site.answer("alerts/history?page=2&page_size=2");
  assert.deepEqual(
    [total, rows],
    [3, [{
      rule: "open",
      title: "Door",
      topic: "doors/barn",
      table: "doors",
      value_column: "open",
      text: fired.text,
      since: fired.since,
      until: resolved.since,
      ended: "resolved",
    }]],
  );
});

Deno.test("K32 a device's history goes with its rows, whether its rule is in force or not", async () => {
  for (const alerts of [undefined, "rules: {}"]) {
    await using site = await MuteSite.open({ editsFile: "edits.yaml" });
    await site.publish(...warmed(1), ...warmed(2), ...["a", "b", "c"].flatMap(flap));
    if (alerts) await site.reload({ alerts });
    const left = async () => (await site.history()).map((line) => line.split(" ").at(-2)).sort();
    await site.answer("ingest/radio/1", "DELETE");
    assert.deepEqual(await left(), ["1", "2", "doors/a", "doors/b", "doors/c"]);
    await site.answer("ingest/radio/2", "DELETE");
    await site.answer("data?topic=doors/a", "DELETE");
    assert.deepEqual(await left(), ["2", "doors/b", "doors/c"]);

    await site.stop();
    site.configure({ alerts: undefined, ingest: ROUTES.replace(/.*doors.*\n/, "") });
    await site.start();
    await site.answer("data?topic=doors/b", "DELETE");
    assert.deepEqual(await left(), ["2", "doors/c"]);
    const deletion = { change: "delete-table", table: "doors", delete_rows: true };
    assert.equal(await site.status("POST", "/v1/operations/edits", deletion), 200);
    assert.deepEqual([await left(), stored(site)], [["2"], 1]);
  }
});

Deno.test("K32 the history keeps 1,000 entries, 200 of a rule and 20 of an alert", () => {
  const notes = new Map();
  const history = new AlertHistory(
    { noteBeside: (_owner, key, note) => notes.set(key, note) },
    { running: () => 0 },
    () => Infinity,
  );
  const add = (rule: string, count: number, topicOf = (n: number) => `${n}`) => {
    for (let n = 0; n < count; n++) {
      history.add({ rule, topic: topicOf(n), text: "", until: n }, "");
    }
  };
  const counts = () =>
    Object.entries(Object.groupBy(history.all.reverse(), ({ rule }) => rule))
      .map(([rule, { length, 0: { until } }]) => `${rule} ${length} from ${until}`);
  add("leak", 1);
  add("flaps", 2_000, () => "door");
  add("storm", 2_000);
  assert.deepEqual(counts(), ["leak 1 from 0", "flaps 20 from 1980", "storm 200 from 1800"]);
  for (const rule of "abcd") add(rule, 197);
  assert.deepEqual(counts().slice(0, 2), ["flaps 12 from 1988", "storm 200 from 1800"]);
  assert.deepEqual([history.all.length, notes.size], [1_000, 1_000]);
});

Deno.test("K32 an entry shares its alert's transaction, and gives way if storage has no room for both", async () => {
  await using site = await MuteSite.open();
  const [provider] = site.broker.providers.values();
  const submit = provider.submit.bind(provider);
  const writes: string[] = [];
  let hasRoom = true;
  provider.submit = (entry) => {
    const kinds = entry.rows.map(({ message }) => message.topic.split("/")[0]).join(" ");
    if (/device|ended/.test(kinds)) writes.push(kinds);
    if (
      hasRoom ||
      !entry.rows.some(({ message: { topic, payload } }) => /^ended/.test(topic) && payload.length)
    ) {
      return submit(entry);
    }
    queueMicrotask(() => entry.settled(new StorageFailure("full", "a test refuses the write")));
  };
  await site.publish(...flap("a"));
  await site.news();
  assert.deepEqual(writes.splice(0), ["device change", "device change ended"]);

  hasRoom = false;
  await site.publish(...flap("b"));
  await until("the resolution, without a tick", () => site.sql("SELECT 1 FROM told").length === 4);
  assert.deepEqual(writes.splice(0), ["device change", "device change ended", "device change"]);
  hasRoom = true;
  await site.news();
  await until("the second attempt", () => stored(site) === 2);

  hasRoom = false;
  await site.publish(...flap("c"));
  for (let second = 0; second < 3; second++) await site.news();
  assert.equal((await site.history()).length, 3);
  assert.equal(
    site.log.lines.filter(({ msg }) => /refused ended alerts/.test(msg)).length,
    1,
  );
  await site.restart();
  assert.deepEqual(await site.history(), ["open doors/b resolved", "open doors/a resolved"]);
});

Deno.test("K32 the history takes a small share of the room, and gives it up as storage fills", async () => {
  await using site = await MuteSite.open({
    providerKeys: "max_bytes: 1MiB",
    limits: "max_message_size: 16KiB",
    ingest: ROUTES.replace(/\n.*told.*/, ""),
  });
  const fill = (rows: number) =>
    site.publish(...Array(rows).fill(["radio/pi", { more: "x".repeat(900) }]));
  await site.publish(...Array.from({ length: 200 }, (_, n) => flap(`${n % 10}`)).flat());
  await site.time.pass(SECOND);
  await until("a part to be stored", () => stored(site) > 50 && stored(site) < 150);
  // No tick passes, and a refusal would fail the publish.
  while (stored(site) > 0) await fill(10);
  await site.publish(...flap("a"));
  assert.deepEqual([(await site.history()).length, stored(site)], [200, 0]);
});

Deno.test("K32 the history leaves a disk that is nearly full", async () => {
  await using site = await MuteSite.open();
  await site.publish(...flap("a"));
  assert.equal(stored(site), 1);
  const [provider] = site.broker.providers.values();
  const room = { free: 500_000, lacking: 0 };
  Object.defineProperty(provider, "diskRoom", { value: room });
  await site.news();
  assert.deepEqual([(await site.history()).length, stored(site)], [1, 0]);
  room.free = 1e10;
  await site.news();
  await site.restart();
  assert.equal((await site.history()).length, 1);
});

Deno.test("K32 deleting a device takes the names out of the broker's own alerts, ended or not", async () => {
  using opened = new DisposableStack();
  const { open } = Alerts;
  let alerts!: Alerts;
  Alerts.open = async (...all) => alerts = await open(...all);
  opened.defer(() => Alerts.open = open);
  await using site = await MuteSite.open({ alerts: "broker: true" });
  const lost = (subject: string) => ({
    ...{ kind: "loss", subject, atOnce: true },
    ...{ text: "Data is lost", namingText: "Data of doors/a is lost" },
  });
  const texts = async () => (await site.answer("alerts/history")).rows.map(({ text }) => text);
  alerts.found([lost("ended"), lost("firing")]);
  alerts.found([lost("firing")]);
  assert.match(`${await texts()}`, /doors.a is lost/);
  await site.answer("data?topic=doors/a", "DELETE");
  assert.deepEqual(
    site.sql("SELECT 1 FROM latest_values WHERE topic LIKE 'ended/%' AND instr(payload, 'doors')"),
    [],
  );
  alerts.found([]);
  await site.restart();
  assert.deepEqual((await texts()).map((text) => text.split(": ").at(-1)), [
    "Data is lost.",
    "Data is lost.",
  ]);
});

Deno.test("deleting one row of a removed rule's device reads little of the table", async () => {
  await using site = await MuteSite.open();
  await site.publish(...warmed(1), ...Array(1_000).fill(["radio/pi", { id: 2 }]));
  await site.time.leap(HOUR);
  await site.publish(...warmed(3), ["radio/pi", { id: 4 }]);
  await site.reload({ alerts: undefined });
  const [provider] = site.broker.providers.values();
  const store = provider.ingest();
  const scan = store.scan.bind(store);
  let read = 0;
  store.scan = async function* (wanted) {
    for await (const rows of scan(wanted)) yield (read += rows.length, rows);
  };
  for (const id of [1_004, 1_005]) await site.answer(`ingest/radio/${id}`, "DELETE");
  assert.ok(read > 0 && read < 20, `${read}`);
  assert.equal((await site.history()).length, 2);
  await site.answer("ingest/radio/1003", "DELETE");
  assert.deepEqual(await site.history(), ["warm radio/pi 1 resolved"]);
});
