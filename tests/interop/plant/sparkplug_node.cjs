// An edge node with one oven, on Eclipse Tahu's client. It takes one JSON command a line. While it
// is off line it stores its readings, and sends them as historical values after its births.
const { createInterface } = require("node:readline");
const { newClient } = require("sparkplug-client");

const [port, edgeNode] = process.argv.slice(2);
const TEMPERATURE = "Oven/Temperature";
const NAMES = [TEMPERATURE, "Oven/Fan"];
let [client, current, aliases, stored] = [undefined, undefined, [1, 2], []];
const say = (line) => console.log(line);

function metrics({ temperature, fan, isBad, at }, more) {
  const properties = { Quality: { type: "Int32", value: isBad ? 0 : 192 } };
  return [isBad ? 0 : temperature, fan].map((value, i) => (
    {
      alias: aliases[i],
      type: "Double",
      value,
      timestamp: at,
      ...i === 0 && { properties },
      ...more?.(i),
    }
  ));
}

function deviceBirth() {
  const timestamp = Date.now();
  const named = metrics({ ...current, at: timestamp }, (i) => ({ name: NAMES[i] }));
  client.publishDeviceBirth("oven", { timestamp, metrics: named });
}

function births() {
  const rebirth = { name: "Node Control/Rebirth", type: "Boolean", value: false };
  client.publishNodeBirth({ timestamp: Date.now(), metrics: [rebirth] });
  deviceBirth();
}

const commands = {
  start(reading) {
    current = reading;
    client = newClient({
      serverUrl: `tcp://127.0.0.1:${port}`,
      username: edgeNode,
      password: "secret",
      groupId: "dairy",
      edgeNode,
      clientId: edgeNode,
      keepalive: 600,
      mqttOptions: { reconnectPeriod: 100 },
    });
    client.on("close", () => say("offline")).on("birth", () => {
      births();
      // The birth has the last reading.
      for (const reading of stored.splice(0).slice(0, -1)) {
        const old = metrics(reading, () => ({ isHistorical: true }));
        client.publishDeviceData("oven", { timestamp: Date.now(), metrics: old });
      }
      say("online");
    }).on("ncmd", ({ metrics }) => {
      if (!metrics.some(({ name, value }) => name === "Node Control/Rebirth" && value)) return;
      aliases.reverse();
      births();
      say("reborn");
    });
  },
  measure(reading) {
    current = { ...reading, at: Date.now() };
    if (!client.connected) return stored.push(current);
    client.publishDeviceData("oven", { timestamp: current.at, metrics: metrics(current) });
  },
  unplug: () => client.publishDeviceDeath("oven", { timestamp: Date.now() }),
  plug(reading) {
    current = reading;
    aliases.reverse();
    deviceBirth();
  },
  plugWithoutBirth: () => aliases.reverse(),
};

createInterface({ input: process.stdin }).on("close", () => process.exit()).on("line", (line) => {
  const [name, argument] = JSON.parse(line);
  commands[name](argument);
  // No two readings have the same millisecond.
  setTimeout(say, 3, "done");
});
