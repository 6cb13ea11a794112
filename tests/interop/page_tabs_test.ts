/** The page's tabs on a small phone, in Chromium, for a broker that has every view. */
import assert from "node:assert/strict";
import { standIn } from "../bridge/gateways.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const PHONE = { width: 360, height: 640 };

/** The address of each view, with its tab and a text that only the view itself shows. */
const VIEWS = {
  "#overview": ["Home", "Needs attention"],
  "#topics": ["Topics", "Latest messages"],
  "#tables": ["Topics", "home"],
  "#alerts": ["Alerts", "Receivers"],
  "#broker": ["Broker", "Publishes per second"],
  "#clients": ["Broker", "gateway-1"],
  "#refused": ["Broker", "Refused"],
  "#channels": ["Broker", "Channels"],
  "#readers": ["Broker", "Readers"],
  "#queues": ["Broker", "AMQP queues"],
  "#exchanges": ["Broker", "amq.direct"],
  "#bridges": ["Broker", "centre"],
  "#gateways": ["Broker", "Gateways"],
  "#storage": ["Broker", "Provider"],
  "#saved": ["Settings", "Saved"],
  "#users": ["Settings", "[Uu]sers"],
};

Deno.test("five tabs lead to every view", async (t) => {
  const login = { user: "operator", password: "secret" };
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    mqtt: "allow_anonymous: true",
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}\nauth: {users: {}}`,
    ingest: "routes: [{filter: home/+, table: home, columns: {leak: INTEGER}}]",
    alerts: "rules: {leak: {table: home, value: leak, equals: 1}}",
    more: `bridges: {centre: {peer: "tcp://127.0.0.1:${freePort()}", client_id: site, ` +
      "topics: [{direction: both, filter: up/#}]}}",
  });
  using _gateway = await standIn(site, "gateway-1");
  await site.publish(...Array.from({ length: 120 }, (_, i) => [`home/${i}`, { leak: 1 }] as const));
  await until("the alerts and the bridge's problem", async () => {
    await site.time.pass(10 * SECOND);
    const { problems, alerts_by_rule: rules } = await site.answer("overview/status");
    return rules?.[0].firing === 120 &&
      problems.some(({ kind }: { kind: string }) => kind === "bridge");
  });
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${site.operationsPort}/`;
  await browser.open({ url, ...login, ...PHONE });
  const shows = async (address: keyof typeof VIEWS) => {
    const [tab, text] = VIEWS[address];
    await browser.until(`nav [aria-current=page][href='${address}']`, ".");
    await browser.until("#tabs [aria-current]", `^${tab}`);
    await browser.until("main", text);
    await assertFits(browser, PHONE.width, address);
  };
  const addresses = Object.keys(VIEWS) as (keyof typeof VIEWS)[];

  await t.step("they fit a phone, and mark what needs attention", async () => {
    await browser.until("#tabs", "^HomeTopicsAlerts99[+]BrokerSettings$");
    const hidden = await browser.evaluate(`[...document.querySelectorAll("#tabs a")].filter((a) => {
      const { left, right, bottom } = a.getBoundingClientRect();
      return left < 0 || right > innerWidth + 0.5 || bottom > innerHeight || a.scrollWidth > a.clientWidth;
    }).map((a) => a.hash)`);
    assert.deepEqual(hidden, []);
    await browser.until("#tabs a:has(.dot.bad)", "^Broker$");
    await browser.click("#tabs a:has(.dot.bad)");
    await browser.until("#views a:has(.dot.bad)", "^Bridges$");
  });

  await t.step("each view is at most two clicks away", async () => {
    for (const address of addresses) {
      await browser.click(`#tabs a:has-text('${VIEWS[address][0]}')`);
      if (await browser.evaluate("location.hash") !== address) {
        await browser.click(`#views a[href='${address}']`);
      }
      await shows(address);
    }
  });

  await t.step("each address opens its view", async () => {
    for (const address of addresses) {
      await browser.go(url + address);
      await shows(address);
    }
    await browser.go(`${url}#broker?hours=6`);
    await browser.until("main", "Publishes per second");
    await browser.until(".ranges [aria-pressed=true]", "^6 h$");
  });

  await t.step("the keyboard goes from a tab to its views", async () => {
    await browser.open({ url, ...login, ...PHONE });
    await browser.until("#tabs", "Settings");
    for (const key of ["Tab", "Tab", "Enter"]) await browser.press(key);
    await shows("#topics");
    // The way leads over three more tabs, the button Pause and the open view's own link.
    for (let i = 0; i < 6; i++) await browser.press("Tab");
    await browser.press("Enter");
    await shows("#tables");
  });

  await t.step("a card names a leak before a battery, and opens on its plot", async () => {
    await site.time.pass(SECOND);
    await site.publish(
      ["zigbee/sink", { battery: 95, contact: true, linkquality: 80, water_leak: true }],
      ["zigbee/plug", { child_lock: false, current: 1.2, energy: 14.5, state: "ON" }],
      ["zigbee/log", { status: "failed", retry: false }],
    );
    await browser.go(`${url}#topics`);
    await browser.until(".recent code", "^water_leak true · battery 95 · linkquality 80$");
    await browser.until(".recent code", "^current 1.2 · energy 14.5 · state ON$");
    await browser.until(".recent code", '^{"status":"failed","retry":false}$');
    await browser.click(".recent a[title='zigbee/sink']");
    await browser.until("#plot ~ #message", "linkquality");
    // The keys go on from what was clicked, and not from the top of the view.
    await browser.click("#message pre");
    assert.equal(await browser.evaluate(`document.querySelector("main").matches(":focus")`), false);
  });
});
