import type { Clock } from "../../platform/clock.ts";
import { errorText, type Log } from "../../platform/log.ts";
import type { Timer, Timers } from "../../platform/timers.ts";
import { logAndWait } from "../../platform/retry.ts";
import { type AmqpStore, DROPPED, type Fate, REMOVED } from "../../storage/amqp.ts";
import type { AmqpCounters, DeathReason } from "../counters.ts";
import { type AmqpMessage, bodyBytes } from "../message.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { FieldTable } from "../wire/table.ts";
import { policyOf, type QueuePolicy } from "./arguments.ts";
import { Contents, fitsBatch, type Residence } from "./contents.ts";
import { QueueEntry } from "./entry.ts";
import { Expiry } from "./expiry.ts";
import { ReadyEntries } from "./ready_entries.ts";
import type { Removals } from "./removals.ts";
import { Ring } from "./ring.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "./source.ts";

/** What memory alone may hold of one queue where `max_ready_bytes` sets no bound. */
const UNSTORED_BYTES = 256 * 1024 * 1024;

export interface QueueOptions {
  /** Its number in the store; 0 for a queue that is not stored. */
  readonly id: number;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  /** Valid, and in canonical form. */
  readonly args: FieldTable;
  /** The connection it belongs to; undefined for a queue of everybody's. */
  readonly owner: object | undefined;
  /** The login; null where it is not known. */
  readonly declaredBy: string | null;
}

/** What every queue of a virtual host works with. */
export interface QueueHost {
  readonly settings: { readonly maxReady: number; readonly maxReadyBytes: number | undefined };
  readonly store: AmqpStore;
  readonly removals: Removals;
  readonly residence: Residence;
  readonly counters: AmqpCounters;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /** Takes a dying entry, and calls `buried` of its queue in a later turn. */
  readonly deadLetters: { add(queue: AmqpQueue, entry: QueueEntry, reason: DeathReason): void };
  /** Runs `queue.pump` soon, in a turn of its own. */
  schedule(queue: { pump(): void }): void;
  /** The last consumer of an auto-delete queue went, or `x-expires` has passed. */
  unused(queue: AmqpQueue): void;
}

/** Which bound keeps a message out: the one that the queue was declared with, or one of the broker. */
export type Bound = "x-max-length" | "broker.amqp.max_ready" | "broker.amqp.max_ready_bytes";

/**
 * An AMQP queue: messages in order, consumers in turn. It knows neither exchanges nor sockets, and
 * writes nothing but removals; a publish and a dead letter write their copies themselves.
 */
export class AmqpQueue implements ConsumerSource, QueueOptions {
  readonly id: number;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  readonly args: FieldTable;
  readonly owner: object | undefined;
  declaredBy: string | null;
  readonly policy: QueuePolicy;
  readonly contents: Contents;
  deleted = false;
  /** Messages that its length limit has pushed out. */
  dropped = 0;
  /** Copies that it did not get since the start, because it was full or a binding was suspended. */
  missed = 0;
  unackedCount = 0;
  /** Messages whose dead letter has not arrived yet. */
  readonly dying = { count: 0, bytes: 0 };
  readonly #pending = { count: 0, bytes: 0 };
  readonly #ready = new ReadyEntries();
  readonly #expiry: Expiry;
  readonly #ring: Ring;
  #loading: Promise<void> | undefined;
  #unusedTimer: Timer | undefined;

