/** What a new user does in Chromium, from the first messages of two devices to an alert at a webhook. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { DOCUMENTED } from "../alerts/documented_devices.ts";
import { Receiver } from "../bridge/receiver.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const TITLE = '<img src=x onerror="alert(1)"> ${env:HOME} it\'s bad';

/** `ofTable` and `ofRule` are the one choice from a menu, and `by` names the bad device. */
const WALKS = {
  "Telegraf's lines": { field: "fields_used_percent", above: "90", by: "sda1" },
  "Telegraf's JSON": { field: "fields_used_percent", above: "90", by: "sda1" },
  EdgeX: { field: "value", above: "-12", by: "Freezer-A" },
  Meshtastic: { field: "payload_battery_level", below: "20", ofRule: "from", by: "2130636301" },
  Domoticz: { field: "svalue1", above: "40", ofTable: "idx", by: "5" },
  Tasmota: { stores: "tele/#", watches: "tele/+/LWT" },
  Shelly: { stores: "shellies/#", watches: "shellies/+/online" },
  Homie: { stores: "homie/#", watches: "homie/+/$state" },
};

export const WALKS_OF_CI = ["Meshtastic", "Tasmota"];
export const OTHER_WALKS = Object.keys(WALKS).filter((name) => !WALKS_OF_CI.includes(name));

export async function walkToAlerts(t: Deno.TestContext, names: readonly string[]): Promise<void> {
  using receiver = new Receiver();
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const told = () => receiver.posts.map(({ body }) => JSON.parse(String(body)));
  Deno.mkdirSync(SHOTS, { recursive: true });
  const shot = (name: string) =>
    browser.screenshot(`${SHOTS}alert-${name.replace(/\W+/g, "-")}.png`);

  await t.step("the page's lines for a phone are pasted, and take a test", async () => {
    await browser.open({ url: `${url}#alerts`, user: operator.userName, ...operator });
    await browser.until("#alert-receivers", "No webhook, bridge or subscriber");
    await shot("phone");
    const lines = await browser.text("#alert-receivers pre");
    hour.edit((text) =>
      text + lines.replace("https://ntfy.sh", `http://127.0.0.1:${receiver.port}`)
    );
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    await browser.click("#send-test");
    const shown = await browser.until("#alert-receivers", "The webhook phone took the test");
    assert.doesNotMatch(shown, /full disk|127.0.0.1/);
    assert.doesNotMatch(shown, /subscribe/);
    await browser.click("#phone-lines summary");
    await browser.until(
      "#phone-lines",
      `already posts[^]*${/saguin-\w+/.exec(lines)![0]}[^]*phone_2:`,
    );
    assert.deepEqual(told().map(({ state }) => state), ["test"]);
  });

  for (const name of names) {
    await t.step(name, async () => {
      const { topics, topics: [topic], message, isStatus } = DOCUMENTED[name];
      const { field = "", above, below, by, ofTable, ofRule, stores, watches } = WALKS[name];
      const send = (i: number, isBad = false) =>
        hour.publish(device, topics[i], message(i, isBad), isStatus);
      const report = async () => {
        for (const i of [0, 1, 0, 1, 0, 1]) await send(i);
      };
      receiver.posts.length = 0;

      await send(0);
      await browser.go(`${url}#topics?${new URLSearchParams({ topic })}`);
      await browser.until("#keep-history", "will store");
      await report();
      await browser.open({
        url: `${url}#topics?${new URLSearchParams({ topic })}`,
        user: operator.userName,
        ...operator,
      });
      if (stores) await browser.click(`.choices [value='${stores}']`);
      if (ofTable) {
        await browser.click("#device-fields summary");
        await browser.click(`#device-fields [value=${ofTable}]`);
        await browser.until("#keep-history", `kept apart by ${ofTable}`);
        await shot("table");
      }
      await browser.click("#save-history");
      await browser.until("main:not(:has(#save-history)) .trail", "table ");

      await browser.go(`${url}#topics?${new URLSearchParams({ topic, field })}`);
      await browser.click("#add-alert");
      await browser.until("#rule-preview", "not yet watched");
      await report();
      if (isStatus) {
        await browser.fill("dialog [name=topic]", watches);
        await browser.click(`#seen-values :text-is("${message(0, false)}")`);
        await browser.until("dialog pre", `not_equals: ${message(0, false)}, for: 2m`);
      } else {
        await browser.choose("dialog [name=condition]", above ? "above" : "below");
        await browser.fill("dialog [name=limit]", above ?? below);
        await browser.hover(`#limit-plot [aria-label$='a line at ${above ?? below}']`);
      }
      if (ofRule) {
        await browser.until(
          "#rule-preview",
          `watch 1 device[^]*differ in ${ofRule} [^]*share one alert`,
        );
        await browser.until("dialog [name=by]", `${ofRule}: ${by}, `);
        await browser.choose("dialog [name=by]", ofRule);
      }
      await browser.until("#rule-preview", "watch 2 devices, and 0 meet");
      assert.deepEqual(await browser.texts("#rule-preview .warn"), []);
      await shot(name);
      await browser.fill("dialog [name=for]", "1s");
      await browser.fill("dialog [name=title]", `${name} ${TITLE}`);
      await browser.click("#confirm");
      await browser.until("dialog", "is saved[^]*Alerts go to:The webhook phone");

      if (isStatus) {
        const will = { topic, payload: message(0, true), retain: true };
        (await WireClient.connected(hour.port, { ...device, will })).close();
      } else await send(0, true);
      await send(1);
      await until("the alert", () => told()[0]);
      await browser.go(`${url}#overview`);
      assert.ok((await browser.until("#alerts", name)).includes(TITLE));
      await browser.go(`${url}#saved`);
      assert.ok(
        (await browser.until(
          "#saved-rules-list li",
          `${name}.*watches 2 devices1 firinglast reading`,
        )).includes(TITLE),
      );
      await shot("saved");
      await report();
      await until("the resolution", () => told()[1]);
      assert.deepEqual(
        told().map((alert) => [alert.state, alert.topic, alert.by, alert.title]),
        ["firing", "resolved"].map((state) => [state, topic, by, `${name} ${TITLE}`]),
      );
      assert.deepEqual((await browser.heard()).complaints, []);
    });
  }

  await t.step("a saved rule follows a renamed device", async () => {
    const { topics: [topic], message } = DOCUMENTED[names.at(-1)];
    const renamed = topic.split("/").with(1, "renamed").join("/");
    await browser.click("#saved-rules-list li:last-child button:text-is('Change')");
    await browser.fill("dialog [name=topic]", renamed);
    await browser.click("#confirm");
    await browser.until("#saved-rules-list", "watches 0 devices0 firingno reading yet");
    await hour.publish(device, renamed, message(0, true));
    await browser.until("#saved-rules-list", "watches 1 device1 firing");
  });
}
