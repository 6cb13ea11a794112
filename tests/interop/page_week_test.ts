/**
 * What a user asks of a house's second week, in Chromium. Screenshots stay below run/operations, and
 * page_alerts_test.ts has the task of being told.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { openDatabase } from "../support/database.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const ZONE = "Europe/Berlin";
const ROOMS = ["Büro", "bedroom", "cellar", "kitchen", "living room"];

const rollup = (table: string, values: string) =>
  `rollups: [{table: ${table}_hourly, every: 1h, by: [device], values: [${values}], retention_period: 400d}]`;
const ROUTES = `
ingest:
  routes:
    - {filter: zigbee/+, table: rooms, levels: {device: 2}, retention_period: 30d,
       columns: {temperature: REAL, battery: REAL, contact: INTEGER, mode: TEXT}, ${
         rollup("rooms", "temperature")
       }}
    - {filter: weather/+, table: weather, levels: {device: 2}, retention_period: 30d, columns: {temp_c: REAL}}
    - {filter: boiler/+, table: boilers, retention_period: 30d, columns: {ts: TIMESTAMP, total: REAL, mode: TEXT}}
    - {filter: meter/+, table: meters, levels: {device: 2}, retention_period: 30d,
       columns: {power: REAL, energy: REAL}, ${rollup("meters", "power, energy")}}
`;

type HouseRow = readonly [table: string, topic: string, at: number, doc: object];

/** Yields six weeks, with a silent sensor, a gap, a wrong reading and a meter that restarts. */
function* house(now: number): Generator<HouseRow> {
  let energy = 4_200;
  for (let age = 42 * DAY; age >= 0; age -= age > 8 * DAY ? HOUR : 10 * MINUTE) {
    const at = now - age;
    const wave = (hours: number, shift = 0) =>
      Math.sin(2 * Math.PI * (at / HOUR - 9 + shift) / hours);
    for (const [i, room] of ROOMS.entries()) {
      if (room === "cellar" && age > 3 * DAY && age < 5 * DAY) continue;
      const value = [22.6, 18, 14.5, 21.2, 19.8][i] +
        (i === 2 ? 0.2 : 0.7) * (wave(24, i) + 0.4 * wave(61, 9 * i));
      const temperature = room === "bedroom" && age === 2 * DAY ? 6553.5 : +value.toFixed(1);
      yield ["rooms", `zigbee/${room}`, at, { temperature, battery: 90 + i }];
    }
    if (age >= 9 * DAY) {
      yield ["rooms", "zigbee/rain gauge on the roof of the garden shed", at, { battery: 4 }];
    }
    yield ["rooms", "zigbee/freezer", at, {
      mode: age % (17 * HOUR) === HOUR ? "defrost" : "cool",
    }];
    if (age < 29 * DAY) {
      yield ["weather", "weather/garden", at, {
        temp_c: +(6 + 4 * wave(24) + 3 * wave(130)).toFixed(1),
      }];
    }
    const power = Math.round(420 + 200 * wave(24) + 150 * wave(110));
    energy = (age === 3 * DAY ? 0 : energy) + power / (age >= 8 * DAY ? 1_000 : 6_000);
    yield ["meters", "meter/house", at, {
      power,
      energy: age === 5 * DAY + 30 * MINUTE ? 0 : +energy.toFixed(3),
    }];
  }
  // The boiler reports the same wrong total twice, and its clock is not set the second time.
  for (let hours = 29 * 24; hours >= 0; hours--) {
    const at = now - hours * HOUR;
    yield ["boilers", "boiler/gas", at, {
      ts: hours === 3 * 24 ? 1_000 : at - 1,
      total: hours === 20 * 24 || hours === 3 * 24 ? 99_999_999 : 9_000 - hours,
      mode: ["off", "heat", "water"][Math.floor(hours / 12) % 3],
    }];
  }
  const openings = { "front door": [150, 101, 77, 52, 28, 5], "terrace door": [120, 49] };
  for (const [door, hours] of Object.entries(openings)) {
    yield ["rooms", `zigbee/${door}`, now - 10 * DAY, { contact: true }];
    for (const at of hours.map((each) => now - each * HOUR)) {
      yield ["rooms", `zigbee/${door}`, at, { contact: false }];
      yield ["rooms", `zigbee/${door}`, at + (door === "front door" ? 20_000 : 3 * HOUR), {
        contact: true,
      }];
    }
  }
}

