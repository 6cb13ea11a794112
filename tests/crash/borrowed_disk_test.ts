/** Borrowed room on a real disk that fills. */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { DiskRoom } from "../../src/storage/sqlite/file/disk_room.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { absent, kept, send } from "../support/waiting_readers.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

function startOn(disk: SmallDisk, more = {}): Promise<BrokerProcess> {
  return BrokerProcess.start(
    (place) =>
      configurationText(
        { ...place, database: `${disk.path}/broker.db` },
        { channels: "log: {type: append}", ...more },
      ),
    undefined,
    () => disk.command(),
  );
}

async function storePictures(broker: BrokerProcess, sizes: number[]): Promise<void> {
  using writer = await WireClient.connected(broker.port);
  for (const bytes of sizes) {
    // The broker may learn of the full disk only from a refusal.
    await until("a stored picture", async () => {
      await writer.publish({ topic: "log/x", payload: "x".repeat(bytes), qos: 1, packetId: 1 });
      return (await writer.expect("puback")).reasonCode === 0;
    });
  }
}

Deno.test("D8.72 queues take a quarter of a small disk, and then yield to a channel", async () => {
  await using disk = await SmallDisk.mount("24m");
  await using broker = await startOn(disk);
  await absent(broker, "x", "$share/g/x");
  await absent(broker, "y");
  await send(broker, "x", 90);
  assert.equal(await kept(broker, "x", 90), 90);
  await send(broker, "y", 320);
  const { bavail, bsize } = statfsSync(disk.outside("."));
  assert.ok(bavail * bsize > 9_000_000, `${bavail * bsize} bytes are free`);
  await send(broker, "log/x", 300);
  await send(broker, "log/x", 2, 1_000_000);
  const count = await kept(broker, "y", 320);
  assert.ok(count > 20 && count < 120, `${count} are kept`);
});

Deno.test("D8.72 on a disk that another program keeps full, writes get the room that they need", async () => {
  await using disk = await SmallDisk.mount("64m");
  await using broker = await startOn(disk);
  await absent(broker, "x");
  await send(broker, "x", 4_000, 2_500);
  disk.fill();
  await storePictures(broker, [...Array(40).fill(50_000), 300_000, 300_000]);
  const count = await kept(broker, "x", 4_000);
  assert.ok(count > 2_400 && count < 3_400, `${count} are kept`);
});

Deno.test("what a full disk has cost a queue since the alert is still counted after a kill", async () => {
  await using disk = await SmallDisk.mount("64m");
  const address = `127.0.0.1:${freePort()}`;
  await using broker = await startOn(disk, {
    broker: `operations: {listen: {tcp: {address: "${address}"}}}`,
  });
  await absent(broker, "x");
  await send(broker, "x", 2_000, 2_500);
  disk.fill();
  await storePictures(broker, Array(20).fill(50_000));
  await broker.line(/an alert is firing.*subscriber_loss/);
  await storePictures(broker, Array(20).fill(50_000));
  await broker.kill();
  await broker.startAgain();
  const lost = 2_000 - await kept(broker, "x", 2_000);
  const status = await (await fetch(`http://${address}/v1/operations/overview/status`)).json();
  const { text } = status.problems.find(({ kind }) => kind === "subscriber_loss");
  const counted = Number(/([\d,]+) messages to a lack of disk/.exec(text)![1].replace(",", ""));
  assert.ok(counted >= lost, `${lost} are lost. ${text}`);
});

Deno.test("D8.72 a large write needs about its size of the disk, and small ones twice theirs", () => {
  const room = new DiskRoom();
  room.set(22_000_000, false);
  assert.equal(room.lacking(20_000_000), 0);
  room.set(1_000_000, false);
  assert.ok(room.lacking(500_000) > 0);
});

Deno.test("D8.72 queues that fill a disk leave room for the largest message", async () => {
  await using disk = await SmallDisk.mount("44m");
  await using broker = await startOn(disk, { limits: "max_message_size: 5MiB" });
  for (const reader of ["x", "y", "z"]) {
    await absent(broker, reader);
    await send(broker, reader, 300);
  }
  await send(broker, "log/x", 1, 5_000_000);
});
