/** Faults for `ordinaryDay`, which strike while the ways of `store_after` are in use. */
import assert from "node:assert/strict";
import { Metrics } from "../../../support/metrics.ts";
import { LateReader } from "../clients/late_reader.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import type { Message } from "../ledger.ts";
import type { Fault } from "../plan.ts";
import { type Run, STANDSTILL_MS } from "../run.ts";

const WAYS = ["direct", "stored_late", "stored"];

/** One absent subscriber would send all messages of its topics the stored way. */
export function withEverybody(fault: Fault): Fault {
  return {
    ...fault,
    async strike(run) {
      await run.settle();
      await fault.strike(run);
    },
  };
}

/**
 * Publishes one QoS 1 message while nothing else is under way, and waits for its answer. The publisher
 * is new, because one that has waited much goes the stored way.
 */
export async function publishAlone(run: Run, areaName: string): Promise<Message> {
  const name = `visitor-${run.ledger.nextId}`;
  const stream = [...run.streams.keys()]
    .find(({ area, qos }) => area.name === areaName && qos === 1)!;
  const publisher = await run.connect(new MqttPublisher(run, { name, sessionExpiry: 0 }));
  const message = run.ledger.create(stream);
  publisher.publish(message);
  await run.until(`the answer to ${name}`, () => publisher.unfinished === 0);
  await publisher.leave();
  run.clients.splice(run.clients.indexOf(publisher), 1);
  return message;
}

/** Afterwards each late reader lacks an acknowledged message that the quick readers have. */
async function stallLateReaders(run: Run): Promise<void> {
  for (const reader of run.consumers.filter((consumer) => consumer instanceof LateReader)) {
    await publishAlone(run, "quick");
    run.ledger.step(`${reader.name} stops reading`);
    reader.behave("silent");
    await publishAlone(run, reader.name);
  }
}

/** This has to be the first scrape of the process, since a later one repeats it for a minute. */
async function waysNotTaken(run: Run): Promise<string[]> {
  const answer = await run.askOperations("/metrics");
  const metrics = Metrics.parse(await answer.text());
  const count = (way: string) => metrics.sum("saguin_store_after_messages_total", { way });
  run.ledger.step(WAYS.map((way) => `${count(way)} ${way}`).join(", "));
  return WAYS.filter((way) => count(way) === 0);
}

/** Repeats a fault that ends the process, until it has ended one in which messages took each way. */
export function afterEachWay(fault: Fault): Fault {
  return {
    ...fault,
    name: `${fault.name} after each way`,
    async strike(run) {
      const end = performance.now() + STANDSTILL_MS;
      while (run.ledger.violations.length === 0) {
        await run.settle();
        await stallLateReaders(run);
        await run.traffic(20);
        const missing = await waysNotTaken(run);
        await fault.strike(run);
        if (missing.length === 0) return;
        assert.ok(performance.now() < end, `no message takes the way ${missing.join(" or ")}`);
      }
    },
  };
}
