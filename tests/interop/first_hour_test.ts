/** What a new user does on the page, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { left, subscribed, taken } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { FirstHour } from "../support/first_hour.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const ROOMS = ["bathroom", "bedroom", "cellar", "kitchen", "living room"];
const HOUR_MS = 3_600_000;

const reading = (temperature: number) =>
  JSON.stringify({
    battery: 97,
    humidity: Math.round(95 - 2 * temperature),
    linkquality: 120,
    temperature,
  });

/** Returns a room's temperature `hours` ago, which follows the day and the season. */
function temperatureOf(room: number, hours: number): number {
  const wave = (period: number) => Math.sin(2 * Math.PI * hours / period + room / 2);
  const [mean, swing] = [[23, 0.7], [18, 0.8], [14.5, 0.15], [21.4, 1.1], [19.9, 0.9]][room];
  const value = mean + swing * (wave(24) + 0.3 * wave(9.7) + 0.1 * wave(1.9) + 0.5 * wave(71)) +
    2.5 * Math.sin(Math.PI * hours / 8_760) ** 2;
  return Number(value.toFixed(1));
}

Deno.test("the first hour ends with a line for each room, and the devices notice nothing", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml", { SAGUIN_BROKER__PRESENCE: "true" });
  await using browser = Browser.start();
  Deno.mkdirSync(SHOTS, { recursive: true });
  const url = `http://127.0.0.1:${hour.page}/`;
  const open = (place: string, width = 1280, scheme: "light" | "dark" = "light") =>
    browser.open({
      url: url + place,
      user: operator.userName,
      ...operator,
      width,
      scheme,
      height: 800,
    });
  const report = async () => {
    for (const [i, room] of ROOMS.entries()) {
      await hour.publish(device, `zigbee2mqtt/${room}`, reading(temperatureOf(i, 0)));
    }
  };
  /** Sends a command, and returns what Zigbee2MQTT receives if it starts afterwards. */
  const received = async () => {
    await hour.publish(device, "zigbee2mqtt/door/set", '{"state":"UNLOCK"}');
    using bridge = await WireClient.connected(hour.port, { ...device, clientId: "zigbee2mqtt" });
    await subscribed(bridge, "zigbee2mqtt/#");
    const messages = [await taken(bridge)];
    await hour.publish(device, "zigbee2mqtt/door/set", '{"state":"LOCK"}');
    messages.push(await taken(bridge, "zigbee2mqtt/door/set", '{"state":"LOCK"}'));
    await left(bridge);
    return messages;
  };
  const lines = () => browser.texts(".legend [aria-pressed=true] bdi");
  await hour.publish(device, "zigbee2mqtt/bridge/state", '{"state":"online"}', true);
  await hour.publish(device, "zigbee2mqtt/door", '{"battery":80,"contact":true}');
  await report();
  const before = await received();

  await t.step("the printed login gets one suggestion, which a reload puts in force", async () => {
    for (const width of [390, 1280]) {
      await open("#topics", width);
      await browser.until(".recent code", "^temperature [\\d.]+ · humidity");
      await browser.click("button[aria-label='Below zigbee2mqtt']");
      await browser.click("#topics-list a:text-is('kitchen')");
      await browser.until("#plot [aria-pressed=true]", "^temperature$");
      await browser.until("#keep-history", "6 topics[^]*30 days[^]*400 days[^]*about [\\d.]+ .iB");
      await browser.screenshot(`${SHOTS}first-hour-suggestion-${width}.png`);
    }
    await browser.click("#offer-details summary");
    const offered = await browser.text("#keep-history pre");
    assert.match(
      await browser.text("#keep-history"),
      /at the end of \S+\/saguin\.yaml[^]*kill -HUP/,
    );
    hour.edit((text) => text + offered);
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    await report();
    await browser.until("#plot .figures", "values 1$");
    assert.deepEqual(await browser.texts("#keep-history"), []);
    assert.deepEqual(await received(), before);
  });

  await t.step("a second suggestion is pasted into the same file", async () => {
    await hour.publish(device, "tele/plug/SENSOR", '{"ENERGY":{"Total":12345.678,"Power":5}}');
    await browser.go(`${url}#topics?topic=tele/plug/SENSOR&field=ENERGY.Total`);
    await browser.until("#plot .reading", "^12,345.678");
    await browser.until("#keep-history", "to the list routes");
    await browser.click("#offer-details summary");
    const offered = await browser.text("#keep-history pre");
    hour.edit((text) => text + offered);
    assert.match(await hour.reload(), /table=tasmota /);
  });

  await t.step("the table has a line for each room, and a legend that hides it", async () => {
    await browser.go(`${url}#topics?topic=zigbee2mqtt/kitchen`);
    await browser.click("a:has-text('table zigbee2mqtt')");
    await browser.until(".legend", "living room");
    assert.deepEqual(await lines(), ROOMS);
    await browser.until("#retention", "rows for 30d[^]*zigbee2mqtt_hourly keeps rows for 400d");
    await browser.until("#plot .figures", "^temperature.*mean \\d+\\.\\dmax .*values 5$");
    await browser.click(".legend button[title=cellar]");
    await browser.until("#plot .figures", "values 4$");
    await browser.click(".legend button[title=cellar]");
    assert.deepEqual(await lines(), ROOMS);
  });

  await t.step("a year later, the plots come from the rollup", async () => {
    await hour.stop();
    {
      using database = openDatabase(`${hour.directory}/saguin-data/saguin.db`);
      const insert = database.prepare(
        "INSERT INTO zigbee2mqtt (_topic, _received_at, doc) VALUES (?, ?, ?)",
      );
      database.exec("BEGIN");
      for (let hours = 360 * 24; hours > 0; hours -= hours > 170 ? 7 : 0.25) {
        for (const [i, room] of ROOMS.entries()) {
          const at = Date.now() - hours * HOUR_MS;
          insert.run(`zigbee2mqtt/${room}`, at, reading(temperatureOf(i, hours)));
        }
      }
      database.exec("COMMIT");
    }
    await hour.start("-c saguin.yaml", { SAGUIN_BROKER__PRESENCE: "true" });
    await report();
    const day = Date.now() - 200 * 24 * HOUR_MS;
    await open(`#topics?topic=zigbee2mqtt/kitchen&from=${day}&to=${day + 28 * HOUR_MS}`);
    await browser.until(
      "#plot",
      "values [45][^]*mean of 60 min, from the rollup zigbee2mqtt_hourly",
    );
    for (const [width, scheme] of [[390, "dark"], [1280, "light"]] as const) {
      await open("#tables?table=zigbee2mqtt", width, scheme);
      await browser.until("main", "living room[^]*mean of 15 min[^]*Export");
      await browser.screenshot(`${SHOTS}first-hour-week-${width}.png`);
      await browser.click("button:text-is('1 y')");
      await browser.until("#plot", "values 9,\\d+[^]*mean of 24 h, from the rollup");
      assert.deepEqual([await lines(), await browser.texts("#plot .warn")], [ROOMS, []]);
      await browser.screenshot(`${SHOTS}first-hour-year-${width}.png`);
      const rows =
        "new Set([...document.querySelectorAll('#tabs a')].map((a) => a.offsetTop)).size";
      const layout = await browser.evaluate(`[${rows}, document.documentElement.scrollWidth]`);
      assert.deepEqual(layout, [1, width]);
    }
  });

  await t.step("a device is deleted, with its year", async () => {
    await browser.go(`${url}#topics?topic=zigbee2mqtt/cellar`);
    await browser.until("#plot", "mean of 15 min");
    await browser.screenshot(`${SHOTS}first-hour-topic-1280.png`);
    await browser.click("button:text-is('Delete history')");
    await browser.click("#confirm");
    await browser.until("#notice", "was deleted");
    await browser.go(`${url}#tables?table=zigbee2mqtt&from=all`);
    await browser.until("#plot", "from the rollup");
    assert.deepEqual(await lines(), ROOMS.filter((room) => room !== "cellar"));
    assert.deepEqual(await received(), before);
  });

  await t.step("of many devices, eight have a line and the legend offers the others", async () => {
    for (let i = 10; i < 22; i++) await hour.publish(device, `zigbee2mqtt/shed ${i}`, reading(i));
    await open("#tables?table=zigbee2mqtt&from=-365d");
    await browser.until(".legend", "shed 21");
    assert.equal((await lines()).length, 8);
    await browser.click(".legend button[title='shed 21']");
    await browser.until(".legend [aria-pressed=true]", "shed 2121.0");
    await browser.screenshot(`${SHOTS}first-hour-many-1280.png`);
  });

  await t.step("a field without a column of numbers is plotted from the rows", async () => {
    for (const [state, co2] of [["ON", 410], ["OFF", 420], ["ON", 430]]) {
      await hour.publish(device, "zigbee2mqtt/air", JSON.stringify({ battery: 80, co2, state }));
    }
    await open("#topics?topic=zigbee2mqtt/air");
    await browser.until("#plot .figures", "^430.*values 3$");
    await browser.click("#plot button:text-is('state')");
    await browser.until("#plot .figures", "^1.*values 3$");
  });

  await t.step("the list of clients has those that are offline", async () => {
    await browser.click("nav a[href='#clients']");
    await browser.until("#clients-list tr", "^zigbee2mqttofflinedevice");
    await browser.until("#clients-list h2 .badge", "^[0-9]+ offline$");
    await browser.screenshot(`${SHOTS}first-hour-clients-1280.png`);
    assert.deepEqual((await browser.heard()).complaints, []);
  });
});

