/**
 * Remembers a binding on `amq.topic` after it has ceased to lead to a queue, for as long as the queue
 * may hold its messages. A narrower login could otherwise remove the binding and then read them. A
 * queue also remembers a binding whose messages a dead-letter or alternate exchange has brought.
 *
 * For a stored queue it is stored as a binding from an exchange that does not exist, which older
 * brokers skip.
 */
import { createHash } from "node:crypto";
import type { StoredBinding } from "../storage/contract/amqp.ts";
import { type Binding, CROSSING_EXCHANGE, Exchange } from "./exchanges/exchange.ts";
import type { RouteTrace } from "./exchanges/walk.ts";
import { AmqpQueue } from "./queues/queue.ts";
import { reviewConsumers } from "./revocation.ts";
import type { StoredPart, VirtualHost } from "./virtual_host.ts";
import { readerOf } from "./wire/reader.ts";
import { encodeTable, readTable, textField, textOf } from "./wire/table.ts";

/** No client can declare this name, because `amq.` is reserved. */
export const FORMER_EXCHANGE = "amq.former-binding";

/** Beyond this number for one queue, the former bindings of one login become a single `#`. */
const MOST_KEYS = 64;

type KeyAndOwner = Pick<Binding, "routingKey" | "boundBy">;

export interface FormerBinding extends KeyAndOwner {
  /** No message with a higher sequence number has come through the binding. */
  upTo: number;
  /** More messages may be forwarded. The row then has no `upTo`, so that they need no write. */
  readonly forwards?: boolean;
}

export class FormerBindings {
  readonly #ofQueue = new WeakMap<AmqpQueue, readonly FormerBinding[]>();
  /** The rows that storage has for each queue. */
  readonly #rows = new WeakMap<AmqpQueue, Map<string, StoredBinding>>();

  constructor(private readonly host: VirtualHost) {}

