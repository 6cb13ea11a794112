/** Messages to one durable subscriber, in a burst and on an ordinary day. */
import { sleep, until } from "../../tests/support/wait.ts";
import { plainSaguin, type Running } from "../support/brokers.ts";
import { BenchClient } from "../support/client.ts";
import { Fleet } from "../support/fleet.ts";
import { alternating, costOf, median } from "../support/measure.ts";
import { PublishRing } from "../support/packets.ts";
import { subscribe } from "../support/subscriber.ts";
import type { Peers } from "./contenders.ts";
import { besideEach, type Comparison, type Plan } from "./report.ts";

export const DAY = "An ordinary day: processor µs a message";
export const DAY_WRITES = "An ordinary day: GB written";
export const WITH_CHANNEL = "saguin with an append channel";

const WINDOW = 20, BACKLOG = 1_000, READINGS_A_SECOND = 50;

export async function deliveryRows(peers: Peers, { rounds, smoke }: Plan): Promise<Comparison[]> {
  const brokers = [peers.saguin, ...peers.others];
  if (!smoke) await alternating(1, brokers, (broker) => deliver(broker, 50_000));
  const rates = await alternating(
    rounds,
    brokers,
    (broker) => deliver(broker, smoke ? 50 : 15_000),
  );
  return besideEach(
    "Messages a second to a durable subscriber, 20 in flight",
    brokers,
    rates.map(median),
  );
}

async function deliver({ port }: Running, count: number): Promise<number> {
  const ring = new PublishRing(4, "site/device", 2 * WINDOW, new Uint8Array(128));
  const publisher = await BenchClient.open(port, { level: 4, clientId: "burst" });
  let [sent, answered, received, ended] = [0, 0, 0, 0];
  const send = () => {
    const room = Math.min(answered + WINDOW, received + BACKLOG, count) - sent;
    sent += room;
    if (room > 0) return publisher.write(ring.take(room));
  };
  const subscriber = await subscribe(port, { name: "quick" }, () => {
    if (++received === count) ended = performance.now();
    if (sent === answered) queueMicrotask(send);
  });
  const began = performance.now();
  void publisher.run(() => answered++, send);
  await until("the last delivery", () => ended > 0 && answered === count, 120_000);
  publisher.close();
  subscriber.close();
  // The pause lets the broker see a connection end before its identifier comes again.
  await sleep(100);
  return count / (ended - began) * 1000;
}

export async function dayRows(peers: Peers, { smoke }: Plan): Promise<Comparison[]> {
  await using running = new AsyncDisposableStack();
  const brokers = [
    running.use(await plainSaguin("saguin", {}).start()),
    running.use(await plainSaguin(WITH_CHANNEL, { channels: "site: {type: append}" }).start()),
    running.use(
      await plainSaguin("saguin with store_after: none", { session: "store_after: none" }).start(),
    ),
    ...peers.others,
  ];
  const fleets: Fleet[] = [];
  for (const { port } of brokers) fleets.push(running.use(await Fleet.connect(port)));
  // This compiles the brokers' code, and fills the 30 seconds in which a channel's reader counts as new.
  await Promise.all(fleets.map((fleet) => fleet.publish(smoke ? 5 : 3_000, 100)));
  const count = smoke ? 5 : 30 * READINGS_A_SECOND;
  const costs = await Promise.all(brokers.map(async ({ pid }, i) => {
    await sleep(i * 1000 / READINGS_A_SECOND / brokers.length);
    return await costOf(pid, count, () => fleets[i].publish(count, READINGS_A_SECOND));
  }));
  const written = costs.map(({ bytes }) => bytes * READINGS_A_SECOND * 86_400 / 1e9);
  return [
    ...besideEach(DAY, brokers, costs.map(({ micros }) => micros)),
    ...besideEach(DAY_WRITES, brokers, written),
  ];
}
