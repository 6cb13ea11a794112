import assert from "node:assert/strict";
import { executable, temporaryPlace } from "../support/broker_process.ts";

const MEANT = {
  USERNAME: "USER",
  USR: "USER",
  MQTT_USER: "USER",
  PASS: "PASSWORD",
  PASSWD: "PASSWORD",
  PASSWORDFILE: "PASSWORD_FILE",
  DATA_DIR: "DATA",
  CONFIG_FILE: "CONFIG",
  PORT: "MQTT_PORT",
  MQTTS_PORT: "MQTT_PORT",
  LOG_LEVEL: "BROKER__LOG_LEVEL",
  LOGLEVEL: "BROKER__LOG_LEVEL",
  _BROKER__LOG_LEVEL: "BROKER__LOG_LEVEL",
  BROKR__LOG_LEVEL: "BROKER__LOG_LEVEL",
  BROKER_ID: "BROKER__ID",
  ACL_FILE: "BROKER__MQTT__ACL_FILE",
  ALLOW_ANONYMUS: "BROKER__MQTT__ALLOW_ANONYMOUS",
  BROKER_MQTT_PASSWORD_FILE: "BROKER__MQTT__PASSWORD_FILE",
  MQTT__PASSWORD_FILE: "BROKER__MQTT__PASSWORD_FILE",
  CHANNELS_EVENTS_TYPE: undefined,
  BRIDGE__UP__PEER: undefined,
  STORAGE__PROVIDERS__MAIN__TYPE: undefined,
  MQTT__LISTEN__TCP__PLAIN__ADDRESS: undefined,
  BROKER__LOGLEVEL: undefined,
};

const SILENT = [
  "BIN PORTS CACHE FILE ROOT SEED LANES PATIENCE VERBOSE CAMPAIGN MACHINE DEBIAN TEST_DIR",
  "POSTGRESQL MOSQUITTO MOSQUITTO_DYNSEC REVISION LEDGER_MINUTES SITE NAME",
  "SERVICE_HOST SERVICE_PORT SERVICE_PORT_MQTT MQTT_SERVICE_PORT BROKER_SERVICE_HOST",
  "PORT_1883_TCP PORT_1883_TCP_PORT MQTT_PORT_1883_TCP_ADDR DATA_PORT_80_TCP_PROTO",
  "USER_OF_THE_FILE",
].flatMap((line) => line.split(" "));

Deno.test("an ignored variable that resembles a key or a short name gets a warning, and no other", async () => {
  const { directory } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  Deno.writeTextFileSync(`${directory}/c.yaml`, "broker:\n  id: ${env:SAGUIN_USER_OF_THE_FILE}\n");
  const names = [...Object.keys(MEANT), ...SILENT].map((name) => [`SAGUIN_${name}`, "x"]);
  const env = { ...Object.fromEntries(names), SAGUIN_BROKER_PORT: "tcp://10.0.0.1:1883" };
  // The launcher of a built executable reads this one.
  env.SAGUIN_CACHE = Deno.env.get("SAGUIN_CACHE") ?? `${directory}/cache`;
  const args = ["--check-config", "c.yaml"];
  const { code, stderr } = await new Deno.Command(executable(), { args, env, cwd: directory })
    .output();
  const said = new TextDecoder().decode(stderr);
  assert.equal(code, 0, said);
  const warned = said.matchAll(
    /^warning: SAGUIN_(\w+) .* ignored(?:; did you mean SAGUIN_(\w+))?/gm,
  );
  assert.deepEqual(Object.fromEntries([...warned].map(([, name, meant]) => [name, meant])), MEANT);
});
