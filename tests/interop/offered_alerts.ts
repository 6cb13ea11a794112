/** A new user saves an alert on a phone, and makes only the choices that its form asks for. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { Receiver } from "../bridge/receiver.ts";
import { FirstHour } from "../support/first_hour.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

/** rtl_433 hears a living room, a garden and a freezer, and repeats each reading. */
function thermometers(freezer: number) {
  const round = [[17, 21.4], [88, 6.2], [203, freezer]].map(([id, temperature_C]) => ({
    model: "Nexus-TH",
    id,
    battery_ok: 1,
    temperature_C,
  }));
  return [...round, ...round];
}

/**
 * The user clicks on `picks` among the values that the form `offers`, or `types` a value, and `ticks` a device.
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
  "one of three rtl_433 thermometers": {
    topic: "rtl_433/pi/events",
    field: "temperature_C",
    good: thermometers(-19.5),
    bad: thermometers(-4.5),
    types: "-12",
    ticks: "203",
    waits: "10m",
  },
  "a device that died before Save": {
    topic: "zigbee2mqtt/attic/availability",
    isRetained: true,
    isDead: true,
    good: { state: "online" },
    bad: { state: "offline" },
    offers: ["offline", "online"],
    picks: "online",
    waits: "2m",
  },
  "an AMQP sender": {
    topic: "plant/boiler",
    field: "fault",
    isAmqp: true,
    good: { pressure: 1.8, fault: 0 },
    bad: { pressure: 0.4, fault: 1 },
    offers: ["0", "1"],
    picks: "1",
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

export const SCENES_OF_CI = ["a leak sensor", "a device that died before Save"];
export const OTHER_SCENES = Object.keys(SCENES).filter((name) => !SCENES_OF_CI.includes(name));

/** Nothing may cover the element, and the user must not have to scroll to it. */
function isInView(browser: Browser, id: string): Promise<boolean> {
  return browser.evaluate(`{
    const element = document.getElementById("${id}");
    const { top, bottom, left, width } = element.getBoundingClientRect();
    [top + 1, bottom - 1].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)));
  }`);
}

async function choose(
  browser: Browser,
  { offers, picks, types, ticks, waits = "" },
): Promise<void> {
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
  if (ticks) await browser.click(`#rule-devices [value="${ticks}"]`);
  assert.equal(await typed("for"), waits);
  // The test cannot wait for minutes. Without the period, a false alert would also come at once.
  if (waits) await browser.fill("dialog [name=for]", "");
}

export async function playScenes(t: Deno.TestContext, names: readonly string[]): Promise<void> {
  using receiver = new Receiver();
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  const amqpPort = freePort();
  hour.edit((text) =>
    text.replace(/^broker:\n/m, `$&  amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}\n`)
  );
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const phone = { user: operator.userName, ...operator, width: 375, height: 600 };
  await browser.open({ url: `${url}#alerts`, ...phone });
  const lines = await browser.until("#alert-receivers pre", "https://ntfy.sh");
  hour.edit((text) => text + lines.replace("https://ntfy.sh", `http://127.0.0.1:${receiver.port}`));
  assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
  Deno.mkdirSync(SHOTS, { recursive: true });

  const sendByAmqp = async (topic: string, payload: string) => {
    using client = await AmqpClient.connected(amqpPort, { user: device.userName, ...device });
    await client.call(amqp.confirmSelect(1), "select-ok");
    await client.call(amqp.publish(1, "amq.topic", topic.replaceAll("/", "."), payload), "ack");
  };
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
      const { topic, field = "", good, bad, ticks, isRetained, isDead, isAmqp } = SCENES[name];
      const send = async (messages) => {
        for (const message of [messages].flat()) {
          const payload = typeof message === "string" ? message : JSON.stringify(message);
          if (isAmqp) await sendByAmqp(topic, payload);
          else await hour.publish(device, topic, payload, isRetained);
        }
      };
      receiver.posts.length = 0;
      await send(isDead ? bad : good);
      await browser.go(`${url}#topics?${new URLSearchParams({ topic, field })}`);
      if (ticks) {
        await browser.until("#keep-history", "will store");
        await send(good);
        await browser.until("#device-fields summary", "id");
      }
      await browser.click("#save-history");
      await browser.click("#plot:has([data-kind]) #add-alert");
      await choose(browser, SCENES[name]);
      const verdict = isDead ? "would fire now" : "would not fire";
      await browser.until(
        "#rule-sentence",
        `^The alert fires when .*${ticks ?? ""}.*, and ${verdict}`,
      );
      await browser.evaluate("scrollTo(0, 0)");
      await browser.screenshot(`${SHOTS}offered-${name.replace(/\W+/g, "-")}.png`, phone.height);
      for (const id of ["rule-sentence", "confirm"]) assert.ok(await isInView(browser, id), id);
      if (isDead) await browser.fill("dialog [name=keep_firing_for]", "");
      await browser.click("#confirm");
      await browser.until("dialog h2", "is saved");

      if (!isDead) {
        await send(good);
        assert.deepEqual(await alertsSoFar(), []);
        await send(bad);
      }
      await until("the alert", () => told().some(({ state }) => state === "firing"));
      assert.deepEqual(await alertsSoFar(), [["firing", topic, ticks]]);
      if (isDead) {
        await send(good);
        await until("the resolution", () => told().at(-1).state === "resolved");
      }
      assert.deepEqual((await browser.heard()).complaints, []);
    });
  }
}
