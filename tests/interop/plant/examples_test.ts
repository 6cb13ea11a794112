/** The examples of plant.md that need no device's library, and the fixture that repeats them. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import * as YAML from "yaml";
import { BadLink } from "../../bridge/peers.ts";
import { INT32, sparkplug } from "../../ingest/sparkplug.ts";
import { example, ROOT } from "../../manual/pages.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { published, subscribed } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { accepts } from "../examples/started.ts";
import { manualDocument, manualText, select, told } from "./manual.ts";

Deno.test("plant-gateway.yaml has the keys, tables, alerts and bridge of the manual", () => {
  const text = Deno.readTextFileSync(`${ROOT}fixtures/plant-gateway.yaml`);
  const { broker, ingest, alerts, bridges } = YAML.parse(
    text.replace(/^#bridges:[^]*/m, (lines) => lines.replace(/^#/gm, "")),
  );
  const manual = manualDocument();
  for (const route of [...ingest.routes, ...manual.ingest.routes]) delete route.retention_period;
  const mqtt = { sparkplug: broker.mqtt.sparkplug };
  assert.deepEqual({ broker: { mqtt }, ingest, alerts, bridges }, manual);
});

Deno.test("the manual's tables have a row for each tag, and no value of bad quality", async () => {
  await using broker = await BrokerProcess.start(manualText("plant", ({ ingest: { routes } }) => {
    const opcua = JSON.stringify(routes.find(({ table }: { table: string }) => table === "opcua"));
    const bare = opcua.replaceAll("SourceTimestamp", "Timestamp").replace('"Value"', '"payload"');
    routes.push({ ...JSON.parse(bare), filter: "bare", table: "bare" });
    const reversible = JSON.parse(opcua.replaceAll(".Code", ""));
    reversible.columns.Value = { type: "REAL", from: "Value.Body" };
    routes.push({ ...reversible, filter: "reversible", table: "reversible" });
  }));
  using plc = await WireClient.connected(broker.port);
  const t = Date.now();
  const ts = new Date(t).toISOString().replace("Z", "4567Z");
  const dataSet = (Payload: object) => ({
    MessageType: "ua-data",
    Messages: [{ DataSetWriterId: 1, Timestamp: ts, Payload }],
  });
  const cases: [topic: string, payload: object, query: string][] = [
    ["iotgateway", {
      timestamp: t + 9,
      values: [{ id: "T", v: 21.5, q: true, t }, { id: "P", v: 0, q: false, t }],
    }, "id, t, v FROM kepware"],
    [
      "opcua/json/data/press/group",
      dataSet({
        T: { Value: 21.5, SourceTimestamp: ts },
        P: { Value: 0, StatusCode: { Code: 0x80310000 }, SourceTimestamp: ts },
      }),
      "_key, SourceTimestamp, Value FROM opcua",
    ],
    [
      "opcua/json/data/standard",
      dataSet({
        T: { Value: 21.5, Status: { Code: 0, Symbol: "Good" }, SourceTimestamp: ts },
        P: { Value: 0, Status: { Code: 0x80000000, Symbol: "Bad" }, SourceTimestamp: ts },
      }),
      "_key, SourceTimestamp, Value FROM opcua WHERE _topic LIKE '%standard' AND DataSetWriterId = '1'",
    ],
    [
      "reversible",
      dataSet({
        T: { Value: { Type: 11, Body: 21.5 }, SourceTimestamp: ts },
        P: { Value: { Type: 11, Body: 0 }, Status: 0x80000000, SourceTimestamp: ts },
      }),
      "_key, SourceTimestamp, Value FROM reversible",
    ],
    ["bare", dataSet({ T: 21.5, P: null }), "_key, Timestamp, payload FROM bare"],
    ["ie/d/j/simatic/v1/s7c1/dp/r/press/default", {
      seq: 1,
      vals: [{ id: "T", qc: 3, ts, val: 21.5 }, { id: "P", qc: 0, ts, val: 0 }],
    }, "id, ts, val FROM siemens"],
    ["ie/d/j/simatic/v1/pnhs1/dp/r", {
      seq: 1,
      records: [{ rseq: 1, ts, vals: [{ id: "T", qc: 3, val: 21.5 }, { id: "P", qc: 0, val: 0 }] }],
    }, "id, ts, val FROM siemens WHERE _topic LIKE '%pnhs1%'"],
  ];
  for (const [topic, payload, query] of cases) {
    await published(plc, topic, JSON.stringify(payload));
    const rows = select(broker, `SELECT ${query} ORDER BY _id`);
    assert.deepEqual(rows, [["T", t, 21.5], ["P", t, null]], topic);
  }
});

