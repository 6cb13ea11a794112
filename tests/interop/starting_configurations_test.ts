/** The starting configurations run, and let in whom they say. */
import assert from "node:assert/strict";
import { runToEnd } from "../support/broker_process.ts";
import { as, Started } from "./examples/started.ts";

Deno.test("home-hub.yaml runs as its first lines say", async () => {
  await using hub = await Started.begin("home-hub.yaml", 1883);
  assert.equal(await hub.publish(1883, "home/hall/sensor/t", ...as("devices")), 0);
  assert.equal(await hub.publish(1883, "zigbee2mqtt/lamp", "-r", ...as("devices")), 0);
  assert.notEqual(await hub.publish(1883, "home/hall/sensor/t"), 0);
  const page = await fetch(`http://127.0.0.1:${hub.ports.get(9883)}/health`);
  assert.equal(page.status, 200);
  await page.body?.cancel();
});

Deno.test("plant-gateway.yaml runs as its first lines say", async () => {
  await using gateway = await Started.begin("plant-gateway.yaml", 8884);
  const trust = ["--insecure", "--cafile", `${gateway.directory}/etc/plant-ca.pem`];
  const own = ["--cert", `${gateway.directory}/etc/press-1.pem`];
  const key = ["--key", `${gateway.directory}/etc/press-1.key`];
  const reading = "plant/north/press-7/reading/force";
  assert.equal(await gateway.publish(8884, reading, ...trust, ...as("warehouse")), 0);
  assert.notEqual(await gateway.publish(8884, reading, ...trust), 0);
  assert.equal(await gateway.publish(8883, "plant/a/b/alarm/fire", ...trust, ...own, ...key), 0);
  assert.notEqual(await gateway.publish(8883, reading, ...trust, ...as("warehouse")), 0);
});

Deno.test("fleet-broker.yaml runs as its first lines say", async () => {
  await using fleet = await Started.begin("fleet-broker.yaml", 8883);
  const trust = ["--cafile", `${fleet.directory}/etc/fleet.pem`];
  const vehicle = ["-i", "vehicle-1", ...trust, ...as("vehicle-1")];
  assert.equal(await fleet.publish(8883, "fleet/vehicle-1/position", ...vehicle), 0);
  assert.notEqual(await fleet.publish(8883, "fleet/vehicle-2/position", ...vehicle), 0);
  const other = ["-i", "vehicle-2", ...trust, ...as("vehicle-1")];
  assert.notEqual(await fleet.publish(8883, "fleet/vehicle-1/position", ...other), 0);
  const explained = await runToEnd(["--acl", fleet.file, "vehicle-1", "vehicle-1"]);
  assert.match(explained.stdout, /fleet\/vehicle-1\/position/);
});

Deno.test("annotated.yaml runs as its first lines say", async () => {
  await using all = await Started.begin("annotated.yaml", 8883);
  const trust = ["--insecure", "--cafile", `${all.directory}/etc/clients-ca.pem`];
  const own = ["--cert", `${all.directory}/etc/press-7.pem`];
  const key = ["--key", `${all.directory}/etc/press-7.key`];
  const press = ["-i", "press-7", ...trust, ...own, ...key];
  assert.equal(await all.publish(8883, "plant/press-7/state", ...press), 0);
  assert.notEqual(await all.publish(8883, "plant/press-8/state", ...press), 0);
});
