// The list `values` in the configuration and in the page's file, on a broker in this process.
import assert from "node:assert/strict";
import { InProcessServer, MINUTE, rulesOf, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { PageRequests } from "./page_requests.ts";

const SITE = `
ingest:
  routes:
    - {filter: shellies/+/energy, table: energy, columns: {value: {type: REAL, from: payload}}}
    - {filter: doors/+, table: doors}
    - {filter: radio, table: radio, columns: {id: TEXT, t: {type: REAL, from: probe.t}}}
alerts:
  rules:
    much: {table: energy, value: value, above: 100000}
    open: {table: doors, value: state_contact, not_equals: true}
    warm: {table: radio, by: id, value: t, above: 2931.5}
    any: {table: radio, value: t, below: 0}
values:
  - {topic: shellies/+/energy, name: Energy, unit: kWh, scale: 1/60000}
  - {topic: radio, field: probe.t, unit: °C, scale: 0.1, offset: -273.15}
  - {topic: radio, field: probe.t, by: 7, name: Oven, unit: K, scale: 0.1}
`;

Deno.test("descriptions of values", async (context) => {
  const step = rulesOf(context);
  await using site = await InProcessServer.start({ editsFile: "edits.yaml", more: SITE });
  const page = new PageRequests(site.operationsPort);
  const file = `${site.place.directory}/edits.yaml`;
  /** Returns the value and the text of the alert that a message raises or ends. */
  const told = async (topic, payload) => {
    using phone = await WireClient.connected(site.port, { clientId: "phone" });
    const subscriptions = [{ filter: "$SYS/alerts/#", retainHandling: 2 }];
    await phone.subscribe({ packetId: 1, subscriptions });
    await phone.expect("suback");
    await site.publish([topic, payload]);
    await site.time.pass(SECOND);
    const { value, text } = JSON.parse(
      new TextDecoder().decode((await phone.expect("publish")).payload),
    );
    return [value, text];
  };
  await site.rulesHaveRead();

  await step("give an alert's text its unit, and leave its value and its limit raw", async () => {
    assert.deepEqual(await told("shellies/sauna/energy", "100000.1"), [
      100000.1,
      "Alert much: Energy of shellies/sauna/energy is 1.66667 kWh, above 1.666667 kWh.",
    ]);
    assert.deepEqual(await told("shellies/sauna/energy", "90000"), [
      90000,
      "Resolved much: Energy of shellies/sauna/energy is 1.5 kWh.",
    ]);
  });

  await step("follow the device, and stay raw for a rule that cannot tell it", async () => {
    const texts = [];
    for (const [id, t] of [["7", 3000], ["8", 3000], ["9", -5]]) {
      texts.push((await told("radio", { id, probe: { t } }))[1]);
    }
    assert.deepEqual(texts, [
      "Alert warm: Oven of 7 on radio is 300 K, above 293.15 K.",
      "Alert warm: t of 8 on radio is 26.85 °C, above 20 °C.",
      "Alert any: t of radio is -5, below 0.",
    ]);
  });

  await step("are saved by the page, and stay one line of text on the phone", async () => {
    const value = {
      ...{ topic: "doors/+", field: "state.contact", name: "<b>Barn</b>\ndoor" },
      labels: { true: "=shut", false: "wide\r\nopen" },
    };
    await page.change("set-value", { value: { ...value, name: "first" } });
    assert.deepEqual((await page.change("set-value", { value })).values, [value]);
    assert.deepEqual(await told("doors/barn", { state: { contact: false } }), [
      false,
      "Alert open: ‹b›Barn‹/b› door of doors/barn is wide open, not =shut.",
    ]);
    await site.restart();
    assert.deepEqual((await page.get("edits")).values, [value]);
  });

  await step("change at a reload, which fires and resolves nothing", async () => {
    const firing = async () =>
      (await page.get("alerts")).alerts.map(({ rule, since }) => rule + since);
    const before = await firing();
    assert.ok(await site.reload({ more: SITE.replace("kWh, scale: 1/60000", "Wh, scale: 1/60") }));
    await site.time.pass(MINUTE);
    assert.deepEqual([await firing(), await page.problems()], [before, []]);
    assert.match(
      (await told("shellies/sauna/energy", "120000"))[1],
      /is 2000 Wh, above 1666.67 Wh/,
    );
  });

  await step("are refused with a reason for the form", async () => {
    const before = Deno.readTextFileSync(file);
    for (
      const [value, reason] of [
        [{ topic: "shellies/+/energy", field: "payload" }, /409.*saguin.yaml describes this value/],
        [{ topic: "a", scale: "-1" }, /400.*"scale .*-1.* is no scale/],
        [{ topic: "a", plausible: [3, 1] }, /400.*is no range/],
        [{ topic: "a/#/b" }, /400.*is no topic filter/],
        [{ unit: "W" }, /400.*topic is missing/],
        [{ topic: "a", colour: "red" }, /400.*colour/],
      ]
    ) await assert.rejects(page.change("set-value", { value }), reason);
    await assert.rejects(page.change("remove-value", { value: { topic: "a" } }), /404/);
    assert.equal(Deno.readTextFileSync(file), before);
  });

  await step("come back from the copy of a missing file, beside newer ones", async () => {
    Deno.removeSync(file);
    await site.restart();
    await until("the problem", async () => `${await page.problems()}` === "critical edits_file");
    await page.change("set-value", { value: { topic: "doors/shed", unit: "m" } });
    const { values } = await page.change("put-back");
    assert.deepEqual(values.map(({ topic }) => topic), ["doors/shed", "doors/+"]);
  });

  await step(
    "leave an empty key, once they are removed",
    async () => {
      await page.change("remove-value", { value: { topic: "doors/shed" } });
      await page.change("remove-value", { value: { topic: "doors/+", field: "$.state.contact" } });
      assert.doesNotMatch(Deno.readTextFileSync(file), /^values:\s*[-[]/m);
      await site.restart();
      assert.deepEqual([(await page.get("edits")).values, await page.problems()], [undefined, []]);
    },
  );

  await step("of the configuration win over equal ones of the page's file", async () => {
    Deno.writeTextFileSync(file, "values:\n  - {topic: shellies/+/energy, unit: saved}\n");
    await site.restart();
    assert.match((await told("shellies/sauna/energy", "60"))[1], /is 1 Wh/);
    Deno.writeTextFileSync(file, "values:\n  - {topic: a, unit: m}\n  - {topic: a, name: b}\n");
    await site.stop();
    await assert.rejects(site.start(), /describes the same value as .*edits.yaml:2/);
  });
});
