/** The manual's recipes for programs that read from the broker, taken from the page itself. */
import assert from "node:assert/strict";
import { example, ROOT } from "../../manual/pages.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { Browser } from "../browser.ts";
import { quickstart } from "../quickstart.ts";
import { startNodeRed } from "./node_red.ts";
import { openDatabase } from "../../support/database.ts";

const PAGE = "rfcs/manual/recipes.md";
const READING = "iot/hall/devices/telemetry/kiln";

async function publish(broker: BrokerProcess, topic: string, payload: string): Promise<void> {
  using client = await WireClient.connected(broker.port, { clientId: "device" });
  await client.publish({ topic, payload, qos: 1, packetId: 1 });
  await client.expectPuback(1);
  await client.disconnect();
}

function rows(broker: BrokerProcess, query: string) {
  using database = openDatabase(`${broker.directory}/run/quickstart.db`, { readOnly: true });
  return database.prepare(query).all();
}

Deno.test("the dashboard shows the state, its changes and its deletions in Chromium", async () => {
  const [ws, port] = [freePort(), freePort()];
  const moved = (language: string) =>
    example(PAGE, "A dashboard in the browser", language)
      .replace(":8083", `:${ws}`).replace(":8000", `:${port}`);
  await using broker = await BrokerProcess.start((place) => quickstart(place, 0, moved("yaml")));
  await using _site = Deno.serve(
    { hostname: "127.0.0.1", port, onListen() {} },
    ({ url }) =>
      url.endsWith("/mqtt.min.js")
        ? new Response(Deno.readFileSync(`${ROOT}.interop/node_modules/mqtt/dist/mqtt.min.js`))
        : new Response(moved("html"), { headers: { "content-type": "text/html" } }),
  );
  await publish(broker, "iot/hall/devices/state", "open");
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${port}/` });
  await browser.until("#devices", "^iot/hall/devices/state open$");
  await publish(broker, "iot/yard/devices/state", "<b>shut</b>");
  await publish(broker, "iot/hall/devices/state", "");
  await browser.until("#devices", "^iot/yard/devices/state <b>shut</b>$");
});

Deno.test("a client with Telegraf's settings does not read the log again at its next start", async () => {
  const toml = example(PAGE, "Telegraf", "toml");
  const setting = (key: string) => JSON.parse(toml.match(`${key} = (.*)`)![1]);
  await using broker = await BrokerProcess.start(quickstart);
  for (const payload of ['{"value": 1}', '{"value": 2}']) {
    await publish(broker, READING, payload);
    using telegraf = await WireClient.open(broker.port, 4);
    await telegraf.connect({
      clientId: setting("client_id"),
      cleanStart: !setting("persistent_session"),
    });
    if (!(await telegraf.expectConnack()).sessionPresent) {
      const subscriptions = [{ filter: setting("topics")[0], qos: setting("qos") }];
      await telegraf.subscribe({ packetId: 1, subscriptions });
      await telegraf.expectSuback(1, [1]);
    }
    await telegraf.puback((await telegraf.expectPublish(READING, payload)).packetId);
    await telegraf.disconnect();
  }
});

Deno.test("D19.19 Node-RED stays online after it and the broker are killed together", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: "session: {will_grace: 3s}" })
  );
  const topic = "node-red/status";
  // Without a client id, Node-RED draws one at each start.
  const flow = JSON.stringify([
    { id: "flow", type: "tab" },
    {
      id: "saguin",
      type: "mqtt-broker",
      broker: "127.0.0.1",
      port: broker.port,
      ...{ birthTopic: topic, birthPayload: "online", birthQos: "1", birthRetain: "true" },
      ...{ willTopic: topic, willPayload: "offline", willQos: "1", willRetain: "true" },
    },
    { id: "out", z: "flow", type: "mqtt out", broker: "saguin", x: 1, y: 1, wires: [] },
  ]);
  const watch = async (filter: string) => {
    const screen = await WireClient.connected(broker.port, { clientId: "screen", keepAlive: 0 });
    await subscribed(screen, filter);
    return screen;
  };
  await using first = startNodeRed(broker.directory, flow);
  await first.until("its connection", () => first.output.includes("Connected to broker"));
  using before = await watch(topic);
  await taken(before, topic, "online");
  const will = { topic: "plug/status", payload: "offline", qos: 1, retain: true };
  using _plug = await WireClient.connected(broker.port, { clientId: "plug", keepAlive: 0, will });
  await broker.kill();
  await first.kill();

  // Node-RED starts first, so that its slow start does not use up the grace period.
  await using second = startNodeRed(broker.directory, flow);
  await second.until("its flows", () => second.output.includes("Started flows"));
  await broker.startAgain();
  using after = await watch(will.topic);
  // The plug never returns, and its Will is the last that is due.
  await taken(after, will.topic, "offline");
  await second.until("its connection", () => second.output.includes("Connected to broker"));
  using later = await watch(topic);
  await taken(later, topic, "online");
  await second.kill();
  await taken(later, topic, "offline");
});

Deno.test("Node-RED's flow gets what it missed, and nothing again, at its next start", async () => {
  await using broker = await BrokerProcess.start(quickstart);
  const { directory, port } = broker;
  const flow = example(PAGE, "Node-RED", "json").replace("1883", `${port}`);
  for (const offset of [1, 2]) {
    const reading = `reading-${offset}`;
    await publish(broker, READING, reading);
    await using nodeRed = startNodeRed(directory, flow);
    await nodeRed.until(reading, () => nodeRed.output.includes(reading));
    assert.deepEqual(nodeRed.output.match(/reading-\d/g), [reading]);
    const past = `SELECT 1 FROM positions WHERE channel = 'events' AND offset > ${offset}`;
    await nodeRed.until("its acknowledgement", () => rows(broker, past).length > 0);
  }
});

Deno.test("Grafana's query finds its time range by an index, in files that stay readable", async () => {
  await using broker = await BrokerProcess.start(quickstart);
  const file = `${broker.directory}/run/quickstart.db`;
  Deno.chmodSync(file, 0o640);
  await broker.stop();
  await broker.startAgain();
  const from = Date.now() - 60_000;
  await publish(broker, READING, '{"value": 412.5}');
  for (const end of ["", "-wal", "-shm"]) {
    assert.equal(Deno.statSync(file + end).mode! & 0o777, 0o640);
  }
  const query = example(PAGE, "Grafana on the database", "sql")
    .replace("$__from", `${from}`).replace("$__to", `${Date.now() + 60_000}`);
  const [{ time, ...row }] = rows(broker, query);
  assert.deepEqual(row, { topic: READING, value: 412.5 });
  assert.ok(Math.abs(Number(time) - from / 1000) < 600, "the plugin takes seconds");
  assert.match(`${rows(broker, `EXPLAIN QUERY PLAN ${query}`)[0].detail}`, /^SEARCH .* INDEX/);
});
