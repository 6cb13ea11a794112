/** The broker's own problems on the overview, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { withOldImports } from "../server/deletions/imported.ts";
import { MINUTE, SECOND } from "../support/server.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

Deno.test("imports into new tables share a line, and each alert stands once with its link", async () => {
  await using site = await withOldImports(["climate", "power", "water"], false);
  await site.time.pass(5 * SECOND);
  await site.time.leap(MINUTE);
  await site.time.pass(5 * SECOND);
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  await browser.open({ url, user: "operator", password: "secret", width: 390, height: 740 });
  const links = (selector: string) =>
    browser.evaluate(`[...document.querySelectorAll("${selector} a")].map((a) => a.hash)`);
  const tables = ["climate", "power", "water"].map((table) => `#tables?table=${table}`);

  await browser.until("#problems", "table climate, table power, and table water. .* retention");
  assert.equal((await browser.texts("#problems li:has-text('will delete')")).length, 1);
  await browser.click("#problems .folded > button");
  await browser.until("#problems", "(raise retention_period[^]*its alert began[^]*){3}");
  assert.deepEqual([await links(".folded"), await browser.texts("#alerts")], [tables, []]);
  await assertFits(browser, 390);
  Deno.mkdirSync(SHOTS, { recursive: true });
  await browser.screenshot(`${SHOTS}advice-390.png`, 740);

  await browser.click("#problems .folded li:has-text('table power') button:text-is('Mute')");
  await browser.click("dialog button:text-is('An hour')");
  await browser.until("#problems .folded li", "table power.*muted until");

  await browser.click("nav a[href='#alerts']");
  await browser.click("[data-rule=broker] > button");
  await browser.until("#alerts ul", "table water");
  assert.deepEqual((await links("#alerts") as string[]).sort(), tables);

  // A muted alert stays in view when its problem has ended.
  assert.equal(await site.act("delete-now", { subject: "table:power" }), 200);
  await site.time.pass(5 * SECOND);
  await browser.click("nav a[href='#overview']");
  await browser.until("#alerts .good", "^Now: .* is deleting the rows of table power");
});
