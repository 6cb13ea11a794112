/** Finds out over MQTT 5 what a client may do, in the same way at mosquitto and at saguin. */
import { pinged } from "../../support/clients.ts";
import { WireClient } from "../../support/wire.ts";

export interface Credentials {
  readonly userName?: string;
  readonly password?: string;
  readonly clientId: string;
}

/**
 * Returns what a client may do: `connect`, `write TOPIC`, `subscribe FILTER`, and `get TOPIC by
 * FILTER` for each message that a subscription brings.
 * @param sender a connected client that may publish on all the topics
 * @param filters the filters to try. A shared one must be the last, because saguin ends the
 *   connection of a client whose roles deny shared subscriptions.
 */
export async function rightsOf(
  port: number,
  login: Credentials,
  sender: WireClient,
  topics: readonly string[],
  filters: readonly string[],
): Promise<string[]> {
  using client = await WireClient.open(port);
  await client.connect(login);
  if ((await client.expect("connack")).reasonCode !== 0) return [];
  const rights = ["connect"];
  for (const topic of topics) {
    await client.publish({ topic, payload: "own", qos: 1, packetId: 1 });
    if ((await client.expect("puback")).reasonCode < 0x80) rights.push(`write ${topic}`);
  }
  for (const filter of filters) {
    await client.subscribe({ subscriptions: [{ filter, qos: 0 }] });
    const answer = await client.next();
    if (answer.type !== "suback" || answer.reasonCodes[0] >= 0x80) continue;
    rights.push(`subscribe ${filter}`);
    for (const topic of topics) await sender.publish({ topic, payload: "sent", qos: 0 });
    // The messages are queued before the sender's PINGRESP, so they arrive before the client's.
    await pinged(sender);
    await client.pingreq();
    for (let packet; (packet = await client.next()).type === "publish";) {
      rights.push(`get ${packet.topic} by ${filter}`);
    }
    await client.unsubscribe({ filters: [filter] });
    await client.expect("unsuback");
  }
  return rights;
}
