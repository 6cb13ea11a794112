/** Steps for `ordinaryDay` which show that a repeat never leaves a subscriber on an older message. */
import type { MqttReader } from "../clients/mqtt_reader.ts";
import type { Destination, Message } from "../ledger.ts";
import type { Run } from "../run.ts";
import { publishAlone } from "./each_way.ts";

/**
 * Sends two commands on one topic. The first is stored for an absent reader, and the second follows
 * as soon as that reader has the first. With `store_after`, the second is never written.
 */
export async function commandAfterBacklog(run: Run): Promise<void> {
  const reader = run.clients.find(({ name }) => name === "quick-a") as MqttReader;
  await reader.leave();
  const first = await publishAlone(run, "quick");
  reader.behave("prompt");
  await run.until("the backlog", () => reader.reading.destination.arrived.has(first));
  await publishAlone(run, "quick");
}

/** The newest acknowledged messages of the streams on which a destination has ended on an older one. */
function overtaken(run: Run, { terms, last }: Destination): Message[] {
  const acknowledged = run.ledger.messages.filter((message) =>
    message.state === "acknowledged" && terms.takes(message)
  );
  const newest = new Map(acknowledged.map((message) => [message.stream, message]));
  return [...newest.values()].filter(({ id, stream }) => (last.get(stream)?.id ?? 0) < id);
}

/**
 * Call it after a start and before `settle`, whose markers would mend every topic. Here one marker
 * follows all that the broker repeats.
 */
export async function checkEndsOnNewest(run: Run): Promise<void> {
  const { ledger, ledger: { destinations } } = run;
  for (const consumer of run.consumers) consumer.behave("prompt");
  await run.traffic(0);
  const marker = await publishAlone(run, "everybody");
  await run.reaches(() =>
    destinations.every((each) => each.arrived.has(marker) && overtaken(run, each).length === 0)
  );
  for (const destination of destinations) {
    for (const message of overtaken(run, destination)) {
      ledger.fail(`${destination.terms.name} has ended on an older message of a topic`, message);
    }
  }
}