Deno.test("the steps that a closed button or tab lists do open it", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  hour.edit((text) => text.replace(/^ +actions: true.*\n/m, "").replace("# auth:", "auth:"));
  await hour.type("./saguin --passwd scope operators.passwd admin /v1/operations/config");
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  const follow = async (where: string, needs: string) => {
    await browser.until(where, needs);
    for (const text of await browser.texts(`${where} pre`)) {
      if (text.startsWith("saguin")) await hour.type(`./${text}`);
      else hour.edit((old) => old.replace("  operations:\n", `${text.replace("broker:\n", "")}\n`));
    }
    if (/Restart/.test(await browser.text(where))) await hour.start("-c saguin.yaml");
    else await hour.reload();
    await hour.publish(device, "home/hall", "21.5", true);
  };
  const open = (place: string) =>
    browser.open({ url: url + place, user: operator.userName, ...operator, height: 600 });

  await open("#topics");
  await browser.until("#closed", "Restart");
  await browser.screenshot(`${SHOTS}closed-tab.png`);
  await follow("#closed", "scope /v1/operations/topics and broker.operations.actions: true");
  await open("#topics?topic=home/hall");
  await follow("#closed", "needs the scope /v1/operations/messages\\.");
  await open("#topics?topic=home/hall");
  await browser.click("button.closed:text-is('Publish')");
  await browser.screenshot(`${SHOTS}closed-button.png`);
  await follow("dialog", "needs the scope /v1/actions/publish\\.");
  await open("#topics?topic=home/hall");
  await browser.click("button:text-is('Publish')");
  await browser.click("#confirm");
  await browser.until("#notice", "was published");
  await open("#channels");
  await browser.click("#channels-list button:text-is('Show the steps')");
  await follow("dialog", "needs the scope /v1/operations/overview\\.");
  await open("#channels");
  await browser.until("#channels-list", "No channel is configured");
  await open("#users");
  await follow("#users-scope", "needs the scope /v1/users\\.");
  await open("#users");
  await browser.click("button:text-is('Add user')");
  await browser.fill("[name=name]", "hub");
  await browser.fill("[name=password]", "correct-horse-battery");
  await browser.click("#confirm");
  await browser.until("#notice", "was added");
});

