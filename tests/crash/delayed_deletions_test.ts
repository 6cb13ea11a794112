/** A shorter retention that waits, through SIGKILL and on a disk that fills. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, temporaryPlace } from "../support/broker_process.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const WAITS = /will delete data after a wait/;
const ENDED = /storage is nearly full, so a deletion waits no longer/;
const DELETED = /retention removed records/;

const keeping = (bytes: string) => (place) =>
  configurationText(place, {
    channels: `log: {type: append, retention_bytes: ${bytes}}`,
  });

function startOn(disk: SmallDisk) {
  const place = { ...temporaryPlace(), database: `${disk.path}/saguin.db` };
  return BrokerProcess.start(keeping("none"), place, () => disk.command());
}

/** Returns how many of these records of 16 kB were accepted before the first refusal. */
async function publish({ port }: BrokerProcess, count: number) {
  using client = await WireClient.connected(port, { clientId: "device" });
  for (let n = 0; n < count; n++) {
    await client.publish({ topic: "log/a", payload: "x".repeat(16_000), qos: 1, packetId: 1 });
    if ((await client.expect("puback")).reasonCode >= 0x80) return n;
  }
  return count;
}

Deno.test("a wait outlasts a kill, and ends before the disk refuses a publish", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using broker = await startOn(disk);
  await publish(broker, 400);
  // Only the stored limits show this change, because the channel is barely larger.
  await broker.restart("kill", { text: keeping("6MiB") });
  await broker.line(WAITS);
  await broker.restart("kill", { text: keeping("1MiB") });
  await broker.line(WAITS);
  assert.equal(await publish(broker, 700), 700);
  await broker.line(ENDED);
});

Deno.test("on a full disk, a shorter retention deletes at once", async () => {
  for (const how of ["reload", "restart"]) {
    await using disk = await SmallDisk.mount("8m");
    await using broker = await startOn(disk);
    assert.ok(await publish(broker, 1000) < 1000);
    broker.configure(keeping("1MiB"));
    await broker[how]("kill");
    await broker.line(DELETED);
    await until("room", async () => await publish(broker, 1) === 1);
  }
});
