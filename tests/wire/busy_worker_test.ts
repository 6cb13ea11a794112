/** An MQTT worker that writes its results before it reads its next message. */
import { subscribed } from "../support/clients.ts";
import { House } from "../support/house.ts";
import { until } from "../support/wait.ts";

const MIB = 1024 * 1024;

Deno.test("A80 an MQTT worker is heard while deliveries fill its output", async () => {
  await using house = await House.open({ provider: "sqlite", limits: "max_message_size: 16MiB" });
  const session = { clientId: "worker", cleanStart: false, properties: { sessionExpiry: 600 } };
  {
    using first = await house.client(session);
    await subscribed(first, "images");
    await first.disconnect();
    await house.away("worker");
    using camera = await house.client();
    await camera.publish({ topic: "images", payload: new Uint8Array(15 * MIB), qos: 1 });
    await camera.expectPuback(1);
  }
  house.configure({ limits: "max_message_size: 1MiB\nsession_queue_bytes: 16MiB" });
  await house.restart();
  using watcher = await house.client();
  await subscribed(watcher, "results", 0);
  using worker = await house.client(session);
  const { link } = house.broker.sessions.get("worker")!;
  await until("a full output", () => link!.buffered > 2 * MIB);
  for (let i = 0; i < 3; i++) {
    await worker.publish({ topic: "results", payload: "done" });
    await watcher.expect("publish");
  }
});
