/** A new user saves an alert on a phone, and makes only the choices that its form asks for. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { Receiver } from "../bridge/receiver.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

/**
 * The user clicks on `picks` among the values that the form `offers`, or `types` a value.
 * `waits` is the form's own period before the alert fires.
 */
const SCENES = {
  "a leak sensor": {
    topic: "zigbee2mqtt/cellar",
    field: "water_leak",
    good: { battery: 100, battery_low: false, linkquality: 90, water_leak: false },
    bad: { battery: 100, battery_low: false, linkquality: 90, water_leak: true },
    offers: ["false", "true"],
    picks: "true",
  },
  "a door": {
    topic: "zigbee2mqtt/front_door",
    field: "contact",
    good: { battery: 97, contact: true, linkquality: 120 },
    bad: { battery: 97, contact: false, linkquality: 120 },
    offers: ["false", "true"],
    picks: "false",
  },
  "Zigbee2MQTT's own state": {
    topic: "zigbee2mqtt/bridge/state",
    isRetained: true,
    good: { state: "online" },
    bad: { state: "offline" },
    offers: ["offline", "online"],
    picks: "offline",
  },
  "a float switch that sends 1 and 0": {
    topic: "well/float",
    good: "1",
    bad: "0",
    offers: ["0", "1"],
    picks: "0",
  },
  "a relay whose firmware appends NUL": {
    topic: "barn/fan",
    good: "ON\0",
    bad: "OFF\0",
    offers: ["OFF\\u0000", "ON\\u0000"],
    picks: "OFF",
  },
  "a lock that has never jammed": {
    topic: "gate/lock",
    good: "locked",
    bad: "jammed",
    offers: ["locked"],
    types: "jammed",
  },
  "a thermometer whose firmware appends NUL": {
    topic: "shed/probe/temperature",
    good: "21.5\0",
    bad: "41.5\0",
    types: "30",
    waits: "10m",
  },
};

export const SCENES_OF_CI = ["a leak sensor"];
export const OTHER_SCENES = Object.keys(SCENES).filter((name) => !SCENES_OF_CI.includes(name));

/** Nothing may cover the element, and the user must not have to scroll to it. */
function isInView(browser: Browser, id: string): Promise<boolean> {
  return browser.evaluate(`{
    const element = document.getElementById("${id}");
    const { top, bottom, left, width } = element.getBoundingClientRect();
    [top + 1, bottom - 1].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)));
  }`);
}

async function choose(browser: Browser, { offers, picks, types, waits = "" }): Promise<void> {
  const typed = (name: string) =>
    browser.evaluate(`document.querySelector("dialog [name=${name}]").value`);
  if (offers) {
    await browser.until("#seen-values", ".");
    assert.equal(await typed("limit"), "");
    assert.deepEqual(await browser.texts("#seen-values button"), offers);
    assert.deepEqual(await browser.texts("dialog footer button:enabled"), ["Cancel"]);
    assert.match(await browser.text("#rule-sentence"), /^Choose or enter/);
  }
  if (picks) await browser.click(`#seen-values :has-text("${picks}")`);
  else await browser.fill("dialog [name=limit]", types);
  assert.equal(await typed("for"), waits);
  // The test cannot wait for minutes. Without the period, a false alert would also come at once.
  if (waits) await browser.fill("dialog [name=for]", "");
}

export async function playScenes(t: Deno.TestContext, names: readonly string[]): Promise<void> {
  using receiver = new Receiver();
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const phone = { user: operator.userName, ...operator, width: 375, height: 600 };
  await browser.open({ url: `${url}#saved`, ...phone });
  const lines = await browser.until("#alert-receivers pre", "https://ntfy.sh");
  hour.edit((text) => text + lines.replace("https://ntfy.sh", `http://127.0.0.1:${receiver.port}`));
  assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
  Deno.mkdirSync(SHOTS, { recursive: true });

  const told = () => receiver.posts.map(({ body }) => JSON.parse(String(body)));
  /** A test message follows all earlier alerts to the webhook. */
  const alertsSoFar = async () => {
    const tests = () => told().filter(({ state }) => state === "test").length;
    const before = tests();
    assert.match(await hour.ask(operator, "/v1/operations/alerts/test", "POST", {}), /^20/);
    await until("the test message", () => tests() > before);
    return told().filter(({ state }) => state !== "test")
      .map(({ state, topic, by }) => [state, topic, by]);
  };

  for (const name of names) {
    await t.step(name, async () => {
      const { topic, field = "", good, bad, isRetained } = SCENES[name];
      const send = async (messages) => {
        for (const message of [messages].flat()) {
          const payload = typeof message === "string" ? message : JSON.stringify(message);
          await hour.publish(device, topic, payload, isRetained);
        }
      };
      receiver.posts.length = 0;
      await send(good);
      await browser.go(`${url}#topics?${new URLSearchParams({ topic, field })}`);
      await browser.click("#save-history");
      await browser.click("#plot:has([data-kind]) #add-alert");
      await choose(browser, SCENES[name]);
      await browser.until("#rule-sentence", "^The alert fires when .*, and would not fire");
      await browser.evaluate("scrollTo(0, 0)");
      await browser.screenshot(`${SHOTS}offered-${name.replace(/\W+/g, "-")}.png`, phone.height);
      for (const id of ["rule-sentence", "confirm"]) assert.ok(await isInView(browser, id), id);
      await browser.click("#confirm");
      await browser.until("dialog h2", "is saved");

      await send(good);
      assert.deepEqual(await alertsSoFar(), []);
      await send(bad);
      await until("the alert", () => told().some(({ state }) => state === "firing"));
      assert.deepEqual(await alertsSoFar(), [["firing", topic, undefined]]);
      assert.deepEqual((await browser.heard()).complaints, []);
    });
  }
}
