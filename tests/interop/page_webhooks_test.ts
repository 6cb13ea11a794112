/** What the page offers for a webhook that is down, in Chromium. */
import { Receiver } from "../bridge/receiver.ts";
import { BridgeSite, publish } from "../bridge/sites.ts";
import { SECRET } from "../support/guarded.ts";
import { Browser } from "./browser.ts";

Deno.test("the page offers to skip a record that keeps a webhook down", async () => {
  using receiver = new Receiver();
  receiver.answer = ({ records }) => records.some(({ payload }) => payload === "bad") ? 500 : 200;
  const bridges = { hook: receiver.webhook(["log/#"], { retry_max: "1s" }) };
  await using site = await BridgeSite.start({ bridges, actions: true });
  await publish(site, "log/a=bad", "log/a=good");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operations}/#bridges`;
  await browser.open({ url, user: "operator", password: SECRET });
  await browser.until("section.suspect", "next record of log/a");
  await browser.click("section.suspect button");
  await browser.until("dialog", "Skip the refused record of log/a");
});
