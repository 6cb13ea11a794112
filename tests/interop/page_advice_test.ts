/** The broker's own problems on the overview, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { withOldImports } from "../server/deletions/imported.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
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
  await browser.go(`${url}#overview?alerts=broker`);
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

Deno.test("the page shows every alert of the broker, and the rules", async () => {
  const bridge = (n: number) =>
    `b${n}: {peer: "tcp://127.0.0.1:${down}", client_id: b${n}, topics: [{direction: in, filter: x, topic: y}]}`;
  const down = freePort();
  await using site = new InProcessServer({
    ingest: "routes: [{filter: home/+, table: home}]",
    alerts: "broker: true\noutage_grace: 1s\nrules: {leak: {table: home, value: leak, equals: 1}}",
    more: `bridges: {${[0, 1, 2, 3, 4].map(bridge)}}`,
  });
  await site.start();
  await until("the alerts", async () => {
    await site.time.pass(10 * SECOND);
    return (await site.answer("alerts")).alerts.length >= 5;
  });
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  await browser.open({
    url: `${url}#overview?alerts=broker`,
    user: "operator",
    password: "secret",
  });
  await browser.until("#alerts ul", "(Bridge b[^]*Mute[^]*){2}");
  const [text] = await browser.texts("main");
  assert.deepEqual(text.match(/(?<=Bridge b)\d/g)!.sort().join(""), "01234");
  await browser.go(`${url}#alerts`);
  await browser.until("main", "Rules[^]*When leak");
});
