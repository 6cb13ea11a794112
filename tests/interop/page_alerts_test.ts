/** The way from a plot to a message at a receiver, in Chromium. */
import assert from "node:assert/strict";
import { AlertSite } from "../alerts/site.ts";
import { Receiver } from "../bridge/receiver.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

const MANUAL = Deno.readTextFileSync(new URL("../../rfcs/manual/phone.md", import.meta.url));

/** A device chooses its topic, which must stay text. */
const TOPIC = 'zigbee/<img src=x onerror="alert(1)">: freezer';

Deno.test("a plot's rule is pasted, fires, reaches a receiver, and is resolved", async () => {
  using receiver = new Receiver();
  await using site = await AlertSite.start(undefined, {
    edit: ({ ingest }) => ingest.routes.pop(),
  });
  const { broker } = site;
  await site.publish([TOPIC, { air: { temperature: -18 } }]);
  await using browser = Browser.start();
  const page = `http://127.0.0.1:${site.operations}/`;
  const plot = `${page}#tables?${new URLSearchParams({ table: "zigbee", topic: TOPIC })}`;
  await browser.open({ url: plot, user: "operator", password: "secret" });
  const paste = async (lines: string, rules: number) => {
    Deno.writeTextFileSync(broker.configurationPath, lines, { append: true });
    broker.signal("SIGHUP");
    await until("the rule", async () => (await site.get("me")).alert_rules?.names.length === rules);
  };

  await browser.click("#add-alert");
  await browser.fill("dialog [name=limit]", "-12");
  await browser.fill("dialog [name=for]", "1s");
  await browser.until("dialog pre", "above: -12, for: 1s");
  const webhook = /```yaml\n(bridges:[^`]*)```/.exec(MANUAL)![1]
    .replace("https://ntfy.sh", `http://127.0.0.1:${receiver.port}`);
  await paste(webhook + await browser.text("dialog pre"), 1);
  // The file now has `alerts`, so the dialog offers a further rule alone.
  await browser.fill("dialog [name=limit]", "40");
  await browser.until("dialog pre", "^ +air_temperature_above_2: .*above: 40");
  await paste(await browser.evaluate("document.querySelector('dialog pre').textContent"), 2);
  await browser.press("Escape");

  await browser.go(page);
  await browser.until("#problems", "Nothing needs attention");
  await site.publish([TOPIC, { air: { temperature: -8.5 } }]);
  assert.ok((await browser.until("#alerts", "is -8.5, above -12")).includes(TOPIC));
  assert.deepEqual(await browser.texts("#problems .well, #alerts img"), []);
  const { url, headers, body } = await until("a request", () => receiver.posts[0]);
  assert.equal(new URL(url, page).searchParams.get("m"), "{{.text}}");
  assert.equal(headers["content-type"], "application/json");
  assert.match(
    JSON.parse(String(body)).text,
    /^Alert air_temperature_above: .* is -8.5, above -12/,
  );

  await browser.click("#alerts a");
  await browser.until("#plot", "Add an alert");
  const query = new URLSearchParams(
    (await browser.evaluate<string>("location.hash")).split("?")[1],
  );
  assert.deepEqual([query.get("topic"), query.get("field")], [TOPIC, "air_temperature"]);

  await browser.go(page);
  await site.publish([TOPIC, { air: { temperature: -19 } }]);
  await browser.until("#problems", "Nothing needs attention");
  const end = await until("the resolution", () => receiver.posts[1]);
  assert.equal(JSON.parse(String(end.body)).state, "resolved");

  await site.publish([TOPIC, { air: { temperature: 0 } }]);
  await browser.click("#alerts button");
  await browser.click("#confirm");
  await browser.until("#problems", "Nothing needs attention");
  assert.deepEqual((await browser.heard()).complaints, []);
});

Deno.test("sensors that share a topic get their own lines and alerts", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  const send = (id: number) =>
    hour.publish(device, "radio", JSON.stringify({ id, temperature: id === 17 ? 21 : -19 }));
  await send(17);
  await using browser = Browser.start();
  const page = `http://127.0.0.1:${hour.page}/`;
  await browser.open({ url: `${page}#topics?topic=radio`, user: operator.userName, ...operator });
  const paste = async (selector: string, pattern: string) => {
    const lines = await browser.until(selector, pattern);
    hour.edit((text) => `${text}\n${lines}`);
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    for (const id of [17, 203]) await send(id);
  };
  // One message does not tell a sensor's number from a counter.
  await browser.until("#keep-history", "If several share a topic");
  await browser.until("#plot .reading", "21");
  await send(203);
  await browser.until("#plot .reading", "-19");
  await send(17);
  await browser.open({ url: `${page}#topics?topic=radio`, user: operator.userName, ...operator });
  await browser.click("#offer-details summary");
  await paste("#keep-history pre", "by: \\[_topic, id\\]");
  await browser.until("#plot:has(#add-alert) .legend", "^1721203-19$");
  await browser.click("#add-alert");
  await browser.fill("dialog [name=limit]", "0");
  await browser.fill("dialog [name=for]", "");
  await paste("dialog pre", "by: id, value: temperature, above: 0, keep");
  await browser.go(`${page}#overview`);
  await browser.until("#alerts", "17 on radio");
  await browser.click("#alerts a");
  await browser.until("#plot .figures", "min 21mean 21");
});
