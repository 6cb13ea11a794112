import assert from "node:assert/strict";
import { sleep } from "../../tests/support/wait.ts";
import type { WireClient } from "../../tests/support/wire.ts";

export const SENSOR = { temperature: 21.5, humidity: 48, battery: 90 };

/** Publishes on `home/d1` until `during` ends, and returns the longest wait for a PUBACK in ms. */
export async function longestWait(client: WireClient, during: Promise<unknown>): Promise<number> {
  let isOver = false;
  let longest = 0;
  const publish = async () => {
    while (!isOver) {
      const began = performance.now();
      await client.publish({
        topic: "home/d1",
        payload: JSON.stringify(SENSOR),
        qos: 1,
        packetId: 1,
      });
      assert.ok((await client.expect("puback")).reasonCode < 0x80);
      longest = Math.max(longest, performance.now() - began);
      await sleep(20);
    }
  };
  await Promise.all([publish(), during.finally(() => isOver = true)]);
  return Math.round(longest);
}
