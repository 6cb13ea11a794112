/** Lets an operator list, delete and retry the ready messages of a queue. */
import { Pace } from "../../platform/async/pace.ts";
import { REMOVED } from "../../storage/contract/amqp.ts";
import type { AmqpMessage } from "../message.ts";
import { furtherKeys } from "../publishing/further_keys.ts";
import { Publication } from "../publishing/publication.ts";
import { fitsBatch } from "../queues/contents.ts";
import type { QueueEntry } from "../queues/entry.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { headersOf } from "../wire/headers.ts";
import { notesOf } from "../wire/properties.ts";
import { integerOf, textOf } from "../wire/table.ts";

export interface FoundMessage {
  readonly entry: QueueEntry;
  readonly message: AmqpMessage;
}

/** Returns the newest `x-death` entry of a dead letter, or undefined for any other message. */
export function deathOf(message: AmqpMessage) {
  const deaths = headersOf(message).get("x-death");
  const latest = deaths?.type === "A" ? deaths.value[0] : undefined;
  if (latest?.type !== "F") return undefined;
  const death = latest.value;
  const queue = textOf(death.get("queue"));
  const time = death.get("time");
  return queue === undefined ? undefined : {
    queue,
    reason: textOf(death.get("reason")),
    count: integerOf(death.get("count")),
    seconds: time?.type === "T" ? Number(time.value) : undefined,
    exchange: short(textOf(death.get("exchange"))) ?? "",
    routingKey: short(furtherKeys(death.get("routing-keys"))[0]) ?? message.routingKey,
  };
}

/** Values from `x-death` need this check, because any publisher can write that header. */
function short(text: string | undefined): string | undefined {
  return new TextEncoder().encode(text).length <= 255 ? text : undefined;
}

/** Selects the ready message with the sequence number `only`, or else the first `most`. */
export function entriesOf(queue: AmqpQueue, only?: number, most = Infinity): QueueEntry[] {
  const ready = Iterator.from(queue.ready);
  return [
    ...only === undefined ? ready.take(most) : ready.filter(({ seq }) => seq === only).take(1),
  ];
}

/** The messages stay in the queue. Throws a StorageFailure if they cannot be read. */
export async function* batchesOf(
  host: VirtualHost,
  queue: AmqpQueue,
  entries: readonly QueueEntry[],
): AsyncIterable<FoundMessage[]> {
  const pace = new Pace(host.clock);
  for (let from = 0, end = 0; from < entries.length; from = end) {
    await pace.yieldIfDue();
    let bytes = 0;
    while (end < entries.length && fitsBatch(end - from + 1, bytes += entries[end].bytes)) end++;
    const batch = entries.slice(from, end).filter(({ state }) => state === "ready");
    const messages = new Map(batch.map(({ seq, message }) => [seq, message]));
    const stored = batch.filter(({ message }) => message === undefined).map(({ seq }) => seq);
    if (stored.length > 0) {
      const bySeq = new Map(batch.map((entry) => [entry.seq, entry]));
      for (const read of await host.store.read(queue.id, stored)) {
        messages.set(read.seq, read);
        bySeq.get(read.seq)!.bodyId = read.bodyId;
      }
    }
    yield batch.flatMap((entry) => {
      const message = messages.get(entry.seq);
      return message === undefined ? [] : { entry, message };
    });
  }
}

/**
 * Moves each dead letter back to the queue that it came from, bypassing exchanges. If some cannot
 * be moved, returns the reason for the first of them. Throws a StorageFailure.
 */
export async function sendBack(
  host: VirtualHost,
  queue: AmqpQueue,
  only: number | undefined,
  done: (count: number) => void,
): Promise<string | undefined> {
  let why: string | undefined;
  for await (const batch of batchesOf(host, queue, entriesOf(queue, only))) {
    const moves = new Map<QueueEntry, Publication>();
    for (const found of batch) {
      if (found.entry.state !== "ready") continue;
      const placed = placeBack(host, queue, found);
      if (typeof placed === "string") why ??= placed;
      else moves.set(queue.takeOut(found.entry), placed);
    }
    await move(host, queue, moves);
    done(moves.size);
  }
  return why;
}

function placeBack(
  host: VirtualHost,
  from: AmqpQueue,
  { entry, message }: FoundMessage,
): Publication | string {
  const death = deathOf(message);
  if (death === undefined) return `message ${entry.seq} is no dead letter`;
  const { queue: name, exchange, routingKey } = death;
  const target = host.queues.get(name);
  if (target === undefined) return `queue '${name}' is gone`;
  if (target === from) return `message ${entry.seq} is back in its queue already`;
  if (target.policy.deadLetterExchange === undefined) {
    return `queue '${name}' makes no dead letters`;
  }
  const notes = notesOf(message);
  notes.persistent ||= entry.durable;
  if (!target.hasRoomFor(entry.bytes, notes.persistent)) return `queue '${name}' is full`;
  const publication = new Publication(
    { ...message, exchange, routingKey },
    notes,
    host,
    from.storedBodyOf(entry),
  );
  publication.enter(target);
  return publication;
}

/** One storage transaction writes the new copies and deletes the dead letters. */
async function move(
  host: VirtualHost,
  queue: AmqpQueue,
  moves: Map<QueueEntry, Publication>,
): Promise<void> {
  const seqs = [...moves.keys()].filter(({ durable }) => durable).map(({ seq }) => seq);
  const copies = [...moves.values()].flatMap(({ rows }) => rows);
  const removals = { seqs, queues: seqs.map(() => queue.id), fates: seqs.map(() => REMOVED) };
  try {
    if (seqs.length + copies.length > 0) await host.store.settle({ ...removals, copies }, true);
  } catch (error) {
    for (const publication of moves.values()) publication.withdraw();
    queue.requeue([...moves.keys()]);
    throw error;
  }
  for (const [entry, publication] of moves) {
    queue.acknowledged(entry);
    publication.enqueue();
  }
}

/** Returns the count once the deletion is stored. Throws a StorageFailure. */
export async function purge(host: VirtualHost, queue: AmqpQueue, only?: number): Promise<number> {
  const count = only === undefined
    ? queue.purge()
    : entriesOf(queue, only).map((entry) => queue.acknowledged(queue.takeOut(entry))).length;
  await host.everythingSettled();
  return count;
}
