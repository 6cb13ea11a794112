import { until } from "../../tests/support/wait.ts";
import { BenchClient } from "./client.ts";
import { subscribePacket } from "./packets.ts";

const PUBLISH = 3, SUBACK = 9;

export interface Subscriber {
  readonly name: string;
  /** How long its acknowledgements take. */
  readonly delayMs?: number;
  /** Like paho, it writes each acknowledgement alone, on a socket without `TCP_NODELAY`. */
  readonly nagle?: true;
  /** Its session ends with its connection, so the broker stores nothing for it. */
  readonly isClean?: boolean;
}

/** Connects the session `app`, which takes all below `site/` at QoS 1. */
export async function subscribe(
  port: number,
  { delayMs, nagle, isClean }: Subscriber,
  received = () => {},
): Promise<BenchClient> {
  const expiry = isClean ? 0 : 1;
  const client = await BenchClient.open(port, { level: 4, clientId: "app", expiry, nagle });
  let subscribed = false;
  const due: number[][] = [];
  const acknowledge = async (packets: number[][]) => {
    for (const bytes of nagle ? packets : [packets.flat()]) {
      await client.write(Uint8Array.from(bytes));
    }
  };
  void client.run((first, bytes, at) => {
    if (first >> 4 === SUBACK) subscribed = true;
    if (first >> 4 !== PUBLISH) return;
    received();
    const id = at + 2 + bytes[at + 1];
    due.push([0x40, 2, bytes[id], bytes[id + 1]]);
  }, () => {
    const packets = due.splice(0);
    if (delayMs === undefined) return acknowledge(packets);
    setTimeout(acknowledge, delayMs, packets);
  });
  await client.write(subscribePacket(4, "site/#", 1));
  await until("the SUBACK", () => subscribed);
  return client;
}