  get #applies(): boolean {
    return this.host.permissions.hasSources && this.host.settings.crossing;
  }

  /** Call it when a message has passed these bindings, before it enters its `queues` queues. */
  routed(bindings: readonly Binding[], queues: number): void {
    const upTo = this.host.shared.lastSeq + queues;
    for (const binding of bindings) binding.routedUpTo = Math.max(upTo, binding.routedUpTo ?? 0);
  }

  /** Call it in the turn in which a routed message was offered to its queues. */
  offered({ diverted }: RouteTrace): void {
    if (diverted !== undefined && this.#applies) this.#forward(diverted.bindings, diverted.queues);
  }

  /** Call it in the turn in which the message `seq` of a queue was offered to `targets`. */
  deadLettered(from: AmqpQueue, seq: number, targets: readonly AmqpQueue[]): void {
    if (!this.#applies) return;
    const current = this.host.bindingsBefore(from).filter((each) =>
      isOnTopics(each) && each.routedUpTo !== undefined
    );
    const former = this.#ofQueue.get(from)?.filter(({ upTo }) => seq <= upTo) ?? [];
    this.#forward([...current, ...former], targets);
  }

  #forward(bindings: readonly KeyAndOwner[], queues: readonly AmqpQueue[]): void {
    const upTo = this.host.shared.lastSeq;
    for (const queue of queues) {
      let isNew = false;
      for (const { routingKey, boundBy } of bindings) {
        if (boundBy === null) continue;
        const known = this.#ofQueue.get(queue)?.find((each) =>
          each.forwards && each.boundBy === boundBy && [routingKey, "#"].includes(each.routingKey)
        );
        if (known !== undefined) known.upTo = upTo;
        else this.#add(queue, { routingKey, boundBy, upTo, forwards: true });
        isNew ||= known === undefined;
      }
      if (!isNew) continue;
      this.host.runLater(this.#writes([queue]));
      reviewConsumers(this.host, [queue]);
    }
  }

  /** Returns the former bindings whose messages the queue may still hold, and forgets the others. */
  of(queue: AmqpQueue): readonly FormerBinding[] {
    const known = this.#ofQueue.get(queue) ?? [];
    const held = known.filter(({ upTo }) => queue.mayHoldUpTo(upTo));
    if (held.length === known.length) return known;
    this.#ofQueue.set(queue, held);
    if (queue.stored) this.host.runLater([() => this.#store(queue)]);
    return held;
  }

  /**
   * Call it before a binding is removed or gets another owner. Returns the writes that must come
   * before that change is stored.
   */
  retire(binding: Binding): StoredPart[] {
    if (!this.#applies) return [];
    const queues = this.#queuesBehind(binding);
    if (queues.length === 0) return [];
    const feeding = binding.exchange.name === CROSSING_EXCHANGE
      ? [binding]
      : this.host.bindingsBefore(binding.exchange).filter(isOnTopics).toArray();
    for (const { routingKey, boundBy, routedUpTo: upTo } of feeding) {
      if (boundBy === null || upTo === undefined) continue;
      for (const queue of queues) {
        if (queue.mayHoldUpTo(upTo)) this.#add(queue, { routingKey, boundBy, upTo });
      }
    }
    return this.#writes(
      queues.filter((queue) => this.#ofQueue.has(queue) || this.#rows.has(queue)),
    );
  }

  /** Call it after a binding was made or got another owner. Returns the writes that it needs. */
  made(binding: Binding): StoredPart[] {
    const isDirect = isOnTopics(binding) && binding.destination instanceof AmqpQueue;
    return this.#applies && !isDirect ? this.#writes(this.#queuesBehind(binding)) : [];
  }

  /** Takes a stored row at the start. Call `of` for the queue once it has its messages. */
  restore(queue: AmqpQueue, row: StoredBinding): void {
    const written = Number(textOf(readTable(readerOf(row.args)).get("up-to")));
    const { lastSeq } = this.host.shared;
    const { routingKey, boundBy } = row;
    const former = { routingKey, boundBy, upTo: written < lastSeq ? written : lastSeq };
    this.#ofQueue.set(queue, [...this.#ofQueue.get(queue) ?? [], former]);
    this.#rows.set(queue, (this.#rows.get(queue) ?? new Map()).set(identityOf(row), row));
    if (former.upTo !== written) this.host.runLater([() => this.#store(queue)]);
  }

  #add(queue: AmqpQueue, added: FormerBinding): void {
    const known = (this.#ofQueue.get(queue) ?? []).filter(({ upTo }) => queue.mayHoldUpTo(upTo));
    const routingKey = known.length < MOST_KEYS ? added.routingKey : "#";
    const replaced = known.filter((each) =>
      each.boundBy === added.boundBy && (routingKey === "#" || each.routingKey === routingKey)
    );
    const upTo = Math.max(added.upTo, ...replaced.map((each) => each.upTo));
    const kept = known.filter((each) => !replaced.includes(each));
    this.#ofQueue.set(queue, [...kept, { ...added, routingKey, upTo }]);
  }

  #queuesBehind({ destination }: Binding): AmqpQueue[] {
    const reached = new Set([destination]);
    for (const each of reached) {
      if (each instanceof Exchange) {
        for (const next of each.bindings()) reached.add(next.destination);
      }
    }
    // A deleted queue counts, because its dead letters may still be on their way.
    return [...reached].filter((each) => each instanceof AmqpQueue);
  }

  #writes(queues: readonly AmqpQueue[]): StoredPart[] {
    return queues.filter(({ stored }) => stored).map((queue) => () => this.#store(queue));
  }

  /** A restart ends a path through a transient exchange, so its bindings are stored in advance. */
  #endedByRestart(queue: AmqpQueue): FormerBinding[] {
    const before = this.#applies ? this.host.bindingsBefore(queue).toArray() : [];
    if (before.every(({ exchange }) => exchange.durable)) return [];
    return before.filter((each) => isOnTopics(each) && each.destination !== queue)
      .map(({ routingKey, boundBy }) => ({ routingKey, boundBy, upTo: Infinity }));
  }

  /** @throws StorageFailure */
  async #store(queue: AmqpQueue): Promise<void> {
    if (queue.deleted) return;
    const formers = [...this.#ofQueue.get(queue) ?? [], ...this.#endedByRestart(queue)];
    const wanted = new Map(
      formers.filter(({ boundBy }) => boundBy !== null).map((each) => rowOf(queue, each))
        .map((row) => [identityOf(row), row]),
    );
    const rows = this.#rows.get(queue) ?? new Map<string, StoredBinding>();
    for (const [identity, binding] of wanted) {
      if (!rows.has(identity)) await this.host.save({ change: "bind", binding });
      this.#rows.set(queue, rows.set(identity, binding));
    }
    for (const [identity, binding] of rows) {
      if (wanted.has(identity)) continue;
      // After a kill, no message may come back without the row.
      await this.host.everythingSettled();
      await this.host.save({ change: "unbind", binding });
      rows.delete(identity);
    }
  }
}

export function isOnTopics({ exchange }: Binding): boolean {
  return exchange.name === CROSSING_EXCHANGE;
}

function rowOf(queue: AmqpQueue, former: FormerBinding): StoredBinding {
  const { routingKey, boundBy } = former;
  const upTo = former.forwards ? Infinity : former.upTo;
  // The owner is no part of a row's key, so the arguments have its digest.
  const owner = createHash("sha256").update(boundBy!).digest("base64url");
  const args = encodeTable(new Map([["owner", textField(owner)], ["up-to", textField(`${upTo}`)]]));
  return { exchange: FORMER_EXCHANGE, destination: queue.id, routingKey, args, boundBy };
}

function identityOf({ routingKey, args }: StoredBinding): string {
  return `${args.join()} ${routingKey}`;
}
