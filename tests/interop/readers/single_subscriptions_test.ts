/** Real clients that send one SUBSCRIBE for each topic get all records of an `append` channel. */
import assert from "node:assert/strict";
import { ROOT } from "../../manual/pages.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { rounds } from "../../support/campaign.ts";
import { published } from "../../support/clients.ts";
import { WireClient } from "../../support/wire.ts";
import { startNodeRed } from "../recipes/node_red.ts";
import { Program } from "../recipes/program.ts";

/** `make campaign` starts each kind of reader 20 times. */
const STARTS = rounds(1, 2);
const TOPICS = ["log/a", "log/b", "log/c"];
const HERE = `${ROOT}tests/interop/readers`;
const LIBRARIES = {
  "Paho": [`${ROOT}.interop/paho/bin/python`, `${HERE}/paho_reader.py`],
  "MQTT.js": ["node", `${HERE}/mqttjs_reader.mjs`, `${ROOT}.interop/node_modules/mqtt`],
};

/** The connections of one Node-RED. `rh: 2` is an input's option "do not send retained messages". */
const CONNECTIONS = [
  { id: "recipe", protocolVersion: "4", autoUnsubscribe: false, rh: 0 },
  { id: "unsubscribes-4", protocolVersion: "4", autoUnsubscribe: true, rh: 0 },
  { id: "unsubscribes-5", protocolVersion: "5", autoUnsubscribe: true, rh: 0 },
  { id: "no-retained", protocolVersion: "5", autoUnsubscribe: false, rh: 2 },
];

async function startBroker(): Promise<BrokerProcess> {
  const broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "log: {type: append}" })
  );
  using device = await WireClient.connected(broker.port);
  await published(device, "ready", "yes", { retain: true });
  return broker;
}

/** Publishes numbered records to the topics in turn, and returns each as its topic and payload. */
async function store({ port }: BrokerProcess, round: string, count: number): Promise<string[]> {
  using device = await WireClient.connected(port);
  const records = Array.from({ length: count }, (_, n) => [TOPICS[n % TOPICS.length], round + n]);
  for (const [topic, payload] of records) await published(device, topic, payload);
  return records.map((record) => record.join(" "));
}

function printed({ output }: Program, id: string): string[] {
  return output.split("\n").slice(0, -1).filter((line) => line.startsWith(`${id} `))
    .map((line) => line.slice(id.length + 1));
}

/** Each topic keeps its order, so a reader that has a topic's last record gets no earlier one. */
async function assertGets(reader: Program, id: string, records: string[]): Promise<void> {
  for (const topic of TOPICS) {
    const isOwn = (record: string) => record.startsWith(topic);
    const owed = records.filter(isOwn);
    await reader.until(
      `${id} to get ${owed.at(-1)}`,
      () => printed(reader, id).includes(owed.at(-1)!),
    );
    const got = printed(reader, id).filter(isOwn);
    assert.deepEqual(got, owed, `${id} got ${got.length} of ${owed.length} records of ${topic}`);
  }
}

/** Each reader's last subscription is to `ready`, whose retained message shows that it has them all. */
async function subscribedToAll(reader: Program, ids: string[]) {
  await reader.until(
    "the subscriptions",
    () => ids.every((id) => printed(reader, id).includes("ready yes")),
  );
}

for (const [name, [command, ...args]] of Object.entries(LIBRARIES)) {
  Deno.test(`${name} gets every stored record with three single subscriptions`, async () => {
    await using broker = await startBroker();
    const records = await store(broker, "stored", 300);
    for (let start = 0; start < STARTS; start++) {
      for (const [i, way] of ["awaited", "pipelined"].entries()) {
        const id = `${way}-${start}`;
        const settings = [`${broker.port}`, id, `${4 + (start + i) % 2}`, way];
        await using reader = new Program(command, ...args, ...settings, ...TOPICS, "ready");
        await subscribedToAll(reader, [id]);
        records.push(...await store(broker, `${id}-`, TOPICS.length));
        await assertGets(reader, id, records);
      }
    }
  });
}

function flow(port: number): string {
  const place = { z: "flow", x: 1, y: 1 };
  const session = { broker: "127.0.0.1", port, cleansession: false, sessionExpiry: "3600" };
  const nodes = CONNECTIONS.flatMap(({ id, rh, ...settings }) => {
    const input = {
      ...place,
      type: "mqtt in",
      broker: id,
      qos: 1,
      datatype: "utf8",
      wires: [[`${id}-print`]],
    };
    const func = `console.log("${id} " + msg.topic + " " + msg.payload)`;
    return [
      { ...session, ...settings, id, type: "mqtt-broker", clientid: `node-red-${id}` },
      ...TOPICS.map((topic, i) => ({ ...input, id: `${id}-${i}`, topic, rh })),
      { ...input, id: `${id}-ready`, topic: "ready", rh: 0 },
      { ...place, id: `${id}-print`, type: "function", func, wires: [] },
    ];
  });
  return JSON.stringify([{ id: "flow", type: "tab" }, ...nodes]);
}

Deno.test("Node-RED with three inputs gets every record at its first start, and after restarts", async (test) => {
  const ids = CONNECTIONS.map(({ id }) => id);
  for (let start = 1; start <= STARTS; start++) {
    await using broker = await startBroker();
    const stored = await store(broker, "stored", 300);
    {
      await using nodeRed = startNodeRed(broker.directory, flow(broker.port));
      await subscribedToAll(nodeRed, ids);
      const live = await store(broker, "first", TOPICS.length);
      for (const { id, rh } of CONNECTIONS) {
        await test.step(`start ${start}: ${id}`, () =>
          assertGets(nodeRed, id, rh === 2 ? live : [...stored, ...live]));
      }
    }

    // The first restart may still fall into the time that a new reader has for its filters.
    for (const restart of [1, 2]) {
      const waiting = await store(broker, `waiting${restart}-`, 1_000);
      using device = await WireClient.connected(broker.port, { clientId: "device" });
      await published(device, "ready", "queued");
      await using nodeRed = startNodeRed(broker.directory, flow(broker.port));
      await subscribedToAll(nodeRed, ids);
      const live = await store(broker, `live${restart}-`, TOPICS.length);
      for (const { id, autoUnsubscribe } of CONNECTIONS) {
        await test.step(`start ${start}, restart ${restart}: ${id}`, async () => {
          assert.equal(
            printed(nodeRed, id).includes("ready queued"),
            !autoUnsubscribe,
            "a kept subscription",
          );
          await assertGets(nodeRed, id, [...waiting, ...live]);
        });
      }
    }
  }
});
