/** Unmodified clients against a running broker. `clients.sh` puts them in place before. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { BrokerProcess } from "../support/broker_process.ts";
import { quickstart, run } from "./quickstart.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const CLIENT_MS = 120_000;

/** A client script prints "ok <check>" a line; every one of these, in this order, and nothing else. */
async function checks(command: string, args: string[], names: readonly string[]): Promise<void> {
  await using broker = await BrokerProcess.start(quickstart);
  const options = { cwd: broker.directory, port: broker.port, timeoutMs: CLIENT_MS };
  const all = args.map((arg) => arg === "PORT" ? String(broker.port) : arg);
  const { code, stdout, stderr } = await run(command, all, options);
  assert.equal(stdout, names.map((name) => `ok ${name}\n`).join(""), stderr);
  assert.equal(code, 0, stderr);
}

Deno.test("paho (Debian's python3-paho-mqtt) works unmodified over MQTT 3.1.1 and 5", () => {
  return checks(
    "python3",
    [ROOT + "tests/interop/paho_client.py", "PORT"],
    [
      "every_qos",
      "properties_verbatim",
      "retained",
      "will",
      "away_on_broadcast",
      "exactly_once",
      "shared_group",
      "seek",
      "append_replay",
      "latest_state",
      "latest_resume",
      "queue_jobs",
    ],
  );
});

Deno.test("MQTT.js (npm's mqtt) works unmodified over MQTT 3.1.1 and 5", () => {
  return checks("node", [
    ROOT + "tests/interop/mqttjs_client.mjs",
    ROOT + ".interop",
    "PORT",
  ], [
    "every_qos",
    "retained",
    "will",
    "away_on_broadcast",
    "exactly_once",
    "shared_group",
    "seek",
    "append_replay",
    "latest_state",
    "latest_resume",
    "queue_jobs",
  ]);
});
