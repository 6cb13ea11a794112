/** The condition `not_equals`, and the title of a rule. */
import assert from "node:assert/strict";
import { example } from "../manual/pages.ts";
import { InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { CLEARED, SINGLE_TABLES, valuesOn } from "../support/single_values.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
const withAlerts = (alerts: object) => ({
  channels,
  more: `${SINGLE_TABLES}alerts: ${JSON.stringify(alerts)}`,
});
const told = (server: InProcessServer) => server.payloads("told").map((text) => JSON.parse(text));
const GONE = { table: "bare", value: "text", not_equals: "Online" };

for (const table of ["bare", "wrapped"]) {
  Deno.test(`not_equals ignores null and a missing value, and an empty message resolves it: ${table}`, async () => {
    await using server = await InProcessServer.start(
      withAlerts({ rules: { gone: { ...GONE, table } } }),
    );
    const topic = `${table}/a`;
    const nothing = [...valuesOn(topic, null), [topic, { other: 1 }]];
    await server.publish(
      ...valuesOn(topic, "Online"),
      ...nothing,
      ...valuesOn(topic, "Offline"),
      ...nothing,
    );
    await server.restart();
    await server.publish(...valuesOn(topic, "lost", CLEARED, false, "Online"));
    await server.stop();
    assert.deepEqual(told(server).map(({ text }) => text), [
      `Alert gone: ${topic} is "Offline", not "Online".`,
      `Resolved gone: ${topic} is empty.`,
      `Alert gone: ${topic} is "false", not "Online".`,
      `Resolved gone: ${topic} is "Online".`,
    ]);
  });
}

Deno.test("a change from equals to not_equals judges the last readings again", async () => {
  const equals = { ...GONE, not_equals: undefined, equals: "Online" };
  await using server = await InProcessServer.start(withAlerts({ rules: { gone: equals } }));
  await server.publish(["bare/a", "Online"], ["bare/b", "Offline"]);
  server.configure(withAlerts({ rules: { gone: GONE } }));
  await server.restart();
  assert.deepEqual((await server.answer("alerts")).alerts.map(({ topic }) => topic), ["bare/b"]);
});

Deno.test("K21 devices with different Wills that die together share one alert of not_equals", async () => {
  await using server = await InProcessServer.start(
    withAlerts({ outage_grace: "15m", rules: { gone: { ...GONE, for: "5s" } } }),
  );
  for (const payload of ["Offline", "false", "lost", "0"]) {
    (await WireClient.connected(server.port, {
      will: { topic: `bare/${payload}`, payload, qos: 1 },
    })).close();
  }
  await until("the Wills", () => server.sql("SELECT 1 FROM bare").length === 4);
  await server.time.pass(10 * SECOND);
  await server.stop();
  assert.deepEqual(told(server).map(({ topic, value }) => [topic, value]), [["", 4]]);
});

Deno.test("K21 exactly three devices that die together get a message each", async () => {
  await using server = await InProcessServer.start(
    withAlerts({ outage_grace: "15m", rules: { gone: { ...GONE, for: "5s" } } }),
  );
  const topics = ["bare/a", "bare/b", "bare/c"];
  for (const topic of topics) {
    const will = { topic, payload: "Offline", qos: 1 };
    (await WireClient.connected(server.port, { will })).close();
  }
  await until("the Wills", () => server.sql("SELECT 1 FROM bare").length === 3);
  await server.time.pass(10 * SECOND);
  await server.stop();
  assert.deepEqual(told(server).map(({ topic }) => topic).sort(), topics);
});

Deno.test("a title stays text in the file, the messages and the answers", async () => {
  const title = `<b>"Freezer"</b> \${env:HOME} it's\r\nbroker: {warm} ❄️`;
  const line = `‹b›"Freezer"‹/b› \${env:HOME} it's broker: {warm} ❄️`;
  await using server = await InProcessServer.start({
    channels,
    more: SINGLE_TABLES,
    editsFile: "edits.yaml",
  });
  const save = (title: string) =>
    server.status("POST", "/v1/operations/edits", {
      change: "add-rule",
      name: "r",
      rule: { ...GONE, title },
    });
  assert.deepEqual([await save("x".repeat(201)), await save(title)], [400, 200]);
  await server.publish(["bare/a", "Offline"]);
  await server.restart();
  assert.equal((await server.answer("edits")).rules[0].rule.title, title);
  assert.equal((await server.answer("alerts")).alerts[0].title, title);
  await server.publish(["bare/a", "Online"]);
  await server.stop();
  assert.deepEqual(told(server).map((alert) => [alert.title, alert.text]), [
    [title, `${line}: bare/a is "Offline", not "Online".`],
    [title, `Resolved: ${line}: bare/a is "Online".`],
  ]);
});

Deno.test("the manual's rule finds a dead Tasmota, and ends when its topic is cleared", async () => {
  const more = example("rfcs/manual/dead-devices.md", "A device with a status topic", "yaml");
  await using server = await InProcessServer.start({ channels, more });
  await server.publish(["tele/dryer/LWT", "Online"], ["tele/washer/LWT", "Offline"]);
  await server.time.leap(3 * MINUTE);
  await server.publish(["tele/washer/LWT", "", { retain: true }]);
  await server.stop();
  assert.deepEqual(told(server).map(({ text }) => text), [
    'A plug is gone: payload of tele/washer/LWT is "Offline", and has not been "Online" for 2m.',
    'Resolved: A plug is gone: payload of tele/washer/LWT is "".',
  ]);
});
