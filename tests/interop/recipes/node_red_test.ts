/** What the inputs of a real Node-RED pass on over MQTT 5. One process holds all connections. */
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { published, publishedTwice } from "../../support/clients.ts";
import { WireClient } from "../../support/wire.ts";
import { startNodeRed } from "./node_red.ts";
import type { Program } from "./program.ts";

const ROOTS = ["plain", "log", "state"];
const NUMBERS = [1, 2, 3, 4, 5];
/** Without a client id, Node-RED draws one and has no durable session. */
const CONNECTIONS = [
  ...[0, 1, 2].map((qos) => ({ id: `qos${qos}`, clientid: `node-red-${qos}`, qos })),
  { id: "drawn", clientid: "", qos: 1 },
];
const WITH_BACKLOG = CONNECTIONS.filter(({ clientid, qos }) => clientid !== "" && qos > 0);

/** Each input prints its id and the payload. The last one of a connection shows that all have subscribed. */
function flow(port: number, editedLevel: string): string {
  const inputs = ROOTS.flatMap((root) => [
    [`${root}-narrow`, `${root}/both/+`],
    [`${root}-wide`, `${root}/both/#`],
    [`${root}-edited`, `${root}/edited/${editedLevel}`],
  ]).concat([["last", "ready"]]);
  const place = { z: "flow", x: 1, y: 1 };
  const nodes = CONNECTIONS.flatMap(({ id: broker, clientid, qos }) => [
    {
      ...{ id: broker, type: "mqtt-broker", broker: "127.0.0.1", port, protocolVersion: "5" },
      ...clientid &&
        { clientid, cleansession: false, sessionExpiry: "600", autoUnsubscribe: false },
    },
    ...inputs.flatMap(([name, topic]) => {
      const id = `${broker}-${name}`;
      const func = `console.log("${id} " + msg.payload)`;
      return [
        { ...place, id: `in-${id}`, type: "mqtt in", broker, topic, qos, wires: [[id]] },
        { ...place, id, type: "function", func, wires: [] },
      ];
    }),
  ]);
  return JSON.stringify([{ id: "flow", type: "tab" }, ...nodes]);
}

async function publish({ port }: BrokerProcess, round: string): Promise<void> {
  using device = await WireClient.connected(port, { clientId: "device" });
  for (const branch of ROOTS.flatMap((root) => [`${root}/both`, `${root}/edited`])) {
    for (const n of NUMBERS) await publishedTwice(device, `${branch}/${round}${n}`, `${round}${n}`);
  }
}

async function printed(nodeRed: Program, lines: readonly string[]): Promise<void> {
  for (const line of lines) await nodeRed.until(line, () => nodeRed.output.includes(`${line}\n`));
}

function passedOn(nodeRed: Program, round: string, connections = CONNECTIONS): Promise<void> {
  const inputs = connections.flatMap(({ id }) => ROOTS.map((root) => `${id}-${root}`))
    .flatMap((start) => [`${start}-narrow`, `${start}-wide`, `${start}-edited`]);
  return printed(nodeRed, inputs.flatMap((input) => NUMBERS.map((n) => `${input} ${round}${n}`)));
}

Deno.test("06 9.20 Node-RED on MQTT 5 gets everything at overlapping and edited inputs, also after a kill", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      channels: "log: {type: append, filter: log/#}\nstate: {type: latest, filter: state/#}",
    })
  );
  using device = await WireClient.connected(broker.port, { clientId: "marker" });
  await published(device, "ready", "yes", { retain: true });
  const ready = CONNECTIONS.map(({ id }) => `${id}-last yes`);
  {
    await using nodeRed = startNodeRed(broker.directory, flow(broker.port, "#"));
    await printed(nodeRed, ready);
    await publish(broker, "first");
    await passedOn(nodeRed, "first");
  }

  await publish(broker, "missed");
  await broker.kill();
  await broker.startAgain();
  await using nodeRed = startNodeRed(broker.directory, flow(broker.port, "+"));
  await printed(nodeRed, ready);
  await passedOn(nodeRed, "missed", WITH_BACKLOG);
  await publish(broker, "edited");
  await passedOn(nodeRed, "edited");

  await publish(broker, "before-kill");
  await broker.kill();
  await broker.startAgain();
  await publish(broker, "after-kill");
  await passedOn(nodeRed, "before-kill", WITH_BACKLOG);
  await passedOn(nodeRed, "after-kill", WITH_BACKLOG);
});
