/** Keep history for a house whose devices announce themselves, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { Receiver } from "../bridge/receiver.ts";
import { InProcessServer, MINUTE, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { assertAccessible } from "./accessibility.ts";
import { DEVICES, GREETINGS, READINGS, retained, zigbeeReading } from "./announced_house.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const PHONE = { width: 390, height: 844 };
const LAPTOP = { width: 1280, height: 800 };
const MOST_CLICKS = 10;
/** Zigbee2MQTT itself has a line too. */
const LINES = DEVICES.length + 1;

const line = (name: string) => `.device:has(.who > bdi:text-is('${name}'))`;

Deno.test("an owner keeps the history of a house that announces itself", async (t) => {
  using phone = new Receiver();
  const webhook = { ...phone.webhook(["$SYS/alerts/#"]), format: "raw" };
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    more: `bridges: ${JSON.stringify({ phone: webhook })}\n`,
  });
  await site.publish(...GREETINGS, ...READINGS);
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });

  /** The broker's clock stands still, unless the test moves it while it waits. */
  const meanwhile = async <T>(waiting: Promise<T>): Promise<T> => {
    const ticking = setInterval(() => site.time.passAtOnce(200), 50);
    return await waiting.finally(() => clearInterval(ticking));
  };
  const shows = (selector: string, pattern: string) => meanwhile(browser.until(selector, pattern));
  const open = (hash: string, size = LAPTOP) =>
    browser.open({
      url: `http://127.0.0.1:${site.operationsPort}/${hash}`,
      user: "operator",
      password: "secret",
      ...size,
    });
  const openDevice = async (name: string, size = LAPTOP) => {
    await open("#overview?devices.page=1&devices.filter=" + encodeURIComponent(name), size);
    await meanwhile(browser.click(line(name)));
    await shows("#device-values-list", ".");
  };
  const inspect = async (name: string, { width, height }: typeof PHONE) => {
    await assertFits(browser, width);
    await assertAccessible(browser);
    await browser.screenshot(`${SHOTS}announced-${name}-${width}.png`, height);
    assert.deepEqual((await browser.heard()).complaints, []);
  };
  const told = () => phone.posts.map(({ body }) => JSON.parse(String(body)));
  /** Waits out every rule's `for`. A test message then follows all earlier alerts to the phone. */
  const alertsAfter = async (...messages: Sent[]) => {
    phone.posts.length = 0;
    await site.publish(...messages);
    for (let i = 0; i < 4; i++) await site.time.leap(5 * MINUTE);
    await site.answer("alerts/test", "POST");
    await meanwhile(until("the test message", () => told().some(({ state }) => state === "test")));
    return told().filter(({ state }) => state !== "test").map(({ state, topic }) =>
      `${state} ${topic}`
    );
  };

  await t.step(
    "the list has the announced names, units and words, and marks what is not saved",
    async () => {
      await open("#overview?devices.page=1");
      await shows(line("Dishwasher"), "121 W.*not saved");
      await shows("#devices", `All ${LINES}`);
      await shows(line("attic_climate"), "^attic_climate21.5 °C · 48 %not saved91 %");
      await shows(line("back_door"), "closed");
      await shows(line("Heat pump <b>"), "35.2 °C");
      assert.doesNotMatch(await browser.text(line("Compost")), /offline/);
      await inspect("overview", LAPTOP);
    },
  );

  await t.step("a device folds its diagnostics, and its live plot is in the unit", async () => {
    await openDevice("Heat pump <b>");
    await shows("#device-plots-list .reading", "^35.2 °C");
    await openDevice("attic_climate");
    await shows("#device-plots-list", "21.5 °C");
    assert.doesNotMatch(await browser.text("main"), /Linkquality|Save…/);
    await browser.click("#diagnostics summary");
    await shows("#diagnostics", "Linkquality84 lqi.*Save…");
    await inspect("device", LAPTOP);
    await browser.click("#diagnostics a:text-is('Save…')");
    await shows("#keep-history:focus:has(#save-history)", "Keep the history");
  });

  await t.step("a phone has room for the button and the dialog", async () => {
    await openDevice("sink_leak", PHONE);
    await inspect("device", PHONE);
    await browser.click("#keep-devices");
    await shows("#history-offer", "of 1 device");
    await inspect("offer-of-one", PHONE);
    await open("", PHONE);
    await shows(line("Beehive"), "not saved");
    const bottom = "document.getElementById('more-devices').getBoundingClientRect().bottom";
    assert.ok(await browser.evaluate<number>(bottom) <= PHONE.height);
    await inspect("overview", PHONE);
    await browser.click("#keep-devices");
    await shows("#history-offer", "devices");
    await inspect("offer", PHONE);
  });

  await t.step("the offer follows the search", async () => {
    await open("#overview?devices.filter=_smoke");
    await shows(line("hall_smoke"), "not saved");
    await browser.click("#keep-devices");
    await shows("#history-offer", "of 2 devices");
  });

  await t.step("history and three alerts take a few clicks, and no typing", async () => {
    let clicks = 0;
    const click = (selector: string) => (clicks++, meanwhile(browser.click(selector)));
    await open("");
    await shows(line("Beehive"), "not saved");
    await click("#keep-devices");
    await shows("#history-offer", "devices, in about [\\d.]+ .iB.*zigbee2mqtt/");
    assert.deepEqual(await browser.texts("dialog input:checked"), []);
    assert.match(await browser.text("#usual-dead"), /Not watched:[^]*Heat pump <b>/);
    assert.match(await browser.text("#usual-moisture"), /Watches 5 devices. None would fire/);
    for (const kind of ["moisture", "battery", "dead"]) await click(`dialog [name=${kind}]`);
    await site.publish(["yard/wind", { speed: 3 }]);
    await shows("#devices", `All ${LINES + 1}`);
    await browser.evaluate("document.querySelector('dialog').scrollTo(0, 0)");
    await inspect("offer", LAPTOP);
    await click("#confirm");
    await shows("#alert-receivers", "The webhook phone");
    await inspect("saved", LAPTOP);
    await click("dialog button:text-is('Close')");
    assert.ok(clicks <= MOST_CLICKS);
    await shows("#devices:not(:has(.unsaved))", "more devices");
    // The device that came while the dialog was open was not in the offer.
    const { rows } = await site.answer("devices?limit=100");
    assert.deepEqual(rows.filter(({ saved }) => saved === false).map(({ id }) => id), [
      "yard/wind",
    ]);
  });

  await t.step("a healthy house raises no alert, and every device gets rows", async () => {
    await meanwhile(site.rulesHaveRead());
    assert.deepEqual(await alertsAfter(...READINGS), []);
    const { tables } = await site.answer("edits");
    const stored = new Set(tables.flatMap(({ table }) => site.sql(`SELECT _topic FROM ${table}`)));
    const lacking = DEVICES.filter(({ readings: [[topic]] }) => !stored.has(topic));
    assert.deepEqual(lacking.map(({ name }) => name), []);
  });

  await t.step("a leak, a low battery and a dead device each reach the phone", async () => {
    const troubles = [
      zigbeeReading("sink_leak", { water_leak: true }),
      retained("sump/binary_sensor/flooded/state", "ON"),
      zigbeeReading("front_door", { battery: 4 }),
      retained("zigbee2mqtt/attic_climate/availability", { state: "offline" }),
      retained("tele/tasmota_C0FF13/LWT", "Offline"),
    ];
    const alerts = await alertsAfter(...troubles);
    assert.deepEqual(alerts.sort(), troubles.map(([topic]) => `firing ${topic}`).sort());
    await open("");
    await shows(line("sink_leak"), "wet");
    await shows(line("Freezer"), "offline");
    await inspect("troubles", LAPTOP);
  });

  await t.step("a saved device's plots have its words and units", async () => {
    await openDevice("sink_leak");
    await shows("#device-plots-list", "wet");
    await inspect("saved-device", LAPTOP);
    await openDevice("Heat pump <b>");
    await shows("#device-plots-list .reading", "^35.2 °C");
  });

  await t.step("a refusal brings a new offer, and Save waits for something to save", async () => {
    await openDevice("hall_smoke");
    await browser.click("#keep-devices");
    await shows("dialog:has(#confirm:disabled)", "no more history");
    await browser.click("dialog [name=smoke]");
    const { alerts } = await site.answer("devices/history?filter=hall_smoke");
    const [offered] = alerts.find(({ kind }) => kind === "smoke").changes;
    const edit = { ...offered, rule: { ...offered.rule, title: "Fire" } };
    assert.equal(await meanwhile(site.status("POST", "/v1/operations/edits", edit)), 200);
    await browser.click("#confirm");
    await shows("dialog [role=alert]", "Not saved");
    await shows("dialog:has(#confirm:disabled) #usual-smoke", "1 device has this alert already");
    await browser.screenshot(`${SHOTS}announced-refused.png`, LAPTOP.height);
  });

  await t.step("what was saved is removed a table or a list at a time", async () => {
    await open("#saved");
    await shows("#saved-rules-list", "watches");
    await inspect("settings", LAPTOP);
    const before = await site.answer("edits");
    const { name, rule: { table } } = before.rules.find(({ rule }) => rule.topic === "tele/+/LWT");
    await browser.click(`[aria-label='Remove all routes of ${table}']`);
    await shows("dialog", `also removes.*${name}`);
    await browser.click("#confirm");
    await shows("#notice", "The routes are removed");
    const after = await site.answer("edits");
    assert.deepEqual(after.removed_at_restart, [table]);
    assert.deepEqual(after.rules, before.rules.filter(({ rule }) => rule.table !== table));

    const { id, topics } = before.devices.find(({ name }) => name === "Greenhouse");
    await browser.click("#saved-devices-list summary");
    await browser.click(`[aria-label='Remove what is saved about ${id}']`);
    await shows("dialog", "also removes the names and units");
    await browser.click("#confirm");
    await shows("#notice", "The entry is removed");
    const others = before.values.filter(({ topic }) => !topics.includes(topic));
    assert.deepEqual((await site.answer("edits")).values, others);

    await browser.click("[aria-label='Remove all saved descriptions']");
    await browser.click("#confirm");
    await shows("#notice", "The descriptions are removed");
    await browser.click("[aria-label='Remove all saved devices']");
    await browser.click("#confirm");
    await shows("#notice", "The entries are removed");
    const { values, devices } = await site.answer("edits");
    assert.deepEqual([values, devices], [undefined, undefined]);
  });
});
