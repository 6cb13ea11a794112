/** Runs what `--init` offers in its comments, for the payloads of common devices. */
import assert from "node:assert/strict";
import { examples } from "../manual/pages.ts";
import { Certified } from "../support/certificates.ts";
import { FirstHour } from "../support/first_hour.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const UNLOCK = ["zigbee2mqtt/door/set", '{"state":"UNLOCK"}'] as const;

/** One message for each table of devices.md. */
const READINGS = [
  ["tasmota", "tele/plug/SENSOR", '{"Time":"2026-07-01T10:00:00","ENERGY":{"Power":5,"Total":1}}'],
  ["zigbee", "zigbee2mqtt/hall", '{"battery":97,"temperature":21.5,"humidity":40}'],
  ["shelly", "plus/events/rpc", '{"params":{"ts":2.4,"switch:0":{"apower":9}}}'],
  [
    "lorawan",
    "v3/app/devices/d/up",
    '{"received_at":"2026-07-01T10:00:00Z","uplink_message":{"decoded_payload":{"temperature":4}}}',
  ],
] as const;

/** Removes the comment marks from the lines of the template that are YAML and match `start`. */
const uncommented = (start: RegExp) => (text: string) =>
  text.replace(start, (lines) => lines.replace(/^( *)# /gm, "$1"));

Deno.test("the table of --init takes effect by a reload, with its rollup, and replays nothing", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  hour.edit(uncommented(/^# ingest:[^]*/m));
  hour.edit(uncommented(/^ +# replay:.*/m));
  const reloaded = await hour.reload();
  assert.doesNotMatch(reloaded, /WARN|ERROR/);
  assert.match(reloaded, /table=zigbee retention="keeps rows for 30d \(retention_period\)"/);
  assert.match(reloaded, /rollup=zigbee_hourly retention="keeps rows for 400d/);
  for (const [, topic, payload] of READINGS) await hour.publish(device, topic, payload);
  await hour.publish(device, ...UNLOCK);
  await hour.publish(device, "events/door", "opened");
  const ask = (path: string) => hour.ask(operator, `/v1/operations/ingest/${path}`);
  const fromRollup = (table: string, figure: string) =>
    until(`the rollup of ${table}`, async () => {
      const answer = await ask(`${table}/series?every=1h&by=device&values=${figure}`);
      return answer.includes(`"source":"${table}_hourly"`) && answer.includes(`${figure}_avg`);
    });
  await fromRollup("zigbee", "temperature");
  assert.match(await ask("zigbee/misfits"), /"rows":1,"misfits":\[\]/);

  using late = await WireClient.connected(hour.port, { ...device, clientId: "late" });
  await late.subscribe({ packetId: 1, subscriptions: [{ filter: "zigbee2mqtt/#", qos: 0 }] });
  await late.expectSuback(1, [0]);
  await late.subscribe({ packetId: 2, subscriptions: [{ filter: "events/#", qos: 0 }] });
  await late.expectSuback(2, [0]);
  await late.expectPublish("events/door", "opened");

  // Further tables are further entries at the end of the file.
  const recipes = examples("rfcs/manual/devices.md").map(({ text }) => text)
    .filter((text) => !text.includes("table: zigbee"))
    .map((text) => text.replace("ingest:\n  routes:\n", ""));
  const rollup = "      rollups: [{table: shelly_hourly, by: [device], values: [power]}]\n";
  hour.edit((text) =>
    text + recipes.map((each) => each.includes("table: shelly") ? each + rollup : each).join("")
  );
  assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
  for (const [table, topic, payload] of READINGS) {
    await hour.publish(device, topic, payload);
    assert.match(await ask(`${table}/last`), /"returned":1/);
  }
  await fromRollup("shelly", "power");
});

Deno.test("all that --init offers works together, and the start says what is kept", async () => {
  await using hour = new FirstHour();
  const { device } = await hour.init();
  const { cert, key } = Certified.authority("init").issue({ commonName: "localhost" });
  hour.write("cert.pem", cert);
  hour.write("key.pem", key);
  hour.edit(uncommented(/^ *# (\w+:$|\w+: \{|- | ).*/gm));
  hour.edit((text) => text.replace('":8883"', `127.0.0.1:${freePort()}`));
  await hour.start("-c saguin.yaml");
  assert.match(hour.output, /\(TLS, this machine only, login required\)/);
  assert.equal(hour.output.match(/^ {2}Retention +(channel|table|rollup) /gm)?.length, 3);
  await hour.publish(device, ...UNLOCK);
});

Deno.test("the start folds seven Retention lines, and the log and --check-config keep them", async () => {
  await using hour = new FirstHour();
  const channels = [1, 2, 3, 4, 5, 6, 7].map((n) =>
    `  c${n}: {type: latest, retention_period: ${n}d}\n`
  );
  hour.write("saguin.yaml", `channels:\n${channels.join("")}`);
  await hour.start("-c saguin.yaml");
  assert.deepEqual(hour.output.match(/(?<=^ {2}Retention +)\S.*/gm), [
    "7 channels: 7 delete old data after 1d to 7d; --check-config lists them all",
  ]);
  await until("the log's lines", () => hour.output.match(/how long data is kept/g)?.length === 7);
  const checked = await hour.type("./saguin --check-config saguin.yaml");
  assert.equal(checked.match(/^retention: /gm)?.length, 7);
});

Deno.test("the log names a browser at the MQTT port, and sys_interval for $SYS", async () => {
  await using hour = new FirstHour();
  await hour.start("");
  await assert.rejects(fetch(`http://127.0.0.1:${hour.port}/`));
  using client = await WireClient.connected(hour.port);
  await client.subscribe({ packetId: 1, subscriptions: [{ filter: "$SYS/broker/#", qos: 0 }] });
  assert.ok((await client.expect("suback")).reasonCodes[0] >= 0x80);
  await until(
    "both lines",
    () => /a browser/.test(hour.output) && /sys_interval/.test(hour.output),
  );
});