  constructor(readonly name: string, options: QueueOptions, private readonly host: QueueHost) {
    this.id = options.id;
    this.durable = options.durable;
    this.autoDelete = options.autoDelete;
    this.args = options.args;
    this.owner = options.owner;
    this.declaredBy = options.declaredBy;
    this.policy = policyOf(options.args);
    this.contents = new Contents(options.id, host);
    this.#ring = new Ring(this.policy.singleActiveConsumer);
    this.#expiry = new Expiry(host, (entry) => {
      this.#die(entry, "expired");
      this.#ready.strike(entry);
    });
  }

  get exclusive(): boolean {
    return this.owner !== undefined;
  }

  /** Copies of persistent messages in it are stored. */
  get stored(): boolean {
    return this.id !== 0;
  }

  get messageCount(): number {
    return this.#ready.count;
  }

  get readyBytes(): number {
    return this.#ready.bytes;
  }

  get consumerCount(): number {
    return this.#ring.size;
  }

  get takers(): readonly QueueConsumer[] {
    return this.#ring.all();
  }

  get shared(): AmqpRefusal | undefined {
    if (!this.policy.singleActiveConsumer) return undefined;
    const detail = `queue '${this.name}' has a single active consumer, and no exclusive one`;
    return refuse(Reply.AccessRefused, detail);
  }

  get heldExclusively(): boolean {
    return this.#ring.heldExclusively;
  }

  /** The time of `x-expires` begins anew. It runs only while there is no consumer. */
  used(): void {
    const { expiresMs } = this.policy;
    this.#unusedTimer?.cancel();
    if (expiresMs === Infinity || this.#ring.size > 0 || this.deleted) return;
    this.#unusedTimer = this.host.timers.after(expiresMs, () => {
      // Messages that were due before it are dead letters, however far behind their timer is.
      this.#expiry.run(Infinity);
      this.host.unused(this);
    });
  }

  // -------------------------------------------------------------------------------------- arrival

  /** The bound that keeps a body of `bytes` out. `slack` multiplies the bounds of the broker. */
  boundReached(bytes: number, persistent: boolean, slack = 1): Bound | undefined {
    const bound = this.#bound(bytes, persistent, slack);
    if (bound === undefined || this.#ring.size === 0) return bound;
    // What consumers are about to take does not count.
    this.pump();
    return this.#bound(bytes, persistent, slack);
  }

  #bound(more: number, persistent: boolean, slack: number): Bound | undefined {
    const { policy, dying } = this;
    const count = this.#ready.count + this.#pending.count;
    const bytes = this.#ready.bytes + this.#pending.bytes + more;
    if (!policy.dropsHead && (count >= policy.maxLength || bytes > policy.maxLengthBytes)) {
      // What is being stored for consumers that have room for it will not lie in the queue.
      const room = this.#ready.count > 0 ? 0 : this.#ring.room();
      if (count - room >= policy.maxLength || count >= room && bytes > policy.maxLengthBytes) {
        return "x-max-length";
      }
    }
    const { maxReady, maxReadyBytes } = this.host.settings;
    if (count + dying.count >= maxReady * slack) return "broker.amqp.max_ready";
    const full = maxReadyBytes === undefined
      ? !this.stores(persistent) && this.contents.unstoredBytes >= UNSTORED_BYTES * slack
      // A message alone above the bound is taken.
      : count + dying.count > 0 && bytes + dying.bytes > maxReadyBytes * slack;
    return full ? "broker.amqp.max_ready_bytes" : undefined;
  }

  /** Whether it takes one more without pushing another out. */
  hasRoomFor(bytes: number, persistent: boolean): boolean {
    return this.boundReached(bytes, persistent) === undefined &&
      this.#ready.count + this.#pending.count < this.policy.maxLength &&
      this.#ready.bytes + this.#pending.bytes + bytes <= this.policy.maxLengthBytes;
  }

  stores(persistent: boolean): boolean {
    return this.stored && (persistent || this.policy.quorum);
  }

  /** Takes a place for a message that is being published; `enqueue` or `withdraw` follows. */
  admit(
    message: AmqpMessage,
    seq: number,
    persistent: boolean,
    priority: number,
  ): QueueEntry<AmqpQueue> {
    const { maxPriority, quorum } = this.policy;
    const rank = Math.min(priority, maxPriority);
    const entry = new QueueEntry(this, seq, bodyBytes(message), this.stores(persistent), rank);
    if (quorum) entry.deliveryCount = 0;
    this.contents.keep(entry, message);
    tally(this.#pending, entry, 1);
    return entry;
  }

  /** The entry's publish is stored: it may be delivered, for `ttlMs` at most. */
  enqueue(entry: QueueEntry, ttlMs: number): void {
    tally(this.#pending, entry, -1);
    if (this.deleted) return this.#forget(entry);
    entry.state = "ready";
    this.#ready.push(entry);
    // A consumer that waits comes before any limit, even one of 0.
    if (ttlMs !== Infinity || this.#tooLong) this.pump();
    else this.wake();
    if (ttlMs !== Infinity) entry.expiresAt = this.host.clock.monotonic() + ttlMs;
    if (entry.state !== "ready") return;
    if (this.contents.isSpare(entry) && !this.#ring.someCapacity()) this.contents.release(entry);
    this.#expiry.watch(entry);
    this.#expiry.run(1);
    this.#trim();
  }

  /** The entry's publish has failed. `written`: its row was stored all the same. */
  withdraw(entry: QueueEntry, written: boolean): void {
    tally(this.#pending, entry, -1);
    if (written) this.#remove(entry, REMOVED);
    else this.#forget(entry);
  }

  /** A message that `reject-publish-dlx` kept out becomes a dead letter. */
  turnAway(message: AmqpMessage): void {
    // Its publisher has heard no, so nothing is owed where dead letters pile up.
    if (this.contents.unstoredBytes >= UNSTORED_BYTES) return;
    const entry = new QueueEntry(this, 0, bodyBytes(message), false, 0);
    this.contents.keep(entry, message);
    this.#die(entry, "maxlen");
  }

  /** A message found in the store; what it holds is read when its turn comes. */
  restore(entry: QueueEntry): void {
    entry.redelivered = entry.restored = true;
    entry.state = "ready";
    this.#ready.push(entry);
    this.#expiry.watch(entry);
  }

  /** Every queue is restored: limits and times hold from now on. */
  start(): void {
    this.#expiry.run(Infinity);
    this.#trim();
    this.used();
  }

  /** No time runs any more. */
  stop(): void {
    this.#expiry.clear();
    this.#unusedTimer?.cancel();
  }

  // ------------------------------------------------------------------------------------- delivery

  join(taker: QueueConsumer): void {
    this.#ring.add(taker);
    this.used();
    this.wake();
  }

  leave(taker: QueueConsumer): void {
    if (!this.#ring.remove(taker)) return;
    if (this.#ring.size === 0 && this.autoDelete && !this.deleted) return this.host.unused(this);
    this.used();
    this.wake();
  }

  wake(): void {
    if (this.#ring.size > 0 && this.#ready.count > 0) this.host.schedule(this);
  }

  /** Delivers what there is to whoever's turn it is. Finishes in this turn. */
  pump(): void {
    while (this.#ring.size > 0) {
      const entry = this.#head();
      if (entry === undefined) return;
      const taker = this.#ring.next();
      if (taker === undefined) return;
      if (entry.message === undefined) return void this.#load();
      taker.deliver(this.#goOut());
      if (this.contents.isSpare(entry)) this.contents.release(entry);
    }
  }

  take(): QueueEntry | undefined | Promise<QueueEntry | undefined> {
    this.used();
    const entry = this.#head();
    if (entry === undefined) return undefined;
    return entry.message === undefined ? this.#load().then(() => this.take()) : this.#goOut();
  }

  get ready(): Iterable<QueueEntry> {
    return this.#ready;
  }

  /** As `take`, from anywhere. A struck entry cannot return, so another one goes out in its place. */
  takeOut(entry: QueueEntry): QueueEntry {
    const out = new QueueEntry(this, entry.seq, entry.bytes, entry.durable, entry.priority);
    out.state = "out";
    out.expiresAt = entry.expiresAt;
    // A requeue counts a delivery, and this is none.
    if (entry.deliveryCount !== undefined) out.deliveryCount = entry.deliveryCount - 1;
    if (entry.message !== undefined) this.contents.keep(out, entry.message);
    this.#expiry.forget(entry);
    this.#forget(entry);
    this.#ready.strike(entry);
    this.unackedCount++;
    return out;
  }

  /** The first `count` ready messages, which stay as they are. @throws StorageFailure */
  async *peek(count: number): AsyncIterable<QueueItem> {
    const first = Iterator.from(this.#ready).take(count).toArray();
    for (const entry of first) {
      const message = entry.message ?? (await this.host.store.read(this.id, [entry.seq]))[0];
      if (message !== undefined) yield { ...entry, message };
    }
  }

  /** The next to be delivered. A timer may be late, and what has expired is never delivered. */
  #head(): QueueEntry | undefined {
    for (;;) {
      const entry = this.#ready.first();
      if (entry === undefined || !this.#expiry.isOver(entry)) return entry;
      this.#die(this.#shift(), "expired");
    }
  }

  #shift(): QueueEntry {
    const entry = this.#ready.shift()!;
    this.#expiry.forget(entry);
    return entry;
  }

  #goOut(): QueueEntry {
    const entry = this.#shift();
    entry.state = "out";
    this.unackedCount++;
    return entry;
  }

  #load(): Promise<void> {
    return this.#loading ??= this.#read().finally(() => {
      this.#loading = undefined;
      this.wake();
    });
  }

  /** Reads the first messages that the store alone has. */
  async #read(): Promise<void> {
    let bytes = 0;
    const batch: QueueEntry[] = [];
    for (const entry of this.#ready) {
      if (!fitsBatch(batch.length + 1, bytes += entry.bytes)) break;
      batch.push(entry);
    }
    try {
      for (const entry of await this.contents.load(batch)) {
        if (entry.state !== "ready") continue;
        this.reportMissing(entry);
        this.#expiry.forget(entry);
        this.#forget(entry);
        this.#ready.strike(entry);
      }
    } catch (error) {
      await logAndWait("cannot read messages of an AMQP queue; it is tried again", {
        queue: this.name,
        error: errorText(error),
      }, this.host);
    }
  }

  /** Somebody else took its row out of the store. */
  reportMissing({ seq: position }: QueueEntry): void {
    const queue = this.name;
    this.host.log.error("a message of an AMQP queue is missing in its store", { queue, position });
  }

  // ------------------------------------------------------------------------------------- settling

  acknowledged(item: QueueItem): void {
    if (this.#cameBack(item)) this.#remove(item, REMOVED);
  }

  discarded(item: QueueItem): void {
    if (this.#cameBack(item)) this.#die(item, "rejected");
  }

  /** False when nothing is left to be done with it. */
  #cameBack(item: QueueItem): item is QueueEntry {
    const entry = item as QueueEntry;
    if (entry.state !== "out") return false;
    this.unackedCount--;
    if (this.deleted) this.#forget(entry);
    return !this.deleted;
  }

  requeue(items: readonly QueueItem[]): void {
    const entries: QueueEntry[] = [];
    for (const entry of items) {
      if (!this.#cameBack(entry)) continue;
      if (entry.deliveryCount !== undefined) {
        if (++entry.deliveryCount > this.policy.deliveryLimit) {
          this.#die(entry, "delivery_limit");
          continue;
        }
        this.host.removals.add(this.id, entry.seq, entry.deliveryCount);
      }
      entry.state = "ready";
      entry.redelivered = true;
      this.#expiry.watch(entry);
      entries.push(entry);
    }
    this.#ready.merge(entries);
    this.#expiry.run();
    this.#trim();
    this.wake();
  }

  get #tooLong(): boolean {
    const { dropsHead, maxLength, maxLengthBytes } = this.policy;
    return dropsHead && (this.#ready.count > maxLength || this.#ready.bytes > maxLengthBytes);
  }

  #trim(): void {
    while (this.#tooLong) {
      this.dropped++;
      this.#die(this.#shift(), "maxlen");
    }
  }

  #die(entry: QueueEntry, reason: DeathReason): void {
    this.host.counters.died.add(reason);
    if (this.policy.deadLetterExchange === undefined) return this.#remove(entry, fateOf(reason));
    entry.state = "dying";
    tally(this.dying, entry, 1);
    this.host.deadLetters.add(this, entry, reason);
  }

  /** The dead letter of the entry is stored, and its own row went in the same transaction. */
  buried(entry: QueueEntry): void {
    tally(this.dying, entry, -1);
    this.#forget(entry);
  }

  /** Takes out every ready message, rows too; answers how many. */
  purge(): number {
    const entries = this.#ready.clear();
    this.#expiry.clear();
    for (const entry of entries) this.#remove(entry, REMOVED);
    return entries.length;
  }

  /**
   * The queue is gone, from this turn on; its rows are the caller's business. Answers how many messages
   * were ready.
   */
  delete(): number {
    this.deleted = true;
    this.stop();
    for (const taker of this.#ring.clear()) taker.sourceGone();
    return this.purge();
  }

  #remove(entry: QueueEntry, fate: Fate): void {
    this.#forget(entry);
    if (entry.durable && !this.deleted) this.host.removals.add(this.id, entry.seq, fate);
  }

  #forget(entry: QueueEntry): void {
    entry.state = "gone";
    this.contents.release(entry);
  }
}

export function fateOf(reason: DeathReason): Fate {
  return reason === "maxlen" ? DROPPED : REMOVED;
}

function tally(sum: { count: number; bytes: number }, entry: QueueEntry, sign: 1 | -1): void {
  sum.count += sign;
  sum.bytes += sign * entry.bytes;
}
