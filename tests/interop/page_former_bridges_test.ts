/** A former webhook on the page, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { freePort } from "../support/ports.ts";
import { InProcessServer } from "../support/server.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

Deno.test("the warning of a former webhook leads to its drop, though no bridge is left", async () => {
  const office = {
    peer: `http://127.0.0.1:${freePort()}/`,
    topics: [{ direction: "out", filter: "a/#" }],
  };
  await using server = await InProcessServer.start({
    more: `bridges: ${JSON.stringify({ office })}`,
  });
  await server.publish(["a/1", "1"], ["a/2", "2"]);
  server.configure({ more: "" });
  await server.restart();
  await server.reload({ acknowledge: "committed" });
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  const url = `http://127.0.0.1:${server.operationsPort}/`;
  for (const [width, height] of [[375, 740], [1280, 900]]) {
    await browser.open({ url, width, height, user: "operator", password: "secret" });
    await browser.until("#problems", "until a restart[^]*Bridge office is not configured");
    await browser.screenshot(`${SHOTS}former-bridge-problem-${width}.png`);
    await assertFits(browser, width);
    await browser.click("#problems a[href^='#bridges']");
    await browser.until("#former-bridges-list", "2 unsent messages");
    await browser.screenshot(`${SHOTS}former-bridge-${width}.png`);
    await assertFits(browser, width);
  }
  await browser.click("#former-bridges-list button.danger");
  await browser.until("dialog", "This gives up 2 unsent messages");
  await browser.click("#confirm");
  await browser.until("body", "office was dropped");
  assert.deepEqual(await server.problems("former_bridge"), []);
});