Deno.test("the manual's table has each record of a Siemens time series once, at its own time", async () => {
  await using broker = await BrokerProcess.start(manualText("plant"));
  using plc = await WireClient.connected(broker.port);
  const t = Date.now();
  const records = [0, 1, 2].map((rseq) => (
    { rseq, ts: new Date(t + rseq).toISOString(), vals: [{ id: "101", qc: 3, val: 20 + rseq }] }
  ));
  for (const seq of [1, 1]) {
    const topic = "ie/d/j/simatic/v1/pnhs1/dp/r/line/default";
    await published(plc, topic, JSON.stringify({ seq, records }));
  }
  const rows = select(broker, "SELECT ts, val FROM siemens ORDER BY _id");
  assert.deepEqual(rows, [[t, 20], [t + 1, 21], [t + 2, 22]]);
});

Deno.test("the manual's rules tell of a lost or empty robot of VDA 5050 version 3", async () => {
  await using broker = await BrokerProcess.start(manualText("plant"));
  const message = (ageMs: number, body: object) => {
    const timestamp = new Date(Date.now() - ageMs).toISOString();
    return JSON.stringify({ timestamp, version: "3.0.0", ...body });
  };
  const expected: Record<string, string[]> = {};
  const expectAlerts = () =>
    until(JSON.stringify(expected), () => isDeepStrictEqual(told(broker), expected), undefined, 25);
  for (const robot of ["vda5050/v3/acme/tug", "uagv/v3/acme/lift"]) {
    const topic = `${robot}/connection`;
    const online = () => message(0, { connectionState: "ONLINE" });
    {
      const payload = message(60_000, { connectionState: "CONNECTION_BROKEN" });
      const will = { topic, payload, retain: true };
      using client = await WireClient.connected(broker.port, { clientId: robot, will });
      await published(client, topic, online(), { retain: true });
      const powerSupply = { stateOfCharge: 9.5, charging: false };
      await published(client, `${robot}/state`, message(0, { driving: true, powerSupply }));
    }
    expected[`robot_battery/${robot}/state`] = ["firing"];
    expected[`robot_lost/${topic}`] = ["firing"];
    await expectAlerts();
    using client = await WireClient.connected(broker.port, { clientId: robot });
    await published(client, topic, online(), { retain: true });
    expected[`robot_lost/${topic}`].push("resolved");
    await expectAlerts();
  }
  const rows = select(broker, "SELECT robot, charge, driving FROM robots ORDER BY _id");
  assert.deepEqual(rows, [["tug", 9.5, 1], ["lift", 9.5, 1]]);
});

