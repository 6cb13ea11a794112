// Node-RED without its editor. Each application is a flow with an "mqtt in" node for each filter.
import { createServer } from "node:http";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { library as RED, password, report, serve } from "./protocol.mjs";

RED.init(createServer(), {
  userDir: resolve("node-red"),
  flowFile: "flows.json",
  credentialSecret: false,
  httpAdminRoot: false,
  httpNodeRoot: false,
  nodesIncludes: ["05-tls.js", "10-mqtt.js"],
  // The default is 15 seconds.
  mqttReconnectTime: 1000,
  telemetry: { enabled: false },
  logging: { console: { level: "warn" } },
});
const flowsStarted = () => new Promise((started) => RED.events.once("flows:started", started));
await Promise.all([flowsStarted(), RED.start()]);

// What an input sends along its wire has reached the application.
RED.hooks.add("preRoute", ({ source: { node }, msg }) => {
  report(node.name, node.topic, msg);
  return false;
});

/** A deploy compares all flows, so it is much cheaper for several starts at once. */
const GATHER_MS = 200;
const flows = new Map();
let lastDeploy = Promise.resolve();
let nextDeploy;
let starts = 0;

function deploy() {
  return nextDeploy ??= lastDeploy = lastDeploy.then(() => delay(GATHER_MS)).then(() => {
    nextDeploy = undefined;
    const nodes = [...flows.values()].flat();
    const started = flowsStarted();
    const request = { flows: { flows: structuredClone(nodes) }, deploymentType: "flows" };
    // Credentials in a later deploy would count as a change.
    for (const node of nodes) delete node.credentials;
    return Promise.all([started, RED.runtime.flows.setFlows(request)]);
  });
}

await serve((id, { url, level, durable, qos, will, filters }) => {
  const flow = `flow${++starts}`;
  const node = (name, type, settings) => ({
    id: `${flow}_${name}`,
    z: flow,
    name: id,
    type,
    ...settings,
  });
  const placed = { broker: `${flow}_broker`, x: 1, y: 1 };
  flows.set(id, [
    { id: flow, type: "tab" },
    node("tls", "tls-config", { cert: "", key: "", ca: resolve("ca.pem"), verifyservercert: true }),
    node("broker", "mqtt-broker", {
      broker: url,
      ...{ usetls: /^(mqtts|wss):/.test(url), tls: `${flow}_tls` },
      clientid: id,
      credentials: { user: "device", password },
      protocolVersion: level,
      cleansession: !durable,
      ...durable && { sessionExpiry: 3600 },
      ...will && { willTopic: will, willPayload: "gone", willQos: qos },
    }),
    ...filters.map((topic, index) =>
      node(`in${index}`, "mqtt in", {
        ...{ ...placed, topic, qos, datatype: "buffer", wires: [[`${flow}_out`]] },
        // These are the editor's defaults.
        ...{ nl: false, rap: true, rh: 0 },
      })
    ),
    node("out", "mqtt out", { ...placed, wires: [] }),
  ]);
  deploy();
  return {
    publish: (topic, payload, qos, properties) =>
      RED.nodes.getNode(`${flow}_out`).receive({ topic, payload, qos, ...properties }),
    // Removing a connected flow would unsubscribe, so it first does the action "disconnect".
    async stop() {
      await new Promise((done) => RED.nodes.getNode(placed.broker).disconnect(done));
      flows.delete(id);
    },
  };
});
