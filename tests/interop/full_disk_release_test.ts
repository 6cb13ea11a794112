import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("a QoS 2 publish that was accepted before the disk filled is completed from the reserve", async () => {
  await using disk = await SmallDisk.mount("32m");
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(
        { ...place, database: `${disk.path}/broker.db` },
        { channels: "log: {type: append}" },
      ),
    undefined,
    () => disk.command(),
  );
  const kept = { clientId: "camera", cleanStart: false, properties: { sessionExpiry: 600 } };
  using before = await WireClient.connected(broker.port, kept);
  await before.publish({ topic: "log/t", payload: "x".repeat(900_000), qos: 2, packetId: 1 });
  await before.expectPubrec(1);
  // A stop deletes the write-ahead log, so the release finds no room there either.
  await broker.stop();
  disk.fill();
  await broker.startAgain();
  using after = await WireClient.connected(broker.port, kept);
  await after.pubrel(1);
  await after.expectPubcomp(1);
});
