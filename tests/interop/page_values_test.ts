/** An owner gives values their names and units in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { Receiver } from "../bridge/receiver.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

const TABLES = `
ingest:
  routes:
    - {filter: shellies/+/energy, table: energy, columns: {value: {type: REAL, from: payload}}}
    - {filter: doors/+, table: doors, columns: {contact: INTEGER}}
    - {filter: cold/+, table: cold}
    - {filter: probes/+, table: probes, columns: {temp: REAL, hum: REAL}}
    - filter: bare/+
      table: bare
      store_cleared: true
      columns: {number: {type: REAL, from: payload}, text: {type: TEXT, from: payload}}
    - filter: radio
      table: radio
      columns: {channel: INTEGER, id: INTEGER, t: REAL}
      rollups: [{table: radio_hourly, by: [_topic, channel, id], values: [t]}]
    - filter: modbus
      table: modbus
      columns: {register: INTEGER, slave: INTEGER, note: TEXT, t: REAL}
      rollups: [{table: modbus_hourly, by: [_topic, slave, register], values: [t]}]
    - {filter: rtl_433/+/events, table: heard}
    - {filter: telegraf/#, table: air, payload: influx, columns: {tags.room: TEXT, fields.temp: REAL}}
    - {filter: plugs/+, table: plugs, columns: {power: {type: REAL, from: switch.apower}}}
    - {filter: meters/+, table: meters, columns: {v: REAL}}
alerts:
  rules:
    freezer: {table: heard, by: id, devices: [42], value: f, above: 10}
`;

Deno.test("the pencil at a plot describes its value", async (t) => {
  using receiver = new Receiver();
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  hour.write("saguin-edits.yaml", TABLES);
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  await browser.open({ url, user: operator.userName, ...operator, width: 375, height: 700 });
  hour.edit((text) =>
    `${text}bridges:\n  phone: {peer: "http://127.0.0.1:${receiver.port}/", format: raw, topics: [{filter: "$SYS/alerts/#", direction: out}]}\n`
  );
  assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
  Deno.mkdirSync(SHOTS, { recursive: true });

  const send = async (topic, ...payloads) => {
    for (const each of payloads) await hour.publish(device, topic, JSON.stringify(each));
  };
  const open = (view, query) => browser.go(`${url}#${view}?${new URLSearchParams(query)}`);
  const fill = async (texts) => {
    for (const [name, text] of Object.entries(texts)) {
      await browser.fill(`dialog [name="${name}"]`, text);
    }
  };
  const typed = (name) => browser.evaluate(`document.querySelector("dialog [name=${name}]").value`);
  const save = async (notice) => {
    await browser.click("#confirm");
    await browser.until("body:not(:has(dialog[open]))", notice);
  };
  const saveAlert = async () => {
    await browser.click("#confirm");
    await browser.until("dialog h2", "is saved");
    await browser.press("Escape");
  };
  const saved = async () => JSON.parse((await hour.ask(operator, "/v1/operations/edits")).slice(4));
  const told = () => receiver.posts.map(({ body }) => JSON.parse(String(body)));
  const describe = async (value, change = "set-value") => {
    await hour.ask(operator, "/v1/operations/edits", "POST", { change, value });
    await browser.evaluate("document.body.dataset.old = ''; location.reload()");
    await browser.until("body:not([data-old])", ".");
  };
  const energy = "shellies/sauna/energy";

  await t.step("watt-minutes become kWh, for all of the route", async () => {
    await send(energy, 30_000, 60_000, 90_000);
    await open("topics", { topic: energy });
    await browser.click("#plot:has([data-kind]) #describe");
    await fill({ name: "Energy", unit: "kWh", scale: "1/60000" });
    await browser.choose("dialog [name=kind]", "counter");
    await browser.click("dialog :text('All of its route')");
    await browser.until("#value-preview", "The last value, 90000, reads 1.5 kWh");
    await browser.evaluate("scrollTo(0, 0)");
    await browser.screenshot(`${SHOTS}values-dialog.png`, 700);
    await assertFits(browser, 375);
    await save("The description is saved");
    await browser.until("#plot [data-kind=counter]", "1.0 kWh.*used in all.*counter 1.5 kWh");
    assert.equal(await browser.text("#plot h3"), "Energy");
    assert.deepEqual((await saved()).values, [
      {
        topic: "shellies/+/energy",
        name: "Energy",
        unit: "kWh",
        scale: "1/60000",
        kind: "counter",
      },
    ]);
    assert.match(await browser.download("#plot :text('Export as CSV')"), /Energy per hour \(kWh\)/);
    await browser.click("#plot :text('Pin')");
    await browser.go(`${url}#overview`);
    await browser.until(".pin", "^Energy.*1(.0)? kWh");
    await open("topics", { topic: energy, kind: "measurement" });
    await browser.click("#plot:has([data-kind=measurement]) :text-is('Pin')");
    await browser.go(`${url}#overview`);
    await browser.until(".pin:nth-child(2) [data-kind=measurement]", "1.5 kWh");
    await open("tables", { table: "energy" });
    await browser.until("#last-list", "Energy.*1.5 kWh");
  });

  await t.step("an alert that is typed as 2 kWh fires above 120,000, and not at it", async () => {
    await open("topics", { topic: energy });
    await browser.click("#plot:has([data-kind]) #add-alert");
    assert.equal(await typed("limit"), "1.5");
    await fill({ limit: "2", for: "", keep_firing_for: "" });
    await browser.until("#rule-sentence", "when Energy is above 2 kWh, and would not fire");
    await browser.until("#rule-preview li", "1.5 kWh");
    await browser.evaluate("scrollTo(0, 0)");
    await browser.screenshot(`${SHOTS}values-alert.png`, 700);
    await saveAlert();
    assert.equal((await saved()).rules.at(-1).rule.above, "120000");
    await send(energy, 120_000, 120_001);
    await until("the alert", () => told().length > 0);
    assert.deepEqual(told().map(({ value }) => value), [120_001]);
    assert.match(told()[0].text, /Energy of shellies\/sauna\/energy is 2.00002 kWh, above 2 kWh/);
    await browser.click("#describe");
    assert.equal(await typed("scale"), "1/60000");
    await fill({ unit: "Wh", scale: "1/60" });
    await browser.until("#value-preview", "fires above 2,000 Wh, which is 120000 as sent");
    await browser.press("Escape");
  });

  await t.step("a name and a label stay text on the page and in an export", async () => {
    const [name, label] = ["<img src=x onerror=alert(1)>", "=HYPERLINK(1)"];
    await send("doors/barn", { contact: true }, { contact: false }, { contact: true });
    await open("topics", { topic: "doors/barn" });
    await browser.click("#plot:has([data-kind=state]) #describe");
    await fill({ name, "label true": "closed", "label false": label });
    await save("The description is saved");
    await browser.until("#plot .stays", "=HYPERLINK\\(1\\)");
    assert.equal(await browser.text("#plot h3"), name);
    await browser.click("#add-alert");
    await fill({ limit: "closed" });
    await browser.until("#rule-sentence", "equals closed, and would fire now");
    await browser.press("Escape");
    const value = {
      topic: "doors/barn",
      field: "contact",
      name: "a\n=b",
      labels: { false: label },
    };
    await hour.ask(operator, "/v1/operations/edits", "POST", { change: "set-value", value });
    await browser.evaluate("location.reload()");
    await browser.until("#plot h3", "^a\\s=b$");
    const csv = await browser.download("#plot :text('Export as CSV')");
    assert.match(csv, /^\ufeff?time,"doors\/barn a\n'=b"\r\n.*,true\r\n.*,'=HYPERLINK\(1\)\r\n/);
  });

  await t.step(
    "a plausible range comes with a rule on silence, and a rule can have a range",
    async () => {
      await send("cold/freezer", { probe: { "1.t": -18 } }, { probe: { "1.t": -19.5 } });
      await open("tables", { table: "cold", topic: "cold/freezer" });
      await browser.click("#plot:has([data-kind]) #describe");
      await fill({ unit: "°C", lowest: "-60" });
      await browser.click("dialog [name=silence]");
      await save("and so is the alert");
      const { values, rules } = await saved();
      assert.deepEqual(values.at(-1), {
        ...{ topic: "cold/freezer", field: 'probe["1.t"]', unit: "°C" },
        plausible: ["-60", "none"],
      });
      assert.deepEqual(
        [rules.at(-1).rule.silent_for, rules.at(-1).rule.value],
        ["6h", "probe_1_t"],
      );
      await browser.click("#add-alert");
      await browser.choose("dialog [name=condition]", "outside");
      await fill({ below: "-25", limit: "-12" });
      await browser.until("#rule-sentence", "is above -12 °C or is below -25 °C");
      await saveAlert();
      const { above, below } = (await saved()).rules.at(-1).rule;
      assert.deepEqual([above, below], ["-12", "-25"]);
    },
  );

  await t.step(
    "a live plot is described too, and a pin's own name and unit go on working",
    async () => {
      await send("tank/level", 512);
      const pin = "#topics?topic=tank/level&field=payload&source=live&name=Cistern&unit=mm";
      await browser.evaluate(`localStorage.setItem("pins", "${pin}")`);
      await browser.go(`${url}#overview`);
      await browser.until(".pin", "^Cistern.*512 mm");
      await browser.click(".pin [aria-label='Name and unit']");
      assert.equal(await typed("unit"), "mm");
      await fill({ unit: "m", scale: "0.001" });
      await save("The description is saved");
      await browser.until(".pin", "^Cistern.*0.512 m");
      await browser.go(`${url}#saved`);
      await browser.until("#saved-rules-list", "When Energy is above 2 kWh");
      await assertFits(browser, 375);
      await browser.click("[aria-label='Remove the description of tank/level']");
      await save("The description is removed");
      await browser.go(`${url}#overview`);
      await browser.until(".pin", "^Cistern.*512 mm");
    },
  );

  await t.step(
    "an entry is for the chosen sensor, and the dialog names others that it would cover",
    async () => {
      await send("radio", { id: 2, channel: 3, t: -200 }, { id: 7, channel: 2, t: 200 });
      await open("tables", { table: "radio", field: "t" });
      await browser.click("#plot:has([data-kind]) #describe");
      await browser.choose(
        "dialog [name=line]",
        await browser.evaluate(
          `[...document.querySelectorAll("dialog [name=line] option")].find(({ text }) => text === "t of 3/2").value`,
        ),
      );
      assert.equal(await typed("by"), "2");
      await fill({ unit: "°C", scale: "0,1" });
      await browser.until("#value-preview", "Enter the scale as");
      await fill({ scale: "0.1", highest: "100" });
      await browser.choose("dialog [name=by]", "");
      await browser.until(
        "#value-preview",
        "radio · 7, which reads 20 °C. The next like that would not count",
      );
      await browser.choose("dialog [name=by]", "2");
      await save("The description is saved");
      await browser.until("#last-list", "^(?=[^]*-20 °C)(?![^]*[^-]20 °C)");
      await browser.click("#add-alert");
      await browser.until("dialog", "so its numbers are as they are sent");
      await browser.press("Escape");
    },
  );

  await t.step("a tag that is described before Save keeps its description", async () => {
    const tags = {
      timestamp: Date.now(),
      values: ["A", "B"].map((id) => ({ id, v: 101, q: true, t: Date.now() })),
    };
    for (
      const [topic, payload, field] of [
        ["kepware/line", JSON.stringify(tags), "values[A].v"],
        ["influx/hall", "air,room=a temp=101\nair,room=b temp=101", "air[a].temp"],
        [
          "lora/tank",
          '[{"bn":"urn:a:","n":"hum","v":101},{"n":"temp","v":101}]',
          "payload[temp].v",
        ],
      ]
    ) {
      await hour.publish(device, topic, payload, true);
      await open("topics", { topic, field });
      await browser.click("#plot:has([data-kind]) #describe");
      await fill({ unit: "°C", scale: "0.1" });
      await save("The description is saved");
      await browser.until("#plot .reading", "10.1 °C");
      await browser.click("#save-history");
      await browser.until(".badge", "^table ");
      await open("topics", { topic });
      await browser.until("#plot:has(#add-alert) .legend", "^(?=[^]*10.1 °C)(?=[^]*101)");
    }
  });

  await t.step("by means the same column as in storage", async () => {
    await send(
      "modbus",
      { slave: 5, register: 100, note: "a", t: 215 },
      { slave: 6, register: 5, note: "5", t: 330 },
    );
    await open("tables", { table: "modbus", field: "t" });
    await describe({ topic: "modbus", field: "t", by: "5", unit: "°C", scale: "0.1" });
    await browser.until("#last-list", "^(?=[^]*21.5 °C)(?=[^]*330)");
    await open("tables", { table: "modbus", field: "t", by: "note" });
    await browser.until("#last-list", "modbus · 5(?! ·).*330");
  });

  await t.step("a rule's by tells that a line has several devices", async () => {
    const topic = "rtl_433/pi/events";
    await send(topic, { id: 9001, f: 70.5 }, { id: 42, f: 5.5 });
    await open("topics", { topic, field: "f" });
    await browser.until("#plot .reading", "^5.5");
    await browser.click("#describe");
    await fill({ name: "Room", unit: "°F", lowest: "40", highest: "100" });
    await browser.until("dialog .warn", "would also cover 42");
    await browser.until("#value-preview", "42, which reads 5.5 °F. The next like that would not");
    await browser.choose("dialog [name=by]", "9001");
    await browser.until("#value-preview", "^The last value, 70.5, reads 70.5 °F.$");
    await save("The description is saved");
    await browser.until("#plot .legend", "^425.5Room70.5 °F$");
    await describe({ topic: "rtl_433/+/events", field: "f", by: "42", labels: { 5.5: "cold" } });
    await browser.until("#plot .legend", "^42coldRoom70.5 °F$");
  });

  await t.step("a stored line of line protocol goes by the field of its row", async () => {
    const topic = "telegraf/pi";
    await hour.publish(device, topic, "air,room=attic temp=305i\nair,room=cellar temp=14.5");
    await open("topics", { topic, field: "air[attic].temp" });
    await describe({ topic: "telegraf/#", field: "fields.temp", by: "attic", scale: "0.1" });
    await browser.until("#plot .reading", "^30.5");
    await open("topics", { topic, field: "air[cellar].temp" });
    await browser.until("#plot .reading", "^14.5");
    await browser.click("#describe");
    await fill({ unit: "K" });
    await save("The description is saved");
    const entry = { topic, field: "fields.temp", by: "cellar", unit: "K" };
    assert.deepEqual((await saved()).values.at(-1), entry);
  });

  await t.step("a column's button has its value's name under Topics too", async () => {
    await send("plugs/a", { switch: { apower: 12.5 } });
    await open("topics", { topic: "plugs/a" });
    await describe({ topic: "plugs/+", field: "switch.apower", name: "Plug" });
    await browser.until("#plot [aria-label=Field]", "^Plug$");
  });

  await t.step("a pin keeps a kind that was picked by hand", async () => {
    const value = { topic: "meters/+", field: "v" };
    const kinds = async (...expected) => {
      await browser.go(`${url}#overview`);
      for (const [i, kind] of expected.entries()) {
        await browser.until(`.pin:nth-child(${i + 1}) [data-kind=${kind}]`, ".");
      }
    };
    await send("meters/a", { v: 3.5 }, { v: 9.5 }, { v: 4.5 });
    const pins = ["kind=measurement&chosen=1", "kind=sum&chosen=1", "kind=measurement&from=-1h"]
      .map((rest) => `#tables?table=meters&field=v&${rest}`);
    await browser.evaluate(
      `localStorage.clear(); localStorage.setItem("pins", ${JSON.stringify(pins.join("\n"))})`,
    );
    await open("tables", { table: "meters", field: "v", kind: "sum", from: "-24h" });
    await browser.click("#plot:has([data-kind=sum]) :text-is('Pin')");
    await describe({ ...value, kind: "counter" });
    await kinds("measurement", "sum", "counter", "sum");
    await open("tables", { table: "meters", field: "v", kind: "sum", from: "-30d" });
    await browser.click("#plot:has([data-kind=sum]) :text-is('Pin')");
    await describe(value, "remove-value");
    await browser.until("#plot:has([data-kind=sum]) .tools", "Unpin");
  });

  for (const [table, field] of [["probes", "temp"], ["bare", undefined]]) {
    await t.step(
      `a failed probe keeps its line, and its last reading is marked: ${table}`,
      async () => {
        const value = { topic: `${table}/+`, field, plausible: ["-60", "60"] };
        await hour.ask(operator, "/v1/operations/edits", "POST", { change: "set-value", value });
        const payloads = (...temps) => temps.map((temp) => field ? { temp, hum: 50 } : temp);
        // With many devices, only the recent rows of each are read.
        for (let i = 1; i < 30; i++) await send(`${table}/n${i}`, ...payloads(5.5, 6.5));
        await send(`${table}/early`, ...payloads(-17.5, -18.5, ...Array(60).fill(-127)));
        await send(`${table}/late`, ...payloads(-127, -19.5, -20.5, 85));
        await send(`${table}/mended`, ...payloads(-21.5, -127, -22.5));
        await open("tables", { table, field: field ?? "number" });
        await browser.evaluate("location.reload()");
        await browser.until("#plot .legend", "^lateinvalidmended-22.5n.*early$");
        await browser.until("#last-list", "early.*invalid: -127[^]*late.*invalid: 85");
        assert.equal((await browser.texts("#last-list .badge")).length, 2);
        await browser.screenshot(`${SHOTS}values-invalid-${table}.png`, 1400);
        await assertFits(browser, 375);
        await open("tables", { table, field: field ?? "number", line: "early" });
        await browser.until("#plot", "min -18.5[^]*values 2[^]*earlyinvalid");
      },
    );
  }

  assert.deepEqual((await browser.heard()).complaints, []);
});