Deno.test("the manual's rules watch every tag of a topic, or one tag alone", async () => {
  await using broker = await BrokerProcess.start(manualText("plant"));
  using plc = await WireClient.connected(broker.port);
  let t = Date.now() - 1_000;
  const send = (...tags: [id: string, v: number, q?: boolean][]) => {
    const values = tags.map(([id, v, q = true]) => ({ id, v, q, t: t++ }));
    return published(plc, "iotgateway/temperatures", JSON.stringify({ values }));
  };
  await send(["Line.Kiln.T", 280], ["Line.Oven.T", 20]);
  await send(["Line.Oven.T", 260], ["Line.Kiln.T", 20]);
  await send(["Line.Oven.T", 0, false], ["Line.Kiln.T", 310]);
  const expected = {
    "oven_hot/iotgateway/temperatures": ["firing"],
    "any_tag_hot/iotgateway/temperatures/Line.Kiln.T": ["firing"],
  };
  await until("both alerts", () => Object.keys(told(broker)).length === 2);
  assert.deepEqual(told(broker), expected);
});

Deno.test("the manual's mosquitto keeps births through an outage, and passes on Wills and requests", async () => {
  await using broker = await BrokerProcess.start(manualText("plant", ({ ingest: { routes } }) => {
    for (const { table, columns } of routes) if (table.endsWith("_links")) delete columns.timestamp;
  }));
  using link = new BadLink(broker);
  link.open = false;
  const [port, file] = [freePort(), `${broker.directory}/mosquitto.conf`];
  const lines = example("rfcs/manual/sparkplug.md", "mosquitto on a 32-bit box", "conf")
    .replace("gateway.example:1883", `127.0.0.1:${link.port}\nrestart_timeout 1`);
  Deno.writeTextFileSync(file, `listener ${port} 127.0.0.1\nallow_anonymous true\n${lines}`);
  await using _ = new Deno.Command("/usr/sbin/mosquitto", { args: ["-c", file], stderr: "null" })
    .spawn();
  await until("mosquitto", () => accepts(port));

  const now = Date.now();
  const topic = (kind: string, rest = "line/oven") => `spBv1.0/dairy/${kind}/${rest}`;
  const connection = "uagv/v2/acme/tug/connection";
  const ofRobot = "vda5050/v3/acme/lift/connection";
  const state = (connectionState: string, at: number) =>
    JSON.stringify({ timestamp: new Date(at).toISOString(), connectionState });
  const expectAlerts = (expected: object) =>
    until(JSON.stringify(expected), () => isDeepStrictEqual(told(broker), expected), undefined, 25);
  const hot = { [`hot/${topic("DDATA")}`]: ["firing"] };
  {
    using node = await WireClient.connected(port, {
      clientId: "line",
      will: { topic: topic("NDEATH", "line"), payload: sparkplug(now - 1_000) },
    });
    using vehicle = await WireClient.connected(port, {
      clientId: "tug",
      will: { topic: connection, payload: state("CONNECTIONBROKEN", now - 1_000), retain: true },
    });
    using robot = await WireClient.connected(port, {
      clientId: "lift",
      will: { topic: ofRobot, payload: state("CONNECTION_BROKEN", now - 1_000), retain: true },
    });
    await published(robot, ofRobot, state("ONLINE", now), { retain: true });
    await published(vehicle, connection, state("ONLINE", now), { retain: true });
    const temperature = { name: "Oven/Temperature", alias: 7, type: INT32, int: 20 };
    await node.publish({ topic: topic("NBIRTH", "line"), payload: sparkplug(now) });
    await node.publish({ topic: topic("DBIRTH"), payload: sparkplug(now, temperature) });
    await node.publish({
      topic: topic("DDATA"),
      payload: sparkplug(now + 1, { alias: 7, int: 300 }),
    });
    await subscribed(node, topic("NCMD", "other"));
    link.open = true;
    await expectAlerts(hot);
    await node.publish({
      topic: topic("NDATA", "other"),
      payload: sparkplug(now, { alias: 9, int: 1 }),
    });
    await node.expectPublish(topic("NCMD", "other"));
  }
  await expectAlerts({
    ...hot,
    [`node_dead/${topic("NDEATH", "line")}`]: ["firing"],
    [`vehicle_lost/${connection}`]: ["firing"],
    [`robot_lost/${ofRobot}`]: ["firing"],
  });
});
