/**
 * The overview's devices and a device's own view, in Chromium. Screenshots stay below run/operations,
 * and page.png there is the manual's picture.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { cheapHash } from "../auth/cheap_hash.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { assertAccessible, assertKeyboardReachesAll } from "./accessibility.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";
import { sixtyDevices, WORST } from "./sixty_devices.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const PHONE = { width: 390, height: 844 };
const LAPTOP = { width: 1280, height: 800 };
const NAMES = "#devices .who > bdi";

function opener(browser: Browser, site: InProcessServer) {
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  return (hash: string, more: object = LAPTOP) =>
    browser.open({ url: url + hash, user: "operator", password: "secret", ...more });
}

/** An expression for the texts of the elements that the window shows, and nothing covers. */
const inSight = (
  selector: string,
) => `[...document.querySelectorAll("${selector}")].filter((each) => {
    const { left, bottom } = each.getBoundingClientRect();
    return each.contains(document.elementFromPoint(left + 12, bottom - 2));
  }).map((each) => each.innerText)`;

Deno.test("the overview of a house with 60 devices", async (t) => {
  await using site = await sixtyDevices();
  await using browser = Browser.start();
  const open = opener(browser, site);
  const line = (name: string) => `.device:has(bdi:text-is('${name}'))`;
  const untilLines = (count: number) =>
    browser.until(`#devices li:nth-child(${count}):last-child`, ".");
  const names = async () => (await browser.texts(NAMES)).map((name) => name.split("/").at(-1));
  Deno.mkdirSync(SHOTS, { recursive: true });
  const inspect = async (name: string, width: number) => {
    await assertFits(browser, width);
    await assertAccessible(browser);
    for (const scheme of ["dark", "light"] as const) {
      await browser.scheme(scheme);
      await browser.screenshot(`${SHOTS}${name}-${width}-${scheme}.png`);
    }
    assert.deepEqual((await browser.heard()).complaints, []);
  };

  await t.step("a phone's first screen names the worst eight, and counts the rest", async () => {
    await open("", PHONE);
    await browser.until("#alerts", "Water leak");
    await browser.until(".device:has(.day svg)", "Too warm");
    assert.deepEqual(await browser.evaluate(inSight("#more-devices")), ["52 more devices"]);
    assert.equal((await browser.evaluate<string[]>(inSight(NAMES))).length, 8);
    const shown = await names();
    assert.deepEqual(
      [shown.slice(0, 3), shown.slice(3, 6), shown.slice(6)].map((some) => some.sort()),
      [WORST.firing, WORST.dead, WORST.low].map((some) => some.toSorted()),
    );
    await inspect("overview", PHONE.width);
    await browser.click(line("freezer"));
    await browser.until("#device-plots-list:has(canvas)", "-8.9 °C");
    await inspect("device", PHONE.width);
  });

  await t.step("a line has the state, the values, the battery and the last message", async () => {
    await open("");
    await browser.until(line("freezer"), "^freezerToo warm-8.9 °C93 %now$");
    await browser.until(line("sink_leak"), "Water leakwater_leak: true");
    await browser.until(line("pond_pump"), "offline\\d+ W.*10 h ago$");
    await browser.until(line("attic_climate"), "silent[\\d.]+ °C · \\d+ %");
    await browser.until(line("mailbox"), "low batteryclosed7 %");
    await browser.until("#figures", "Devices57 of 60 report.*Alerts3 firing.*Disk left[\\d.]+ .iB");
    await browser.until("#happened", "Water leak.*sink_leak · resolved after.*The broker started");
    await browser.until("#happened", "pond_pump went offline");
    await browser.until("#happened", "attic_climate fell silent");
    await browser.until(`${line("freezer")}:has(.day svg)`, ".");
    await site.publish(["tele/washer/LWT", "Online"], ["tele/dryer/LWT", "Online"]);
    site.time.passAtOnce(2 * SECOND);
    await browser.until("#figures", "Messages[1-9]");
    await browser.screenshot(`${SHOTS}page.png`, 765);
    await inspect("overview", LAPTOP.width);
    await assertKeyboardReachesAll(browser);
  });

  await t.step("the search and the narrowing stay in the address", async () => {
    await browser.click("#devices button:text-is('Dead 3')");
    await untilLines(3);
    assert.deepEqual((await names()).sort(), WORST.dead.toSorted());
    await browser.fill("#devices input", "climate");
    await untilLines(2);
    await open(await browser.evaluate("location.hash"));
    await untilLines(2);
    assert.deepEqual((await names()).sort(), ["attic_climate", "guest_room_climate"]);
    await browser.click("#devices button:text-is('Low battery 2')");
    await browser.until("#devices li:only-child", "bathroom_climate");
    await browser.fill("#devices input", "no such thing");
    await browser.until("#devices", "Nothing matches");
  });

  await t.step("the rest comes a page at a time", async () => {
    await open("");
    await browser.click("#more-devices");
    await untilLines(50);
    await browser.until("#devices li:nth-child(13) a:focus", ".");
    await browser.click("#devices li:nth-child(41) a");
    await browser.until("main:focus .trail", "Home / ");
    await browser.evaluate("history.back()");
    await browser.until("#devices li:nth-child(41) a:focus", ".");
    assert.equal((await browser.evaluate<string[]>(inSight(".device:focus"))).length, 1);
    await browser.click("#devices [aria-label='Next page']");
    await browser.until("#devices .pager", "51–60 of 60");
    await untilLines(10);
  });

  await t.step("a device has its alerts, plots, values and topics", async () => {
    await open("");
    await browser.click(line("cellar_climate"));
    await browser.until("#alerts", "Too damp[^]*Mute");
    await browser.until("#device-plots-list:has(canvas)", "^(?=.*°C).*86 %");
    await browser.until("#device-values-list", "humidity86 %.*saved.*linkquality80.*Save…");
    await inspect("device", LAPTOP.width);
    await assertKeyboardReachesAll(browser);
    await browser.click("#alerts button:text-is('Mute')");
    await browser.click("dialog button:text-is('An hour')");
    await browser.until(".trail", "muted");
    await browser.click("#device-topics-list a");
    await browser.until(".trail", "Topics / zigbee2mqtt/cellar_climate");
  });

  await t.step("a device is renamed, hidden and shown again, and its name stays text", async () => {
    const name = "Pond <img src=x> pump";
    await open("");
    await browser.click(line("pond_pump"));
    await browser.click("#rename-device");
    await browser.fill("dialog [name=name]", name);
    await browser.press("Enter");
    await browser.until(".trail", name);
    await browser.click("#hide-device");
    await browser.click("#confirm");
    await browser.until(".trail", "hidden");
    await browser.click(".trail h2 a");
    await browser.until("#devices", "All 59");
    await browser.fill("#devices input", "pond");
    await browser.click("#devices button:text-is('Search the hidden devices')");
    await browser.until("#devices li:only-child", name);
    assert.deepEqual(await browser.texts("#page img"), []);
    await browser.click(".device");
    await browser.click("#hide-device:text-is('Show again')");
    await browser.click("#confirm");
    await browser.until("#hide-device", "Hide");
    assert.equal((await site.answer("devices")).total, 60);
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("a problem of the broker stays on top, and the eight still fit", async () => {
    site.configure({ channels: "labels: {type: queue, filter: labels/#}" });
    await site.restart();
    await site.publish(["labels/1", "one"]);
    await site.time.pass(2 * SECOND);
    await open("", PHONE);
    await browser.until("main", "^Needs attention.*no worker.*52 more devices.*alerts are firing");
    assert.equal((await browser.evaluate<string[]>(inSight(NAMES))).length, 8);
    await browser.screenshot(`${SHOTS}overview-with-problem-390.png`, PHONE.height);
  });

  await t.step("an alert that no line names stands on top", async () => {
    await browser.click(line("freezer"));
    await browser.click("#hide-device");
    await browser.click("#confirm");
    await browser.until(".trail", "hidden");
    await open("", PHONE);
    await browser.until("main", "alerts are firing.*51 more devices");
  });
});

Deno.test("the overview of a site that saves nothing", async (t) => {
  await using site = new InProcessServer({ editsFile: "edits.yaml" });
  const guest = `guest:${cheapHash("secret")}:/v1/operations/overview\n`;
  Deno.writeTextFileSync(`${site.place.directory}/operators`, guest, { append: true });
  await site.start();
  await site.publish(
    ["zigbee2mqtt/<img src=x>", { battery: 95, linkquality: 80, water_leak: true }],
    ["garden/soil", { moisture: 31 }],
    ["cistern/level", "412"],
    ["tele/pump/LWT", "Offline"],
  );
  await using browser = Browser.start();
  const open = opener(browser, site);

  await t.step("a value without a unit has its name, and leads to Keep history", async () => {
    await open("");
    await browser.until(
      ".device",
      "<img src=x>detectedzigbee2mqtt/<img src=x>water_leak: truenot saved95 %",
    );
    await browser.until("#devices li:first-child", "pumpoffline");
    assert.deepEqual(await browser.texts("#problems :text-is('Nothing needs attention.')"), []);
    assert.deepEqual(await browser.texts("#page img"), []);
    await browser.until(".device:has-text('level 412') .origin", "^cistern/level$");
    await browser.click(".device:has-text('level 412')");
    await browser.until("#device-plots-list .reading", "412");
    await browser.click(".trail h2 a");
    await browser.click(".device:has-text('moisture 31')");
    await browser.click("#keep-devices");
    await browser.until("#history-offer", "of 1 device.*garden/soil");
    await browser.click("#confirm");
    await browser.until("#notice", "The history of 1 device is kept");
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("a login that may see no topics gets a hint, and no error", async () => {
    await open("", { ...LAPTOP, user: "guest" });
    await browser.until("main", "Devices are hidden. This needs the scope /v1/operations/topics");
    await browser.until("#figures", "Last backupnone");
    assert.deepEqual(await browser.texts(".device, #connect"), []);
    assert.deepEqual((await browser.heard()).complaints, []);
    assert.equal(JSON.parse((await site.request("me", "GET", "guest")).body).listeners, undefined);
  });
});
