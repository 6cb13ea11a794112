/** One script against RabbitMQ 4.2 and against this broker: the same transcript, but for a list. */
import assert from "node:assert/strict";
import { rabbitmq } from "../../support/rabbitmq.ts";
import { amqpBroker, HERE, run } from "./support.ts";

/** Every line that differs, with the reason above it. */
const DIFFERENCES: Record<string, readonly [rabbitmq: unknown, saguin: unknown]> = {
  // A log that is read from an offset is an append channel here.
  "arguments, queue_type 'stream'": ["ok", [540, "x-queue-type", "stream"]],
  // Every invalid argument is told in the same words.
  "arguments, dead_letter_exchange 1": [[406, "invalid", "type"], [406, "invalid", "arg"]],
  // The broker continues the `x-death` header that a client publishes, as RabbitMQ 3 did.
  "dead_letters, history when published again": [
    [[["wait", 1]], ["wait", "expired"]],
    [[["wait", 4], ["work", 3]], ["work", "rejected"]],
  ],
  // The first delivery from a quorum queue also has a delivery count.
  "quorum, headers 0": [null, { "x-delivery-count": 0 }],
  // A dead-letter routing key replaces all keys of the message, so the broker removes `CC`.
  "ttl, CC with a dead-letter routing key": [["other"], null],
  // On one node nothing stands against a prefetch for the whole channel.
  "quorum, global prefetch": [[540, "queue", "'poison'"], "ok"],
  // A message expires at its time, and not only once it is the first of its queue.
  "ttl, behind a longer one": [["slow", "quick"], ["quick", "slow"]],
};

async function transcript(port: number): Promise<Map<string, string>> {
  const lines = await run("/usr/bin/python3", `${HERE}transcript.py`, `${port}`);
  const seen = new Map(lines.map((line) => line.split(" => ") as [string, string]));
  assert.equal(seen.size, lines.length, "every line has a label of its own");
  return seen;
}

Deno.test("queues, exchanges, dead letters and transactions answer as RabbitMQ's do", async () => {
  const { process, port } = await amqpBroker();
  await using _ = process;
  const ours = await transcript(port);
  await using peer = await rabbitmq.start();
  const theirs = await transcript(peer.amqp);
  assert.deepEqual([...ours.keys()], [...theirs.keys()]);
  const differing = [...theirs].filter(([label, seen]) => ours.get(label) !== seen)
    .map(([label, seen]) => [label, [JSON.parse(seen), JSON.parse(ours.get(label)!)]]);
  assert.deepEqual(Object.fromEntries(differing), DIFFERENCES);
});
