/** A channel's records and the move of a group in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { kept } from "../../bench/support/traffic.ts";
import { OperatedPlant, PASSWORD } from "../operations/plant.ts";
import { left, published, subscribed, takenAll } from "../support/clients.ts";
import { sleep, until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const MARKUP = "<img src=x onerror=alert(1)>";
/** Asia/Kolkata has no summer time. */
const ZONE_MS = 5.5 * 3_600_000;

Deno.test("a record is found by its time, and a group is rewound to it", async (t) => {
  await using plant = await OperatedPlant.open();
  using device = await kept(plant.port, "gateway");
  const write = async (from: number, to: number) => {
    for (let n = from; n <= to; n++) {
      await published(
        device,
        `plant/${n % 2 ? "press" : "kiln"}/readings`,
        `{"n":${n},"celsius":21.5}`,
      );
    }
  };
  await write(1, 40);
  // The field takes whole seconds, so record 41 must be the first of its second.
  const second = Math.floor(Date.now() / 1_000) * 1_000 + 1_000;
  await sleep(second + 20 - Date.now());
  const properties = { contentType: MARKUP, userProperties: [[MARKUP, "A-17\u202e"]] };
  await published(device, `plant/${MARKUP}/readings`, MARKUP, { properties });
  await write(42, 80);
  const filter = "$share/billing/plant/+/readings";
  using member = await kept(plant.port, "billing-1");
  await subscribed(member, filter);
  await takenAll(member, 80);
  const away = await kept(plant.port, "billing-2");
  await subscribed(away, filter);
  await left(away);
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });

  for (const [name, width, height] of [["desktop", 1280, 900], ["phone", 375, 740]] as const) {
    await t.step(name, async () => {
      const shot = async (what: string) => {
        await browser.screenshot(`${SHOTS}records-${name}-${what}.png`);
        await assertFits(browser, width);
      };
      const login = { user: "keeper", password: PASSWORD, timeZone: "Asia/Kolkata" };
      await browser.open({ url: `${plant.url}#channels`, width, height, ...login });
      await browser.until("#channels-list", "readings");
      await shot("channels");
      await browser.click("#channels-list tr:has(button:text-is('readings')) a[href*='channel=']");
      await browser.until("#channel-records tbody tr:first-child", '"n":80');
      await browser.click("button:text-is('Older')");
      await browser.until(
        "#channel-records tbody tr:first-child",
        '"n":60',
      );

      const time = new Date(second + ZONE_MS).toISOString().slice(0, 19).replace(/:00$/, "");
      await browser.fill("[name=time]", time);
      await browser.click("button:text-is('Go')");
      assert.equal(await browser.until("#channel-records [aria-current]", "\\d"), "41");
      await shot("found");
      await browser.click("#channel-records [aria-current]");
      await browser.until("dialog", "Content Type<img[^]*A-17\\\\u202e");
      assert.equal(await browser.text("#payload"), MARKUP);
      await shot("record");

      await browser.click("button:text-is('Move a reader')");
      await browser.choose("[name=reader]", "group:billing/plant/+/readings");
      await browser.until("#outcome", "^40 records will be repeated");
      await shot("move");
      await browser.click("#confirm");
      await browser.until("#notice", "was moved");
      const again = await takenAll(member, 40);
      assert.equal(again[0].topic, `plant/${MARKUP}/readings`);

      await browser.fill("[name=filter]", "plant/kiln/#");
      await browser.until("#channel-records [aria-current]", "^42$");
      assert.doesNotMatch(await browser.text("#channel-records tbody"), /press/);

      await until(
        "the lag",
        async () => (await plant.column("overview/groups", "lag_records"))[0] === 0,
      );
      await browser.click("nav a:text-is('Readers')");
      await browser.until("#groups-list", "billing");
      await shot("readers");
      await browser.click("#groups-list button:text-is('billing')");
      await browser.until("#members", "billing-1connected0billing-2offline");
      await shot("members");
      await browser.click("dialog button:text-is('Move')");
      await browser.until("#outcome", "^80 records will be repeated");
      await shot("time");
      await browser.choose("dialog [name=kind]", "end");
      await browser.until("#outcome", "^No record will be");
      assert.equal(await browser.evaluate("document.images.length"), 0);
      assert.deepEqual((await browser.heard()).complaints, []);
    });
  }
});
