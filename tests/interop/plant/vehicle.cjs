// A vehicle on vda-5050-lib, which takes one JSON command a line. Each process has a new client id.
const { createInterface } = require("node:readline");
const { AgvClient, Topic } = require("vda-5050-lib");

const [port, serialNumber] = process.argv.slice(2);
const client = new AgvClient(
  { manufacturer: "acme", serialNumber },
  {
    interfaceName: "uagv",
    vdaVersion: "2.0.0",
    transport: { brokerUrl: `mqtt://127.0.0.1:${port}`, heartbeat: 600, reconnectPeriod: 100 },
  },
);

const commands = {
  async start() {
    await client.start();
    console.log("online");
    // The library says ONLINE only at its start, and leaves a reconnect to its user.
    let isFirst = true;
    client.registerConnectionStateChange(async (state, before) => {
      if (isFirst || state === before) return isFirst = false;
      if (state === "online") {
        await client.publish(
          Topic.Connection,
          { connectionState: "ONLINE" },
          { retainMessage: true },
        );
      }
      console.log(state);
    });
  },
  measure: (batteryCharge) =>
    client.publish(Topic.State, {
      orderId: "",
      orderUpdateId: 0,
      lastNodeId: "",
      lastNodeSequenceId: 0,
      nodeStates: [],
      edgeStates: [],
      actionStates: [],
      errors: [],
      driving: true,
      operatingMode: "AUTOMATIC",
      batteryState: { batteryCharge, charging: false },
      safetyState: { eStop: "NONE", fieldViolation: false },
    }),
};

createInterface({ input: process.stdin }).on("close", () => process.exit())
  .on("line", async (line) => {
    const [name, argument] = JSON.parse(line);
    await commands[name](argument);
    setTimeout(console.log, 3, "done");
  });
