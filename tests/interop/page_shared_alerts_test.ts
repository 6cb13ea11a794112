/** Rules that are saved before their devices have shown themselves, in Chromium. */
import assert from "node:assert/strict";
import { DOCUMENTED } from "../alerts/documented_devices.ts";
import { FirstHour } from "../support/first_hour.ts";
import { Browser } from "./browser.ts";

Deno.test("the page warns of a rule that would miss a device", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  await browser.open({ url, user: operator.userName, ...operator, width: 390 });
  const show = (topic: string, field = "") =>
    browser.go(`${url}#topics?${new URLSearchParams({ topic, field })}`);
  const report = async ({ topics, message }, ...devices: number[]) => {
    for (const i of devices) await hour.publish(device, topics[i], message(i, false));
  };
  const save = async () => {
    await browser.click("#save-history");
    await browser.until("main:not(:has(#save-history)) .trail", "table ");
  };
  const begin = async (devices, field?: string) => {
    await report(devices, 0);
    await show(devices.topics[0], field);
    await browser.until("#keep-history", "will store");
  };

  await t.step("a UUID is doubted at once, and left once there are rows", async () => {
    await begin(DOCUMENTED.EdgeX);
    await save();
    await browser.click("#add-alert");
    await browser.until("#rule-preview", "not yet watched[^]*No value of id has come twice");
    await report(DOCUMENTED.EdgeX, 0, 1, 0, 1);
    await browser.until("dialog pre", "by: deviceName");
  });

  await t.step("Saved names a rule whose topic has got a second device", async () => {
    await begin(DOCUMENTED.Meshtastic, "payload.battery_level");
    await save();
    await browser.click("#add-alert");
    await browser.click("#confirm");
    await browser.until("dialog", "No webhook, bridge or subscriber receives this alert");
    await report(DOCUMENTED.Meshtastic, 0, 1, 0, 1);
    await browser.go(`${url}#saved`);
    await browser.until("#saved-rules-list", "nobody receives it.*may share one alert");
    assert.equal(await browser.evaluate("document.documentElement.scrollWidth"), 390);
  });

  await t.step("a topic without the tags of its table is plotted and watched", async () => {
    await begin(DOCUMENTED["Telegraf's JSON"]);
    await report(DOCUMENTED["Telegraf's JSON"], 1, 0, 1);
    await browser.until("#device-fields summary", "tags.device");
    await save();
    const memory = {
      name: "mem",
      tags: { host: "gateway" },
      fields: { used_percent: 41.5 },
      timestamp: Math.floor(Date.now() / 1_000),
    };
    await hour.publish(device, "hosts/gateway/mem", JSON.stringify(memory));
    await show("hosts/gateway/mem", "fields_used_percent");
    await browser.until("#plot .figures", "^41.5.*values 1");
    await browser.click("#add-alert");
    await browser.until("#rule-preview", "watch 1 device");
  });

  await t.step("a wrong case is named, and so is a topic beyond the table", async () => {
    await begin(DOCUMENTED.Tasmota);
    await save();
    await report(DOCUMENTED.Tasmota, 0, 1);
    await browser.click("#add-alert");
    await browser.fill("dialog [name=limit]", "online");
    await browser.fill("dialog [name=topic]", "tele/+/LWT");
    await browser.until(
      "#rule-preview",
      "send Online, which is not online[^]*stores only tele/washer/",
    );
  });
});
