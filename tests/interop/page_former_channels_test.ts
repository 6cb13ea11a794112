/** A former channel on the page, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { fill } from "../../bench/support/traffic.ts";
import { restartWith } from "../operations/former_channels.ts";
import { OperatedPlant, PASSWORD } from "../operations/plant.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

Deno.test("05 17.51 the warning of a former channel leads to its drop", async () => {
  await using plant = await OperatedPlant.open();
  await fill(plant.port, 0, 40, () => "plant/kiln/readings");
  await restartWith(plant, "values: {type: append, filter: plant/+/readings}");
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  for (const [width, height] of [[375, 740], [1280, 900]]) {
    await browser.open({ url: plant.url, width, height, user: "ada", password: PASSWORD });
    await browser.until("#problems", "Channel readings is not configured");
    await browser.click("#problems a[href^='#channels']");
    await browser.until("#former-list", "40 records");
    await browser.screenshot(`${SHOTS}former-${width}.png`);
    await assertFits(browser, width);
  }
  await browser.click("#former-list tr:nth-child(2) button.danger");
  await browser.until("dialog", "This deletes 40 records");
  await browser.click("#confirm");
  await browser.until("body", "readings was dropped");
  assert.ok(!(await plant.column("overview/former-channels", "channel")).includes("readings"));
});
