/** A site's saved history on a phone, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { SavingSite } from "../operations/saved/site.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

Deno.test("history is saved, grows and comes back in a browser 390 pixels wide", async (t) => {
  await using site = await SavingSite.start({
    channels: "log: {type: append}",
    ingest: "routes: [{filter: own/+, table: own, columns: {t: REAL}}]",
  });
  await using browser = Browser.start();
  await browser.open({
    url: site.url,
    user: "operator",
    password: "secret",
    width: 390,
    height: 664,
  });
  Deno.mkdirSync(SHOTS, { recursive: true });
  const shot = (name) => browser.screenshot(`${SHOTS}history-${name}.png`);
  const open = (topic) => browser.go(`${site.url}#topics?topic=${topic}`);
  const save = async (offer) => {
    await browser.until("#offer", offer);
    await browser.click("#save-history");
    await browser.until("main:not(:has(#keep-history)) .trail", "table ");
  };

  await t.step("a status is on the first screen, and Save stores no other topic", async () => {
    const report = async () => {
      await site.publish("porch/status", "online");
      await site.publish("porch/debug", "[D][sensor:094]: Sending state");
    };
    await report();
    await open("porch/status");
    await browser.until("#offer", "will store porch/status, in about");
    assert.equal(await browser.text("#message pre"), "online");
    assert.ok(
      await browser.evaluate(
        "document.querySelector('#message pre').getBoundingClientRect().bottom + scrollY < innerHeight",
      ),
    );
    assert.doesNotMatch(await browser.text("#keep-history"), /filter:|SD card/);
    await shot("status");
    await save("porch/status");
    await report();
    assert.deepEqual(await site.sql("SELECT _topic FROM porch"), ["porch/status"]);
  });

  await t.step("a plot keeps its readings through Save, wherever they are stored", async () => {
    await site.publish("home/hall", { t: 20 });
    await site.save("home/hall");
    for (
      const [topic, offer] of [
        ["home/plug", "home will get the column power"],
        ["own/plug", "own_plug will"],
        ["log/plug", "log will"],
      ]
    ) {
      for (const power of [70, 50]) await site.publish(topic, { power });
      await open(topic);
      await save(offer);
      await site.publish(topic, { power: 60 });
      await open(`${topic}&from=-1d`);
      await browser.until("#plot:has(#add-alert) .figures", "min 50.*max 70.*values 3$");
    }
  });

  await t.step("Delete history names what it empties", async () => {
    await browser.click("button:text-is('Delete history')");
    await browser.until("#emptied", "^the table log, with its rollupsthe channel log$");
    await shot("delete");
    await browser.press("Escape");
  });

  await t.step(
    "a further table is plotted while it has older figures than the grown one",
    async () => {
      const rollups = [{ table: "plug_hourly", by: ["_topic"], values: ["power"] }];
      const route = { filter: "home/plug", table: "plug", columns: { power: "REAL" }, rollups };
      await site.change("add-route", { route });
      await site.sql(
        `INSERT INTO plug (_topic, _received_at, doc) VALUES ('home/plug', ${
          Date.now() - 86_400_000
        }, '{"power": 7}')`,
      );
      await open("home/plug");
      await browser.until("#plot .figures", "min 7");
    },
  );

  await t.step("a further field in line protocol can be plotted and saved", async () => {
    await site.publish("telegraf/mem", "mem,host=pi used=9i");
    await site.save("telegraf/mem");
    await site.publish("telegraf/disk", "disk,host=pi used=8i,free=3i");
    await open("telegraf/disk");
    await browser.click("#plot button:text-is('fields.free')");
    await save("telegraf will get the column fields.free");
    await browser.until("#plot:has(#add-alert) .figures", "^3");
  });

  await t.step("a lost file is put back, and a removed table is deleted", async () => {
    await site.remove({ table: "own_plug", filter: "own/plug" });
    await site.restart(() => Deno.removeSync(site.file));
    await browser.go(`${site.url}#overview`);
    await browser.until("#problems", "critical.*file is missing, so 5 saved tables");
    await shot("missing");
    await browser.click("#problems button:text-is('Put back')");
    await browser.until("dialog", "porch, home, log");
    await browser.click("#confirm");
    await browser.until("#problems", "^(?!.*file is missing)");
    await browser.go(`${site.url}#saved`);
    await browser.until("#removed-tables-list", "own_plugAbout 1 row in");
    await shot("saved");
    await browser.click("button[aria-label='Delete the table own_plug']");
    await browser.click("#confirm");
    await browser.until("main:not(:has(#removed-tables-list))", "Saved tables");
    assert.deepEqual([await site.removed(), await site.sql("SELECT count(*) FROM own")], [[], [3]]);
  });
});
