/** One of rtl_433's thermometers gets an alert, and then a new battery, in Chromium. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { FirstHour } from "../support/first_hour.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const TOPIC = "rtl_433/pi/events";

Deno.test("a device is ticked before the first row, gets a rule on silence, and changes its id", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  const send = (id, temperature_C) =>
    hour.publish(device, TOPIC, JSON.stringify({ model: "Nexus-TH", id, temperature_C }));
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const tick = (id) => browser.click(`#rule-devices [value="${id}"]`);
  await send(42, -19);
  await browser.open({
    url: `${url}#topics?topic=${TOPIC}`,
    user: operator.userName,
    ...operator,
    width: 375,
    height: 1200,
  });
  await browser.click("#save-history");
  await browser.click("#plot:has([data-kind]) #add-alert");
  await browser.fill("dialog [name=limit]", "-12");
  await browser.fill("dialog [name=name]", "freezer");
  await tick(42);
  await send(177, 21.1);
  await send(42, -19);
  await browser.until("#rule-devices", "42-19[^]*17721.1");
  await browser.until("#rule-preview", "watch 1 device, and 0 meet");
  await browser.fill("dialog [name=more_devices]", "5");
  await browser.until("#unheard-devices", "of 5\\.");
  await browser.click("dialog [name=silence]");
  await browser.until(
    "dialog pre",
    "devices: \\[42, 5\\][^]*\\n +freezer_silent: .*silent_for: 6h",
  );
  Deno.mkdirSync(SHOTS, { recursive: true });
  await browser.screenshot(`${SHOTS}listed-devices.png`, 1200);
  await browser.fill("dialog [name=silent_for]", "soon");
  await browser.click("#confirm");
  await browser.until("dialog", "Only the alert freezer was saved[^]*Not saved");
  await browser.fill("dialog [name=silent_for]", "2h");
  await browser.click("#confirm");
  await browser.until("dialog", "So is freezer_silent");

  await send(88, -18);
  await browser.go(`${url}#saved`);
  await browser.until("#saved-rules-list", "(42 heard [^]*5 not heard yet[^]*){2}silent for 2h");
  await browser.click('[aria-label="Change the alert freezer"]');
  for (const id of [42, 5, 88]) await tick(id);
  await browser.until("dialog", "freezer_silent also lists 42, 5");
  await browser.click("#confirm");
  await browser.until("#saved-rules-list li", "88 heard");
  assert.equal((await browser.texts("#saved-rules-list li:first-child .heard")).length, 1);
});