Deno.test("the steps also work for SAGUIN_USER and a broker without a file", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const variables = { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret", SAGUIN_INGEST: "home/#:home" };
  await hour.start("", variables);
  await hour.publish(login, "home/hall", "21.5");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/#topics?topic=home/hall`;
  const press = async (user: string, label: string) => {
    await browser.open({ url, user, password: "secret" });
    await browser.click(`button:text-is('${label}')`);
  };
  const confirm = async (outcome: string) => {
    await browser.click("#confirm");
    await browser.until("#notice", outcome);
  };

  await press("ada", "Delete history");
  await browser.until("dialog", "needs broker.operations.actions: true[^]*with -c \\S+ added");
  hour.write("saguin.yaml", await browser.text("dialog pre"));
  await hour.start("-c saguin.yaml", variables);
  await press("ada", "Delete history");
  await confirm("was deleted");

  await press("ada", "Publish");
  await browser.until("dialog", "SAGUIN_USER cannot have scopes");
  const [commands, yaml] = await browser.texts("dialog pre");
  const [add, scope] = commands.split("\n");
  hour.write("typed", "secret\nsecret\n");
  await hour.type(`./${add} < typed`);
  await hour.type(`./${scope}`);
  hour.write("saguin.yaml", yaml);
  await hour.start("-c saguin.yaml", variables);
  await press("admin", "Publish");
  await confirm("was published");
});
