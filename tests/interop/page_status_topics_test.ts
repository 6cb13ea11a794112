/** In Chromium, an owner saves the status topics of all devices, and puts one alert on them. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { FirstHour } from "../support/first_hour.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

const KINDS = {
  Tasmota: { filter: "tele/+/LWT", table: "tele", up: "Online", down: "Offline" },
  Shelly: { filter: "+/online", table: "device_status", up: "true", down: "false" },
  ESPHome: { filter: "+/status", table: "device_status", up: "online", down: "offline" },
  Zigbee2MQTT: {
    filter: "zigbee2mqtt/+/availability",
    table: "zigbee2mqtt_availability",
    up: "online",
    down: "offline",
  },
};

Deno.test("one route and one alert serve the status topics of all devices", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  await browser.open({ url, user: operator.userName, ...operator });
  Deno.mkdirSync(SHOTS, { recursive: true });

  for (const [kind, { filter, table, up, down }] of Object.entries(KINDS)) {
    await t.step(kind, async () => {
      const topics = ["washer", "dryer", "pump"].map((name) => filter.replace("+", name));
      const isJson = kind === "Zigbee2MQTT";
      const payloadOf = (state: string) => isJson ? JSON.stringify({ state }) : state;
      for (const topic of topics) await hour.publish(device, topic, payloadOf(up), true);
      await browser.go(`${url}#topics?${new URLSearchParams({ topic: topics[0] })}`);
      if (!isJson) {
        await browser.until(".choices label:nth-child(2)", "^The status of all such .*3 topics");
        await browser.click(`.choices [value='${filter}']`);
      }
      await browser.until("#offer", `^The table ${table} will .*store .*which is 3 topics`);
      await browser.screenshot(`${SHOTS}status-${kind}-save.png`);
      await browser.click("#save-history");
      await browser.click("#plot:has([data-kind]) #add-alert");
      await browser.click(`#seen-values :text-is("${up}")`);
      await browser.screenshot(`${SHOTS}status-${kind}-alert.png`);
      await browser.click("#all-devices");
      await browser.until("#rule-preview", "watch 3 devices, and 0 meet");
      assert.equal(await browser.evaluate("document.activeElement.value"), filter);
      await browser.fill("dialog [name=for]", "");
      await browser.click("#confirm");
      await browser.until("dialog h2", "is saved");

      const will = { topic: topics[2], payload: payloadOf(down), retain: true };
      (await WireClient.connected(hour.port, { ...device, will })).close();
      await browser.go(`${url}#saved`);
      await browser.until("#saved-rules-list li:last-child", "watches 3 devices1 firing");
    });
  }

  await t.step("Saved lists a renamed device as text, and removes its entry", async () => {
    const entry = { id: "tele/pump", name: "<b>Pond</b> pump", hidden: true };
    const change = { change: "set-device", device: entry };
    assert.match(await hour.ask(operator, "/v1/operations/edits", "POST", change), /^200/);
    await browser.until(
      "#saved-devices-list",
      "tele/pumpIt is called <b>Pond</b> pump. It is hidden",
    );
    await browser.screenshot(`${SHOTS}saved-devices.png`);
    await browser.click("#saved-devices-list button");
    await browser.click("#confirm");
    await browser.until("main:not(:has(#saved-devices-list))", "Saved tables");
    assert.deepEqual((await browser.heard()).complaints, []);
  });
});
