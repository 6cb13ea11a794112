/** The overview of a broker with thousands of alerts, in Chromium. */
import assert from "node:assert/strict";
import { AlertSite } from "../alerts/site.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

Deno.test("the overview folds the alerts of a rule, and keeps its problems in sight", async () => {
  await using site = await AlertSite.start({
    rules: {
      battery: { table: "zigbee", value: "battery", below: 10 },
      leak: { table: "plant", value: "leak", equals: 1 },
      unmatched: { table: "zigbee", value: "nothing", above: 0 },
    },
  });
  await site.publish(["plant/cellar", { leak: 1 }]);
  for (let floor = 0; floor < 21; floor++) {
    await site.publish(
      ...Array.from({ length: 100 }, (_, i) => [`zigbee/${floor}/${i}`, { battery: 1 }] as const),
    );
  }
  const durable = { clientId: "sleeper", level: 4, cleanStart: false } as const;
  using sleeper = await WireClient.connected(site.broker.port, durable);
  await sleeper.disconnect();
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operations}/`;
  await browser.open({ url, user: "operator", password: "secret", width: 1200, height: 800 });
  const assertProblemsInSight = async () => {
    await browser.until("#problems", "matches no row");
    const bottom = "document.querySelector('#problems li').getBoundingClientRect().bottom";
    assert.ok(await browser.evaluate(`${bottom} + scrollY < innerHeight`));
  };
  const [line, list] = ["[data-rule=battery] > button", "[data-rule=battery] ul"];

  await browser.until(line, "2,100 alerts of rule battery");
  assert.equal(await browser.text("[aria-label=Alerts] h2"), "2,101 alerts are firing");
  assert.match(`${await browser.texts("#alerts a")}`, /^firing\s*Alert leak: [^,]*$/);
  await assertProblemsInSight();
  await browser.click("nav a[href='#broker']");
  await browser.until("[data-series=connected] .reading", "1 offline");
  await browser.click("nav a[href='#overview']");

  await browser.click(line);
  await browser.until(list, "more firing, besides the first 1000");
  assert.equal((await browser.texts(`${list} li`)).length, 1_001);
  await assertProblemsInSight();
  await browser.click(`${list} li:nth-child(2) button`);
  await browser.click("#confirm");
  await browser.until(line, "2,099 alerts");
  await browser.until(list, "zigbee/10/0 ");
  await browser.evaluate("location.reload()");
  await browser.until(list, "zigbee/10/0 ");
  await browser.click(line);
  await browser.until("[data-rule=battery]:not(:has(ul))", "2,099 alerts");

  assert.deepEqual(await site.get("alerts?rule=leak", "panel"), { alerts: [] });
  assert.deepEqual((await browser.heard()).complaints, []);
});
