/** Many numbered messages at QoS 1, and readers that acknowledge them in batches. */
import { Buffer } from "node:buffer";
import { encodePuback, encodePublish } from "./mqtt_bytes.ts";
import type { WireClient } from "./wire.ts";

/** Publishes `count` messages whose payloads count up from `first`. Fails if one is refused. */
export async function publishNumbered(
  writer: WireClient,
  topic: string,
  count: number,
  bytes = 100,
  first = 0,
): Promise<void> {
  const step = Math.min(100, Math.ceil(100_000 / bytes));
  for (let sent = 0; sent < count; sent += step) {
    const ids = Array.from({ length: Math.min(step, count - sent) }, (_, n) => n + 1);
    await writer.send(
      Buffer.concat(
        ids.map((packetId, n) =>
          encodePublish({ topic, payload: `${first + sent + n}`.padEnd(bytes), qos: 1, packetId })
        ),
      ),
    );
    for (const packetId of ids) await writer.expectPuback(packetId);
  }
}

/** Acknowledges deliveries in one write. */
export function acknowledge(reader: WireClient, deliveries: readonly { packetId: number }[]) {
  return reader.send(Buffer.concat(deliveries.map(({ packetId }) => encodePuback({ packetId }))));
}