Deno.test("the week's questions are answered on the page", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  hour.edit((text) => text + ROUTES);
  await hour.start("-c saguin.yaml");
  await hour.stop();
  const now = Date.now();
  const rows = [...house(now)].sort((a, b) => a[2] - b[2]);
  {
    using database = openDatabase(`${hour.directory}/saguin-data/saguin.db`);
    database.exec("BEGIN");
    for (const [table, own] of Map.groupBy(rows, ([table]) => table)) {
      const insert = database.prepare(
        `INSERT INTO ${table} (_topic, _received_at, doc) VALUES (?, ?, ?)`,
      );
      for (const [, topic, at, doc] of own) insert.run(topic, at, JSON.stringify(doc));
    }
    database.exec("COMMIT");
  }
  await hour.start("-c saguin.yaml");
  for (const table of ["rooms", "meters"]) {
    const old = `/v1/operations/ingest/${table}?to=-31d&limit=1`;
    await until(
      "retention",
      async () => /"returned":0/.test(await hour.ask(operator, old)),
      undefined,
      200,
    );
  }
  Deno.env.set("TZ", ZONE);
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  const url = `http://127.0.0.1:${hour.page}/`;
  const open = (address: string, width = 1280) =>
    browser.open({ url: address, user: operator.userName, ...operator, width, height: 800 });
  const go = (place: string) => browser.go(url + place);
  const press = (label: string) => browser.click(`button:text-is('${label}')`);
  const choose = async (selector: string, value: string) => {
    await browser.until(selector, value);
    await browser.evaluate(`{
      const menu = document.querySelector(${JSON.stringify(selector)});
      menu.value = [...menu.options].find(({ text }) => text === "${value}").value;
      menu.dispatchEvent(new Event("change"));
    }`);
  };
  const shot = async (name: string, width = 1280) => {
    await assertFits(browser, width, name);
    await browser.screenshot(`${SHOTS}week-${name}-${width}.png`);
  };
  const exported = async () =>
    (await browser.download("button:text-is('Export as CSV')")).trimEnd().split("\r\n").map((
      line,
    ) => line.split(","));
  const local = new Intl.DateTimeFormat("sv", {
    timeZone: ZONE,
    dateStyle: "short",
    timeStyle: "medium",
  });
  await open(`${url}#tables?table=rooms`);

  await t.step("all rooms come from the rollup, and one outlier is marked", async () => {
    await browser.until("#plot", "6,553.5 is off the scale: bedroom[^]*60 min, from the rollup");
    assert.deepEqual(await browser.texts(".legend [aria-pressed=true] bdi"), ROOMS);
    await shot("rooms");
    await browser.hover("#plot .u-over");
    await browser.until(".legend button[title=cellar]", "cellar–");
    await browser.until(".legend button[title=kitchen]", "kitchen2\\d\\.\\d");
  });

  await t.step("a silent sensor is marked, and the low battery is found by sorting", async () => {
    await browser.until("#last-list", "rain gauge");
    assert.deepEqual(
      (await browser.texts("#last-list tr:has(.badge) .name")).map((name) => name.slice(7, 17)),
      ["rain gauge"],
    );
    await browser.click("#last-list th button:text-is('battery')");
    await browser.until("#last-list tbody tr:first-child", "living room");
    await browser.click("#last-list th button:text-is('battery')");
    await browser.until("#last-list tbody tr:first-child", "rain gauge.*9 d agosilent");
  });

  await t.step("the wrong reading is removed, also from the rollup", async () => {
    await press("Show the reading");
    await browser.until("dialog", "zigbee/bedroom[^]*6553.5");
    await press("Delete this row");
    await browser.click("#confirm");
    await browser.until("#plot .figures", "max 23\\.\\dvalues");
    assert.deepEqual(await browser.texts(".absurd"), []);
  });

  await t.step(
    "a year's export has what the plot shows, and the rows say what they lack",
    async () => {
      await press("1 y");
      await browser.until("#plot", "mean of (6 h|24 h)");
      const [header, first] = await exported();
      assert.deepEqual(header.slice(0, 2), ["\ufefftime", "Büro temperature mean"]);
      assert.match(first[0], /^\d{4}-\d\d-\d\d \d\d:00:00$/);
      assert.ok(first[0] < local.format(now - 41 * DAY), first[0]);
      const all = await browser.download("button:text-is('Export rows')");
      assert.ok(all.startsWith("\ufefftime,") && all.includes(`${local.format(now)},zigbee/Büro,`));
      await browser.until("#notice", "Saved rooms.csv. .*[Rr]etention");
    },
  );

  await t.step("indoor stands beside outdoor", async () => {
    await go("#topics?topic=zigbee/living room");
    await browser.until("#message", "newest row of the table rooms");
    await press("Add a value");
    await choose("dialog [name=table]", "weather");
    await browser.until("dialog [name=field]", "temp_c");
    await browser.click("#confirm");
    await browser.until(".legend", "living room temperature[^]*garden temp_c");
    assert.equal((await browser.texts("#plot canvas")).length, 1);
    await shot("outdoor");
    await press("Pin");
  });

  await t.step(
    "the meter has its use of each local day, across a failed read and a restart",
    async () => {
      await go("#tables?table=meters&field=energy&from=-30d");
      await browser.until("#plot [data-kind=counter]", "mean per day");
      const expected = new Map<string, number>();
      for (const [table, , at, doc] of rows) {
        if (table !== "meters") continue;
        const use = (doc as { power: number }).power / (now - at >= 8 * DAY ? 1_000 : 6_000);
        const day = `${local.format(at).slice(0, 10)} 00:00:00`;
        expected.set(day, (expected.get(day) ?? 0) + use);
      }
      const days = (await exported()).slice(1);
      assert.ok(days.length >= 30);
      // The rollup does not have the readings between an hour's first and the restart.
      for (const [day, use] of days) {
        assert.ok(
          Math.abs(+use - expected.get(day)!) < 0.7,
          `${day}: ${use}`,
        );
      }
      await shot("meter");
      await press("Month");
      await browser.until("#plot", "use of one month");
      await browser.until("#plot [aria-pressed=true]", "^Month$");
      await browser.until("#plot", "skipped as a dropout[^]*Resetting counter and Total counter");
      await choose("#plot [aria-label='Kind of energy']", "Total counter");
      await browser.until("#plot", "^(?![^]*skipped as a dropout)[^]*use of one month");
      await go("#tables?table=meters&field=energy&from=-30d&figure=increase_resetting");
      await browser.until("#plot", "^(?![^]*skipped as a dropout)[^]*use of one day");
      assert.deepEqual(await browser.texts("#plot [aria-label='Kind of energy'] :checked"), [
        "Resetting counter",
      ]);
      await choose("#plot [aria-label='Kind of energy']", "Measurement");
      await browser.until("#plot [data-kind=measurement]", "max 4,\\d+");
      await go("#tables?table=meters&field=energy&from=-30d&figure=increase_total");
      await browser.until("#plot [data-kind=counter]", "mean per day");
      await press("Pin");
    },
  );

  await t.step(
    "a meter's outliers flatten no bar, and each mark opens its own",
    async () => {
      await go("#tables?table=boilers&field=total&from=-30d&kind=counter");
      for (const days of [20, 3]) {
        await browser.until(".absurd", "99,999,999 is off the scale: boiler/gas");
        if (days === 20) await shot("boiler");
        await press("Show the reading");
        const day = new Date(now - days * DAY).toLocaleString("en", {
          timeZone: ZONE,
          dateStyle: "medium",
        });
        assert.match(await browser.until("dialog", "99999999"), new RegExp(day));
        await press("Delete this row");
        await browser.click("#confirm");
        await browser.until(
          "#plot",
          `^(?![^]*off the scale[^]*${days === 20 ? "off the scale" : ""})[^]*used in all`,
        );
      }
      await press("7 d");
      // The mean leaves out today. A week in which the clocks change has an hour more or less.
      await browser.until("#plot .figures", "mean per day 24max 2[45]");
    },
  );

  await t.step(
    "sums and means are those of local days, with no warning where a rollup has all",
    async () => {
      const days = Map.groupBy(
        rows.filter(([table]) => table === "meters"),
        ([, , at]) => `${local.format(at).slice(0, 10)} 00:00:00`,
      );
      await go("#tables?table=meters&field=power&from=all&kind=sum");
      await browser.until("#plot", "sum of one day, from the rollup");
      assert.deepEqual(
        (await exported()).slice(1),
        [...days].map(([day, own]) => [
          day,
          `${own.reduce((sum, row) => sum + row[3].power, 0)}`,
        ]),
      );
      assert.deepEqual(await browser.texts("#plot .warn"), []);
      await choose("#plot [aria-label='Kind of power']", "Measurement");
      await browser.until("#plot", "mean of 6 h, from the rollup");
      for (const [time] of (await exported()).slice(1)) assert.match(time, / (00|06|12|18):00:00$/);
      await go("#tables?table=rooms&field=battery&from=all");
      await browser.until("#plot .warn", "may lack older data");
    },
  );

  await t.step("all states are listed where none is the usual one", async () => {
    await go("#tables?table=boilers&field=mode");
    const listed = await browser.until(".stays", "heat");
    for (const mode of ["off", "heat", "water"]) assert.ok(listed.includes(mode), mode);
  });

  await t.step("a door's 20 seconds can be seen and read off, and so can a defrost", async () => {
    await go("#tables?table=rooms&field=contact");
    await browser.until("#plot .figures", "8 × false");
    const time = local.format(now - 5 * HOUR).slice(11);
    await browser.until(".stays tbody tr:first-child", `${time}20 sfalsefront door`);
    const stripes = await browser.evaluate(`{
      const canvas = document.querySelector("#plot canvas");
      const { data } = canvas.getContext("2d").getImageData(0, 30, canvas.width, 1);
      const isOrange = (i) => i % 4 === 0 && data[i] > 200 && data[i + 2] < 60;
      data.filter((_, i) => isOrange(i) && !isOrange(i - 4)).length;
    }`);
    assert.equal(stripes, 6);
    await shot("doors");
    await press("Add a value");
    await choose("dialog [name=table]", "rooms");
    await choose("dialog [name=field]", "mode");
    await browser.click("#confirm");
    await browser.until(".stays", "10 mindefrostzigbee/freezer mode");
    await press("Pin");
  });

  await t.step("a plot reads only what is new", async () => {
    const before = (await browser.heard()).requests.length;
    await hour.publish(device, "zigbee/front door", '{"contact": false}');
    await browser.until(".timeline .row", "front door contactfalse");
    const asked = (await browser.heard()).requests.slice(before).filter((each) =>
      /changes\?/.test(each)
    );
    assert.ok(
      Number(new URL(asked.at(-1)!).searchParams.get("from")) > now - 2 * MINUTE,
      asked.at(-1),
    );
    await hour.publish(device, "zigbee/front door", '{"contact": true}');
  });

  await t.step(
    "the pins stand above the broker's charts, and a link carries them to a phone",
    async () => {
      const shown = async (width: number) => {
        for (const kind of ["measurement", "counter", "state"]) {
          await browser.until(
            `#pins [data-kind=${kind}]`,
            "\\d",
          );
        }
        await browser.until("#pins", "^(?![^]*Reading…)");
        await shot("pins", width);
      };
      await go("#overview");
      const names = [
        ["Indoors and outdoors", "°C", "°C"],
        ["Electricity", "kWh"],
        ["Doors and freezer"],
      ];
      for (const [i, texts] of names.entries()) {
        await browser.click(`.pin:nth-child(${i + 1}) [aria-label='Name and unit']`);
        await press("Only this pin");
        for (const [n, text] of texts.entries()) {
          await browser.fill(`dialog input >> nth=${n}`, text);
        }
        await press("Save");
      }
      await browser.evaluate("location.reload()");
      await shown(1280);
      await browser.until("main", "Pinned plots");
      await press("Link");
      const link = await browser.text("dialog pre");
      assert.deepEqual((await browser.heard()).complaints, []);
      await open(link, 390);
      await press("Pin these plots");
      await shown(390);
      assert.deepEqual(await browser.texts(".pin .name"), names.map(([name]) => name));
      await browser.until("#pins", "temperature\\d\\d\\.\\d °C[^]*×\\d{3} kWhused");
      for (const [i, name] of ["outdoor", "meter", "doors"].entries()) {
        await browser.click(`.pin:nth-child(${i + 1}) a`);
        await browser.until("#plot:has(canvas)", "^(?![^]*Reading…)[^]*Unpin");
        await shot(name, 390);
        await go("#overview");
      }
      await browser.click(".pin [aria-label=Unpin]");
      assert.equal((await browser.texts(".pin")).length, 2);
      assert.deepEqual((await browser.heard()).complaints, []);
    },
  );

  await t.step(
    "a link without names opens, and only the silent device's value is stale",
    async () => {
      const pin = (more: string) =>
        `pin=${encodeURIComponent(`tables?table=rooms&field=battery&from=-30d${more}`)}`;
      await go(
        `#overview?${pin("")}&${pin("&kind=state&name=<b>%26?")}&${pin(`&to=${now - DAY}`)}`,
      );
      for (const n of [1, 2]) await browser.until(`.pin:nth-child(${n})`, "shed4stale, 9 d old");
      await browser.until(".pin:nth-child(3)", "shed4");
      assert.equal((await browser.texts(".pin .badge")).length, 2);
      assert.deepEqual(await browser.texts(".pin .name"), [
        "battery rooms",
        "<b>&?",
        "battery rooms",
      ]);
      await shot("stale", 390);
    },
  );
});
