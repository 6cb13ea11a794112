/** The clients of the comparison, and what each can do. reference/mosquitto.md lists them too. */
import { fileURLToPath } from "node:url";
import { type Transport, TRANSPORTS } from "./brokers.ts";
import type { Subscriber } from "./forgotten_ids.ts";
import type { Variant } from "./run.ts";
import type { Scenario } from "./scenarios.ts";

export interface Client {
  readonly name: string;
  readonly transports: readonly Transport[];
  readonly levels: readonly number[];
  /** Compiles the driver, in the directory in which it will run. */
  readonly build?: readonly string[];
  readonly command: readonly string[];
  /** The library calls each subscription's own callback, and not one for all messages. */
  readonly callbackPerFilter?: boolean;
  /** Its driver takes one `start`. The others share a process, because they are slow to start. */
  readonly processPerApplication?: boolean;
  readonly idPrefix?: string;
  /** There is nothing to compare with then, but saguin still owes all of the scenario's messages. */
  failsOnMosquitto?(scenario: Scenario, variant: Variant): boolean;
}

const driver = (name: string) => fileURLToPath(new URL(`drivers/${name}`, import.meta.url));
const installed = (path: string) =>
  fileURLToPath(new URL(`../../../.interop/${path}`, import.meta.url));

const NETWORK = ["tcp", "tls", "ws", "wss"] as const;
const COMPILED = { command: ["./driver"], processPerApplication: true };
const JARS = ["mqtt-client", "hawtbuf", "hawtdispatch", "hawtdispatch-transport"]
  .map((name) => `/usr/share/java/${name}.jar`).join(":");

export const NODE_RED: Client = {
  name: "Node-RED",
  transports: TRANSPORTS,
  levels: [3, 4, 5],
  command: ["node", driver("node_red.mjs"), installed("recipes/node_modules/node-red")],
  callbackPerFilter: true,
  idPrefix: "nodered",
  // It loses the messages that it reads together with the CONNACK.
  failsOnMosquitto: ({ name }, { transport, qos }) =>
    transport === "ws" && qos === 1 && /backlog|restart/.test(name),
};

export const PAHO_C: Client = {
  name: "Paho C",
  transports: NETWORK,
  levels: [3, 4, 5],
  build: ["cc", "-o", "driver", driver("paho.c"), "-lpaho-mqtt3as"],
  ...COMPILED,
};

export const PAHO_PYTHON: readonly Client[] = [{
  name: "Paho Python 1",
  transports: NETWORK,
  levels: [3, 4, 5],
  command: ["/usr/bin/python3", driver("paho_python.py")],
  callbackPerFilter: true,
}, {
  name: "Paho Python 2",
  transports: TRANSPORTS,
  levels: [3, 4, 5],
  command: [installed("paho/bin/python"), driver("paho_python.py")],
  callbackPerFilter: true,
}];

export const MQTT_JS: Client = {
  name: "MQTT.js",
  transports: TRANSPORTS,
  levels: [3, 4, 5],
  command: ["node", driver("mqtt_js.mjs"), installed("node_modules/mqtt")],
};

export const FUSESOURCE: Client = {
  name: "FuseSource mqtt-client",
  transports: ["tcp", "tls"],
  levels: [3, 4],
  command: ["java", "-XX:TieredStopAtLevel=1", "-cp", JARS, driver("FuseSource.java")],
};

export const OTHER_CLIENTS: readonly Client[] = [
  ...PAHO_PYTHON,
  MQTT_JS,
  {
    name: "libmosquitto",
    transports: ["tcp", "tls", "unix"],
    levels: [3, 4, 5],
    build: ["cc", "-o", "driver", driver("libmosquitto.c"), "-lmosquitto"],
    // mosquitto 2.0.11 exceeds the Receive Maximum of its own library, which then disconnects.
    failsOnMosquitto: ({ name }, { level, qos }) =>
      level === 5 && qos === 2 && /retained|backlog|burst$/.test(name),
    ...COMPILED,
  },
  {
    name: "Paho C++",
    transports: NETWORK,
    levels: [3, 4, 5],
    build: ["c++", "-o", "driver", driver("paho.cpp"), "-lpaho-mqttpp3", "-lpaho-mqtt3as"],
    ...COMPILED,
  },
  {
    name: "Paho Go",
    transports: TRANSPORTS,
    levels: [3, 4],
    build: [
      ...["env", "GO111MODULE=off", "GOPATH=/usr/share/gocode", "CGO_ENABLED=0"],
      ...["/usr/bin/go", "build", "-o", "driver", driver("paho.go")],
    ],
    callbackPerFilter: true,
    ...COMPILED,
  },
  FUSESOURCE,
  {
    name: "Paho JavaScript",
    transports: ["ws", "wss"],
    levels: [3, 4],
    // It needs a browser's WebSocket, which Deno has.
    command: [
      ...[Deno.execPath(), "run", "--allow-all", "--no-config", "--cert=ca.pem"],
      ...[driver("paho_js.mjs"), installed("applications/node_modules/paho-mqtt")],
    ],
  },
];

/** It only subscribes, so it takes no part in the comparison. */
export const MOSQUITTO_SUB: Subscriber = {
  name: "mosquitto_sub",
  levels: [4, 5],
  command: (id, port, level, filters) => [
    ...["mosquitto_sub", "-h", "127.0.0.1", "-p", `${port}`, "-i", id, "-c", "-q", "2"],
    ...level === 5 ? ["-V", "5", "-x", "3600"] : ["-V", "311"],
    ...["-F", `message ${id} - %t %q %r %x - -`],
    ...filters.flatMap((filter) => ["-t", filter]),
  ],
};
