import assert from "node:assert/strict";
import { plantWithMissedCopies } from "../amqp/support/missing_plant.ts";
import { PASSWORD } from "../operations/plant.ts";
import { Browser } from "./browser.ts";

Deno.test("A72 A74 the page leads from what needs attention to missed copies and suspended bindings, and shows what holds the memory", async () => {
  await using made = await plantWithMissedCopies();
  await using browser = Browser.start();
  await browser.open({ url: made.plant.url, user: "ada", password: PASSWORD });
  await browser.until("#problems", "“dashboard” has missed 2 messages");
  await browser.click("#problems a:has-text('is suspended')");
  await browser.until("#suspended-list", "billing.*amq.topic.*orders");
  await browser.until("#amqp-list", "Missed");
  await browser.click("header a[href='#storage']");
  await browser.until("#holders-list", "of its limit of");
  await browser.until("#holders-list", "amqp messages");
  await browser.until("#owners-list", "Largest users of memory");
  assert.deepEqual((await browser.heard()).complaints, []);
});
