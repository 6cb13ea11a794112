/** Devices that send several kinds of message on one topic, in Chromium. */
import assert from "node:assert/strict";
import { SavingSite } from "../operations/saved/site.ts";
import { Browser } from "./browser.ts";

Deno.test("the page offers, plots and saves the fields of earlier messages", async (t) => {
  await using site = await SavingSite.start();
  await using browser = Browser.start();
  await browser.open({ url: site.url, user: "operator", password: "secret" });
  const open = (topic) => browser.go(`${site.url}#topics?topic=${topic}`);
  const plot = async (field, figures) => {
    await browser.click(`#plot button:text-is('${field}')`);
    await browser.until("#plot .figures", figures);
  };
  const save = async (offer) => {
    await browser.until("#offer", offer);
    await browser.click("#save-history");
    await browser.until("main:not(:has(#keep-history)) .trail", "table ");
  };

  await t.step("a Shelly Pro 3EM without a table, whose energy is never the last", async () => {
    const send = (params) => site.publish("pro3em/events/rpc", { src: "pro3em", params });
    const power = () => send({ "em:0": { total_act_power: 500 } });
    await power();
    await open("pro3em/events/rpc");
    await browser.until("#plot .figures", "^500");
    // The page must not poll between the two messages.
    await browser.evaluate(
      "Object.defineProperty(document, 'hidden', {value: true, configurable: true}), 0",
    );
    await send({ "emdata:0": { total_act: 77 } });
    await power();
    await browser.evaluate("delete document.hidden");
    await plot("params.emdata:0.total_act", "^77");
    await browser.until("#offer-details", "total_act\\b");
    await save("shelly will store");
  });

  await t.step("Tasmota's Zigbee bridge, whose temperature is only in older rows", async () => {
    const send = (values) => site.publish("tele/zb/SENSOR", { ZbReceived: { Pantry: values } });
    await send({ Humidity: 58 });
    await site.save("tele/zb/SENSOR");
    for (const Temperature of [9, 11]) await send({ Temperature, Mode: "eco" });
    for (let i = 0; i < 25; i++) await send({ Humidity: 58 });
    // The broker forgets the earlier messages once another topic is opened.
    await site.get("messages/last", { topic: "another" });
    await open("tele/zb/SENSOR");
    await plot("ZbReceived.Pantry.Temperature", "min 9.*max 11");
    assert.match(await browser.text("[aria-label=Field]"), /Pantry\.Mode/);
    await save("tasmota will get the column Temperature");
    await browser.until("#plot:has(#add-alert) .figures", "min 9.*max 11");
  });
  assert.deepEqual((await browser.heard()).complaints, []);
});
