/** Saving tables and alerts on the page, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { example } from "../manual/pages.ts";
import { subscribed, taken } from "../support/clients.ts";
import { FirstHour } from "../support/first_hour.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const CHARGE = "N/c0619ab1f2e4/battery/512/Soc";
const MODE = 'N/c0619ab1f2e4/system/${env:SAGUIN_SITE} "mode"';
const TEXT = 'off"}\nbroker: ${env:SAGUIN_SITE}';
const RULE = "battery_512_Soc_below";
const OWN_ROUTE = `    - filter: car/speed
      table: car_values
      columns: {number: {type: REAL, from: value}, text: {type: TEXT, from: value}}
      rollups: [{table: car_values_hourly, every: 1h, by: [_topic], values: [number]}]
`;

Deno.test("history and alerts are saved on the page of a broker from --init", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  const url = `http://127.0.0.1:${hour.page}/`;
  const open = (place: string, width = 1280) =>
    browser.open({ url: url + place, user: operator.userName, ...operator, width });
  const placeOf = (topic: string) => `#topics?${new URLSearchParams({ topic })}`;
  const send = (topic: string, payload: object) =>
    hour.publish(device, topic, JSON.stringify(payload));
  const saved = async () => JSON.parse((await hour.ask(operator, "/v1/operations/edits")).slice(4));
  const ruleNamed = async (name: string) =>
    (await saved()).rules.find((each) => each.name === name).rule;
  const press = (label: string) => browser.click(`button[aria-label^='${label}']`);
  const typed = (name: string) =>
    browser.evaluate(`document.querySelector('dialog [name=${name}]').value`);
  const shot = (name: string) => browser.screenshot(`${SHOTS}saving-${name}.png`);
  const confirm = async (selector: string, outcome: string) => {
    await browser.click("#confirm");
    await browser.until(selector, outcome);
  };
  const keepHistory = async () => {
    await browser.click("#save-history");
    await browser.until("main:not(:has(#keep-history)) .trail", "table ");
  };
  const configuration = () => Deno.readTextFileSync(`${hour.directory}/saguin.yaml`);
  const before = configuration();

  await t.step("a topic's history is kept and plotted", async () => {
    await send(CHARGE, { value: 81 });
    await send("N/c0619ab1f2e4/battery/512/Dc/0/Voltage", { value: 52.1 });
    await send(MODE, { value: "on" });
    await open(placeOf(CHARGE));
    await browser.until(".choices", "^This topic1 topic, about .*below N3 topics, about");
    await browser.click(".choices [value='N/c0619ab1f2e4/battery/#']");
    await browser.until("#keep-history", "will store N/c0619ab1f2e4/battery/#, which is 2 topics");
    assert.deepEqual(await browser.texts("#keep-history button"), ["Save", "Copy"]);
    await shot("suggestion");
    await keepHistory();
    await send(CHARGE, { value: 80 });
    await browser.click("nav a[href='#tables']");
    await browser.until("#tables-list", "battery/#");
    await browser.go(url + placeOf(CHARGE));
    await browser.until("#plot:has(#add-alert) .figures", "^80.*values 1$");
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("an alert is refused, corrected and saved, and reaches a subscriber", async () => {
    using subscriber = await WireClient.connected(hour.port, { ...device, clientId: "phone" });
    await subscribed(subscriber, "$SYS/alerts/#");
    await browser.click("#add-alert");
    await browser.until("dialog label", "^Alert when battery/512/Soc");
    assert.deepEqual(await browser.texts("dialog option:not([value=outside])"), [
      "is above",
      "is below",
      "equals",
    ]);
    await browser.choose("dialog [name=condition]", "below");
    await browser.fill("dialog [name=limit]", "20");
    await browser.fill("dialog [name=for]", "soon");
    await confirm("dialog .failure", "^Not saved: .*soon");
    assert.deepEqual([await typed("limit"), await typed("name")], ["20", RULE]);
    await shot("alert");
    await browser.fill("dialog [name=for]", "");
    await browser.press("Enter");
    await browser.until("dialog h2", "is saved");
    assert.equal(await browser.evaluate("document.activeElement.textContent"), "Close");
    const topic = await browser.text("dialog pre");
    await browser.press("Enter");
    await send(CHARGE, { value: 12 });
    const { payload } = await taken(subscriber, topic);
    assert.match(new TextDecoder().decode(payload), /is 12, below 20/);

    await browser.click("#add-alert");
    await browser.choose("dialog [name=condition]", "below");
    await browser.until("dialog pre", `${RULE}_2: `);
  });

  await t.step(
    "a text that looks like configuration is saved as text, and not copied",
    async () => {
      await browser.go(url + placeOf(MODE));
      await browser.click(".choices [value$='system/#']");
      await browser.until("#keep-history", "will also store \\S+system/#[^]*saguin-edits.yaml");
      await keepHistory();
      await send(MODE, { value: TEXT });
      await browser.until("#plot:has(#add-alert)", "broker: ");
      await browser.click("#add-alert");
      await browser.click("#seen-values :has-text('broker: ')");
      await browser.fill("dialog [name=name]", "mode");
      assert.deepEqual(await browser.texts("dialog :is(option, footer button, pre)"), [
        "equals",
        "is not",
        "Cancel",
        "Save",
      ]);
      await confirm("dialog h2", "is saved");
      const { topic, equals } = await ruleNamed("mode");
      assert.deepEqual([topic, equals], [MODE, TEXT]);
    },
  );

  await t.step("a rule on silence watches the device's own time", async () => {
    const report = () =>
      send("zigbee2mqtt/hall", { time: new Date().toISOString(), temperature: 21.5 });
    await report();
    await browser.go(url + placeOf("zigbee2mqtt/hall"));
    await browser.until("#keep-history", "time: TIMESTAMP");
    await keepHistory();
    await report();
    await browser.click("#add-alert");
    await browser.choose("dialog [name=condition]", "silent_for");
    await confirm("dialog h2", "is saved");
    const { value, silent_for } = await ruleNamed("zigbee2mqtt_hall_silent");
    assert.deepEqual([value, silent_for], ["time", "6h"]);
  });

  await t.step("all of it is there after a restart, also beside the manual's table", async () => {
    const all = await saved();
    assert.equal(configuration(), before);
    hour.edit((text) =>
      text + example("rfcs/manual/getting-started.md", "Keep a topic's history", "yaml") + OWN_ROUTE
    );
    await hour.start("-c saguin.yaml");
    assert.deepEqual(await saved(), all);
    await open("", 390);
    await browser.click("#alerts a:has-text('is 12, below 20')");
    await browser.until("#plot .figures", "min 12.*max 80.*values 2$");
    await browser.click("#retention a");
    await browser.until("main", "battery/#.*30d.*400d.*When battery/512/Soc is below 20");
    assert.equal(await browser.evaluate("document.documentElement.scrollWidth"), 390);
    await shot("list");
  });

  await t.step("a shorter retention needs a second answer, and a longer one does not", async () => {
    const periods = async () => {
      const [table] = (await saved()).tables;
      return [table, ...table.rollups].map((each) => each.retention_period);
    };
    await press("Change the retention of n");
    await browser.fill("dialog input", "1d");
    await confirm("dialog .question", "older than 1d");
    await browser.fill("dialog input", "7d");
    assert.deepEqual(await browser.texts("#delete-rows"), []);
    await confirm("dialog .question", "older than 7d");
    assert.deepEqual(await periods(), ["30d", "400d"]);
    await browser.click("#delete-rows");
    await browser.until("#saved-tables-list", "rows for 7d");
    await browser.click(".entry:has-text('Its rollup') button");
    await browser.fill("dialog input", "none");
    await confirm("#saved-tables-list", "rows of any age");
    assert.deepEqual(await periods(), ["7d", "none"]);
  });

  await t.step("a changed rule keeps its other keys", async () => {
    const { below: _, ...others } = await ruleNamed(RULE);
    await press(`Change the alert ${RULE}`);
    await browser.choose("dialog [name=condition]", "above");
    await browser.fill("dialog [name=limit]", "95");
    await confirm("#saved-rules-list", "is above 95");
    assert.deepEqual(await ruleNamed(RULE), { ...others, above: "95" });
    await press(`Change the alert ${RULE}`);
    await browser.choose("dialog [name=condition]", "equals");
    await browser.fill("dialog [name=limit]", "full");
    await confirm("#saved-rules-list", "equals full");
    assert.deepEqual(await ruleNamed(RULE), { ...others, value: "text", equals: "full" });
  });

  await t.step("rules and routes are removed, and the last route waits for a restart", async () => {
    await press("Remove the route for N/c0619ab1f2e4/battery");
    await confirm("dialog .failure", RULE);
    await browser.press("Escape");
    for (const name of [RULE, "mode"]) {
      await press(`Remove the alert ${name}`);
      await confirm("#saved-rules-list", `^(?![^]*${name})`);
    }
    await press("Remove the route for N/c0619ab1f2e4/battery");
    await confirm("#saved-tables-list", "^(?!.*(battery|restart)).*system/#.*7d.*any age");
    await press("Remove the route for N/");
    await browser.until("dialog", "no retention deletes them[^]*suggests this table with its rows");
    await confirm("#saved-tables-list", "waits for a restart");
    assert.deepEqual((await saved()).tables.map(({ table }) => table), ["zigbee2mqtt"]);
  });

  await t.step("a removed table is saved again before the restart", async () => {
    await send(MODE, { value: "on" });
    await browser.go(url + placeOf(MODE));
    await browser.until("main:not(:has(#add-alert)) #keep-history", "was removed[^]*will store");
    assert.deepEqual(await browser.texts("#keep-history button"), ["Save"]);
    await keepHistory();
    await browser.until("#plot:has(#add-alert)", "broker: ");
    assert.deepEqual((await saved()).removed_at_restart, []);
  });

  await t.step(
    "a later device's field gets a table for that topic alone, and an alert",
    async () => {
      const topic = "zigbee2mqtt/plug";
      await send(topic, { power: 55, state: "ON" });
      await browser.go(url + placeOf(topic));
      await browser.until("#keep-history", "history of power[^]*will store zigbee2mqtt/plug");
      await send(topic, { power: 55, current: 0.2 });
      await browser.until("#keep-history", "current: REAL");
      await keepHistory();
      await send(topic, { power: 56, state: "ON" });
      await browser.until("#plot:has(#add-alert) .figures", "^56");
      await browser.click("#add-alert");
      await browser.until("dialog pre", "table: zigbee2mqtt_plug.*value: power");
      await browser.press("Escape");
    },
  );

  await t.step("a further route of the configuration's own table can only be copied", async () => {
    await send("car/range", { value: 310 });
    await browser.go(url + placeOf("car/range"));
    await browser.until("#keep-history", "to the list routes[^]*belongs to the configuration file");
    assert.deepEqual(await browser.texts("#keep-history button"), ["Copy"]);
  });

  await t.step(
    "that table has no store_cleared, so the page shows each of its columns",
    async () => {
      await send("car/speed", { value: 50 });
      await browser.go(`${url}#tables?table=car_values`);
      await browser.until("thead", "number[^]*text");
    },
  );

  await t.step(
    "without a time, silence is offered for a plain sensor and not for Zigbee2MQTT",
    async () => {
      await send("zigbee2mqtt/hall", { temperature: 22 });
      await browser.go(`${url}#tables?table=zigbee&topic=zigbee2mqtt/hall`);
      await browser.click("#add-alert");
      await browser.until("#rule-note", "no alert on silence here, because Zigbee2MQTT");
      assert.deepEqual(await browser.texts("dialog option:not([value=outside])"), [
        "is above",
        "is below",
        "equals",
      ]);
      await browser.press("Escape");
      await send("cellar/freezer", { temperature: -18 });
      await browser.go(url + placeOf("cellar/freezer"));
      await keepHistory();
      await send("cellar/freezer", { temperature: -19 });
      await browser.click("#add-alert");
      await browser.choose("dialog [name=condition]", "silent_for");
      await confirm("dialog h2", "is saved");
      const { value, silent_for } = await ruleNamed("cellar_freezer_silent");
      assert.deepEqual([value, silent_for], [undefined, "6h"]);
    },
  );

  await t.step("a topic with several keys keeps its plot until it has a row", async () => {
    await send("porch/door", { contact: true, battery: 97 });
    await browser.go(url + placeOf("porch/door"));
    await keepHistory();
    await browser.until("#plot:has([data-kind=state])", "true[^]*It stores the next message");
    await browser.click("#add-alert");
    await browser.click("#seen-values :text-is('true')");
    await browser.until("dialog", "begins with the next message[^]*value: contact, equals: true");
    await browser.press("Escape");
    await browser.click("#plot button:text-is('battery')");
    await browser.until("#plot", "97last value[^]*It stores the next message");
  });

  await t.step("a topic without a value gets a rule on a text, which ends at once", async () => {
    await send("van/gear", { value: null });
    await browser.go(url + placeOf("van/gear"));
    await keepHistory();
    await browser.click("#add-alert");
    await browser.choose("dialog [name=condition]", "equals");
    await browser.fill("dialog [name=limit]", "D");
    assert.equal(await typed("keep_firing_for"), "10m");
    await browser.fill("dialog [name=keep_firing_for]", "");
    await confirm("dialog", "is saved[^]*begins with the next message");
    const { value, keep_firing_for } = await ruleNamed("van_gear_equals");
    assert.deepEqual([value, keep_firing_for], ["text", undefined]);
  });
});

Deno.test("the page names all that Save lacks at once, and one restart with it is enough", async () => {
  await using hour = new FirstHour();
  const login = { SAGUIN_USER: "admin", SAGUIN_PASSWORD: "secret" };
  await using browser = Browser.start();
  const startWith = async (variables = {}) => {
    await hour.start("", { ...login, ...variables });
    await hour.publish({ userName: "admin", password: "secret" }, "garden/bed", '{"wet": 3}');
    const url = `http://127.0.0.1:${hour.page}/#topics?topic=garden/bed`;
    await browser.open({ url, user: "admin", password: "secret", width: 1280 });
  };
  await startWith();
  await browser.until("#keep-history", "needs broker.operations.actions: true and .*edits_file");
  await browser.click("#keep-history button:text-is('Show the steps')");
  await browser.until("dialog", "actions: true\\s+edits_file: ");
  Deno.mkdirSync(SHOTS, { recursive: true });
  await browser.screenshot(`${SHOTS}saving-steps.png`);
  const shown = (await browser.texts("dialog pre")).join("\n").matchAll(/^(SAGUIN_\w+)=(.*)/gm);
  await startWith(Object.fromEntries(shown.map((match) => match.slice(1))));
  await browser.click("#save-history");
  await browser.until("main:not(:has(#keep-history)) .trail", "table ");
});

Deno.test("the guide's clicks keep the history of hall, and raise its alert", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const hall = "zigbee2mqtt/hall";
  const openHall = async () => {
    await browser.open({ url, user: operator.userName, ...operator });
    await browser.click(".device:has-text('hall')");
    await browser.until("#device-plots-list", "temperature");
  };

  await hour.publish(device, hall, '{"temperature": 21.5, "humidity": 48}', true);
  await openHall();
  await browser.click("button:text-is('Keep history')");
  await browser.until("#offered-tables dt", "^zigbee2mqtt$");
  await browser.until("#history-offer", "for 30 days.*for 400 days");
  await browser.click("dialog button:text-is('Save')");
  await browser.until("#notice", "is kept from now on");

  await openHall();
  await browser.click("#device-plots-list a:text-is('temperature')");
  await browser.click("button:text-is('Add an alert')");
  await browser.fill("dialog [name=limit]", "25");
  await browser.fill("dialog label:has-text('For this long, such') input", "");
  await browser.fill("dialog label:has-text('Keep firing for this long') input", "");
  await browser.click("dialog button:text-is('Save')");
  await browser.until("dialog h2", "is saved");

  using subscriber = await WireClient.connected(hour.port, { ...device, clientId: "phone" });
  await subscribed(subscriber, "$SYS/alerts/#");
  await hour.publish(device, hall, '{"temperature": 30, "humidity": 47}');
  await taken(subscriber, `$SYS/alerts/temperature_above/${hall}`);
});
