/** A fleet on the page, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { standIn, tell } from "../bridge/gateways.ts";
import { OperatedPlant, PASSWORD } from "../operations/plant.ts";
import { rule, to } from "../bridge/sites.ts";
import { InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const MARKUP = "<img src=x onerror=alert(1)><b>1</b>";

Deno.test("D18.71 down, behind and old gateways come first among 200, and a report is text", async () => {
  await using plant = await OperatedPlant.open();
  using open = new DisposableStack();
  const reports: Record<number, object> = {
    99: { version: "0.6.0" },
    120: { waiting: 12, age: 90 },
    150: { waiting: 41_000, age: 9_000, problems: 1 },
    160: { version: MARKUP, problems: 2 },
  };
  for (let n = 0; n < 200; n++) {
    const gateway = open.use(await standIn(plant, `gw-${n}`));
    await tell(gateway, reports[n]);
    if (n === 77 || n === 180) await gateway.disconnect();
  }
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  for (const [width, height] of [[375, 740], [1280, 900]]) {
    await browser.open({ url: plant.url, width, height, user: "ada", password: PASSWORD });
    await browser.click("nav a[href='#gateways']");
    await browser.until("#gateways-list", "2 down · 2 behind · 1 with problems · 1 old");
    await browser.screenshot(`${SHOTS}gateways-${width}.png`);
    await assertFits(browser, width);
  }
  const first = async (cell: string) =>
    (await browser.texts(`tbody ${cell}`)).slice(0, 7).join(" ");
  assert.equal(await first("th"), "gw-180 gw-77 gw-150 gw-120 gw-160 gw-99 gw-0");
  assert.equal(await first(".badge"), "down down behind behind problems old connected");
  assert.ok((await browser.texts("tbody td")).includes(MARKUP));
  assert.equal(await browser.evaluate("document.querySelectorAll('main img, main b').length"), 0);
  await browser.click("tbody tr:first-child button.danger");
  await browser.click("#confirm");
  await browser.until("#gateways-list h2", "199");
});

Deno.test("D18.74 the centre says in words that a gateway has no worker, or dead letters", async () => {
  await using plant = await OperatedPlant.open();
  await using all = new AsyncDisposableStack();
  for (const [client_id, expiry] of [["gw-idle", "1d"], ["gw-failing", "31s"]]) {
    const up = to(plant, [rule("out", "log/#")], { client_id, keep_alive: "65535s" });
    const gateway = all.use(
      await InProcessServer.start({
        provider: "memory",
        channels: `jobs: {type: queue, job_expires_after: ${expiry}}`,
        more: `bridges: ${JSON.stringify({ up })}`,
      }),
    );
    await until("the link", async () => {
      const [{ state, healing }] = (await gateway.answer("bridges")).bridges;
      return state === "connected" && !healing;
    });
    await gateway.publish(["jobs/valve", "open"]);
    await gateway.time.pass(2 * MINUTE + 10 * SECOND);
  }
  await tell(all.use(await standIn(plant, "gw-odd")), { findings: [["no_worker", MARKUP]] });
  await tell(all.use(await standIn(plant, "gw-0")));
  await using browser = Browser.start();
  await browser.open({ url: plant.url, width: 375, height: 740, user: "ada", password: PASSWORD });
  await browser.until("#problems", "Of 4 gateways, 3 have warnings");
  await browser.click("#problems a[href='#gateways']");
  await browser.until("#gateways-list", "3 with warnings");
  assert.deepEqual(await browser.texts("tbody .badge.warn"), ["warnings", "warnings", "warnings"]);
  const words = [
    "Queue jobs has dead letters",
    "Queue jobs has jobs and no worker",
    "Queue <img src",
  ];
  for (const [at, text] of words.entries()) {
    await browser.click(`tbody tr:nth-child(${at + 1}) button.name`);
    await browser.until("#gateway-findings", text);
    if (at === 0) await browser.screenshot(`${SHOTS}gateway-findings.png`);
    await browser.click("dialog footer button");
  }
});
