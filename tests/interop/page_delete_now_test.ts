/** A delayed deletion on the page, in Chromium. The screenshot stays below run/operations. */
import { fileURLToPath } from "node:url";
import { RetentionSite } from "../server/deletions/site.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

Deno.test("Delete now asks, and then deletes what its problem names", async () => {
  await using site = await RetentionSite.withHistory();
  await site.reload({ ingest: site.keeping("30m").ingest });
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  await browser.open({ url, user: "operator", password: "secret", width: 390, height: 740 });
  await browser.until("#problems", "rows of table t");
  Deno.mkdirSync(SHOTS, { recursive: true });
  await browser.screenshot(`${SHOTS}delete-now.png`);
  await assertFits(browser, 390);
  await browser.click("#problems li:has-text('of table t') button:text-is('Delete now')");
  await browser.until("dialog", "older than 30 minutes. This cannot be undone");
  await browser.click("#confirm");
  await site.comesToHold(site.subjects.slice(0, -1));
  await browser.until("#problems", "^(?!.*of table t).*of rollup hours");
});
