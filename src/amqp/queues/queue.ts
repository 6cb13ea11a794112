import { StorageClosed } from "../../storage/contract.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import { logAndWait, retryDelay } from "../../platform/async/retry.ts";
import { type AmqpStore, DROPPED, type Fate, REMOVED } from "../../storage/contract/amqp.ts";
import type { AmqpCounters, DeathReason } from "../counters.ts";
import { type AmqpMessage, bodyBytes } from "../message.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { FieldTable } from "../wire/table.ts";
import { policyOf, type QueuePolicy } from "./arguments.ts";
import { Contents } from "./contents.ts";
import { QueueEntry } from "./entry.ts";
import { Expiry } from "./expiry.ts";
import { quorumRank, ReadyEntries } from "./ready_entries.ts";
import type { Removals } from "./removals.ts";
import type { Residence } from "./residence.ts";
import { Ring } from "./ring.ts";
import type { ConsumerSource, QueueConsumer, QueueItem } from "./source.ts";
import { memory } from "../../platform/memory/account.ts";
import { SMALL_OWNER_BYTES } from "../../platform/memory/holders.ts";
import { AMQP_BYTES, AMQP_MESSAGES } from "../memory_use.ts";

/** The limit of one queue's messages that are only in memory, if `max_ready_bytes` is not set. */
const UNSTORED_BYTES = 256 * 1024 * 1024;

export interface QueueOptions {
  /** The queue's id in the store, or 0 if the queue is not stored. */
  readonly id: number;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  /** Validated, and normalized so that equivalent declarations compare as equal. */
  readonly args: FieldTable;
  /** The connection that owns an exclusive queue, and undefined for other queues. */
  readonly owner: object | undefined;
  /** Null if the user is unknown. */
  readonly declaredBy: string | null;
}

export interface QueueHost {
  readonly settings: { readonly maxReady: number; readonly maxReadyBytes: number | undefined };
  readonly prefix: string;
  readonly store: AmqpStore;
  readonly removals: Removals;
  readonly residence: Residence;
  readonly counters: AmqpCounters;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /** Moves a message to the dead-letter exchange asynchronously, and then notifies the queue. */
  readonly deadLetters: { add(queue: AmqpQueue, entry: QueueEntry, reason: DeathReason): void };
  /** Calls `pump` in a microtask. */
  schedule(queue: { pump(): void }): void;
  /** Deletes a queue after its `x-expires`, or an auto-delete queue after its last consumer. */
  unused(queue: AmqpQueue): void;
}

export type Bound =
  | "x-max-length"
  | "broker.amqp.max_ready"
  | "broker.amqp.max_ready_bytes"
  | "broker.limits.memory";

/**
 * An AMQP queue, which keeps messages in order and delivers them to its consumers round-robin. It
 * does not deal with exchanges or sockets. The queue deletes messages from storage, but the
 * publishing code is responsible for storing them.
 */
export class AmqpQueue implements ConsumerSource, QueueOptions {
  readonly id: number;
  readonly durable: boolean;
  readonly autoDelete: boolean;
  readonly args: FieldTable;
  readonly owner: object | undefined;
  declaredBy: string | null;
  /** It is unique across all virtual hosts. */
  readonly uniqueName: string;
  /** The settings in force, from the queue's arguments and from the policies that match it. */
  policy: QueuePolicy;
  readonly contents: Contents;
  deleted = false;
  hasBccMessages = false;
  /** The number of messages that the queue's length limit has dropped. */
  dropped = 0;
  /** The messages missed since the start, because of a full queue or a suspended binding. */
  missed = 0;
  unackedCount = 0;
  /** The messages that wait to be dead-lettered. */
  readonly dying = { count: 0, bytes: 0 };
  readonly #pending = { count: 0, bytes: 0 };
  /** No message that is being published has a lower sequence number. */
  #pendingFrom = 0;
  /** For each priority, no stored message from this sequence number on has been delivered. */
  readonly #undeliveredFrom: number[] = [];
  readonly #ready: ReadyEntries;
  readonly #expiry: Expiry;
  readonly #ring: Ring;
  #loading: Promise<void> | undefined;
  #unusedTimer: Timer | undefined;

  constructor(readonly name: string, options: QueueOptions, private readonly host: QueueHost) {
    this.uniqueName = host.prefix + name;
    this.id = options.id;
    this.durable = options.durable;
    this.autoDelete = options.autoDelete;
    this.args = options.args;
    this.owner = options.owner;
    this.declaredBy = options.declaredBy;
    this.policy = policyOf(options.args);
    this.contents = new Contents(options.id, host);
    this.#ready = new ReadyEntries(this.policy.quorum);
    this.#ring = new Ring(this.policy.singleActiveConsumer, this.policy.quorum);
    this.#expiry = new Expiry(host, (entry) => {
      this.#die(entry, "expired");
      this.#ready.strike(entry);
    });
  }

  /** Returns true if a setting has changed. */
  configure(args: FieldTable): boolean {
    const before = Object.values(this.policy);
    this.policy = policyOf(args);
    return Object.values(this.policy).some((value, i) => value !== before[i]);
  }

  /**
   * Returns the user whose permissions apply to this queue's dead letters, or null if an operator's
   * policy chose their destination. With the default exchange and no dead-letter routing key, a
   * dead letter could reach any queue that its own keys name, so the declaring user is still
   * checked.
   */
  deadLettersSetBy({ deadLetterExchange, deadLetterKey }: QueuePolicy): string | null {
    const open = deadLetterExchange === "" && deadLetterKey === undefined;
    return open || this.args.has("x-dead-letter-exchange") ? this.declaredBy : null;
  }

  get exclusive(): boolean {
    return this.owner !== undefined;
  }

  get stored(): boolean {
    return this.id !== 0;
  }

  flushed(): Promise<void> | undefined {
    return this.stored ? this.host.store.flushed("settlements") : undefined;
  }

  get messageCount(): number {
    return this.#ready.count;
  }

  get readyBytes(): number {
    return this.#ready.bytes;
  }

  /** Returns false if no message with this or a lower sequence number can be delivered any more. */
  mayHoldUpTo(seq: number): boolean {
    return this.unackedCount + this.dying.count > 0 ||
      (this.#pending.count > 0 && this.#pendingFrom <= seq) ||
      Iterator.from(this.#ready).some((entry) => entry.seq <= seq);
  }

  get consumerCount(): number {
    return this.#ring.size;
  }

  get consumerList(): readonly QueueConsumer[] {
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

  /** Restarts the `x-expires` timer, which runs only while the queue has no consumer. */
  used(): void {
    const { expiresMs } = this.policy;
    this.#unusedTimer?.cancel();
    if (expiresMs === Infinity || this.#ring.size > 0 || this.deleted) return;
    this.#unusedTimer = this.host.timers.after(expiresMs, () => {
      // Messages that expired before the queue are dead-lettered first, even if their timer is
      // late.
      this.#expiry.run(Infinity);
      this.host.unused(this);
    });
  }

  // -------------------------------------------------------------------------------------- arrival

  /**
   * Returns the limit that a body of `bytes` would exceed, or undefined if it fits. The configured
   * limits are multiplied by `slack`, which gives dead letters extra space.
   */
  boundReached(bytes: number, persistent: boolean, slack = 1): Bound | undefined {
    const bound = this.#bound(bytes, persistent, slack);
    if (bound === undefined || this.#ring.size === 0) return bound;
    // Deliver first, so that messages which consumers can take now do not count.
    this.pump();
    return this.#bound(bytes, persistent, slack);
  }

  #bound(more: number, persistent: boolean, slack: number): Bound | undefined {
    const { policy, dying } = this;
    const count = this.#ready.count + this.#pending.count;
    const bytes = this.#ready.bytes + this.#pending.bytes + more;
    if (!policy.dropsHead && (count >= policy.maxLength || bytes > policy.maxLengthBytes)) {
      // Messages that are being stored do not count if consumers have capacity for them.
      const room = this.#ready.count > 0 ? 0 : this.#ring.room();
      if (count - room >= policy.maxLength || count >= room && bytes > policy.maxLengthBytes) {
        return "x-max-length";
      }
    }
    const { maxReady, maxReadyBytes } = this.host.settings;
    if (count + dying.count >= maxReady * slack) return "broker.amqp.max_ready";
    const full = maxReadyBytes === undefined
      ? !this.stores(persistent) && this.contents.unstoredBytes >= UNSTORED_BYTES * slack
      // An empty queue accepts one message that is larger than the limit.
      : count + dying.count > 0 && bytes + dying.bytes > maxReadyBytes * slack;
    if (full) return "broker.amqp.max_ready_bytes";
    // A dead letter only moves between queues, so it needs no new memory.
    if (slack > 1 || this.#passesOn) return undefined;
    // Queues share a body, so its size counts only when memory is full.
    const needed = AMQP_BYTES.entry + (memory.full ? more : 0);
    return memory.admits(AMQP_MESSAGES, needed, "queue", this.uniqueName)
      ? undefined
      : "broker.limits.memory";
  }

  /** While memory is short, a small queue still accepts what a consumer would take at once. */
  get #passesOn(): boolean {
    return memory.short && !memory.full && this.#ready.count === 0 &&
      this.#ring.someCapacity() &&
      this.#entryBytes + this.contents.unstoredBytes < SMALL_OWNER_BYTES;
  }

  /** Whether memory is short and this queue is one of its largest users. */
  get isLarge(): boolean {
    return memory.isLarge(AMQP_MESSAGES, "queue", this.uniqueName) && !this.#passesOn;
  }

  /** An estimate, without the cached contents that are also in storage. */
  get memoryBytes(): number {
    return this.contents.ownBytes(false) + this.#entryBytes;
  }

  get #entryBytes(): number {
    const entries = this.#ready.count + this.#pending.count + this.unackedCount + this.dying.count;
    return entries * AMQP_BYTES.entry;
  }

  /** Whether the queue can accept one more message without dropping another. */
  hasRoomFor(bytes: number, persistent: boolean): boolean {
    return this.boundReached(bytes, persistent) === undefined &&
      this.#ready.count + this.#pending.count < this.policy.maxLength &&
      this.#ready.bytes + this.#pending.bytes + bytes <= this.policy.maxLengthBytes;
  }

  stores(persistent: boolean): boolean {
    return this.stored && (persistent || this.policy.quorum);
  }

  /** Reserves space for a message. The caller must later enqueue or withdraw the entry. */
  admit(
    message: AmqpMessage,
    seq: number,
    persistent: boolean,
    priority: number,
  ): QueueEntry<AmqpQueue> {
    const { maxPriority, quorum } = this.policy;
    const rank = quorum ? quorumRank(priority) : Math.min(priority, maxPriority);
    const entry = new QueueEntry(this, seq, bodyBytes(message), this.stores(persistent), rank);
    if (quorum) entry.deliveryCount = 0;
    this.contents.keep(entry, message);
    if (this.#pending.count === 0) this.#pendingFrom = seq;
    tally(this.#pending, entry, 1);
    return entry;
  }

  enqueue(entry: QueueEntry, ttlMs: number): void {
    tally(this.#pending, entry, -1);
    if (this.deleted) return this.#forget(entry);
    entry.state = "ready";
    this.#ready.push(entry);
    // A waiting consumer gets the message before any TTL or length limit applies, even one of 0.
    if (ttlMs !== Infinity || this.#tooLong) this.pump();
    else this.wake();
    if (ttlMs !== Infinity) entry.expiresAt = this.host.clock.monotonic() + ttlMs;
    if (entry.state !== "ready") return;
    if (this.contents.isSpare(entry) && !this.#ring.someCapacity()) this.contents.release(entry);
    this.#expiry.watch(entry);
    this.#expiry.run(1);
    this.#trim();
  }

  /** `written` is true if the message had already been stored, so that it must be deleted. */
  withdraw(entry: QueueEntry, written: boolean): void {
    tally(this.#pending, entry, -1);
    if (written) this.#remove(entry, REMOVED);
    else this.#forget(entry);
  }

  /** Dead-letters a message that the full queue refused (`x-overflow: reject-publish-dlx`). */
  turnAway(message: AmqpMessage, diedIn: QueueEntry["diedIn"]): void {
    // The publish was refused, so the dead letter may be dropped if too many are waiting.
    if (this.contents.unstoredBytes >= UNSTORED_BYTES) return;
    const entry = new QueueEntry(this, 0, bodyBytes(message), false, 0);
    entry.diedIn = diedIn;
    this.contents.keep(entry, message);
    this.#die(entry, "maxlen");
  }

  /** Adds a message that was found in storage at the start. Its content is loaded when needed. */
  restore(entry: QueueEntry): void {
    if (entry.redelivered) this.#noteDelivery(entry);
    entry.restored = true;
    entry.state = "ready";
    this.#ready.push(entry);
    this.#expiry.watch(entry);
  }

  /** Applies TTLs and length limits, after all queues are restored or a policy has changed. */
  start(): void {
    this.#expiry.run(Infinity);
    this.#trim();
    this.used();
  }

  stop(): void {
    this.#expiry.clear();
    this.#unusedTimer?.cancel();
  }

  // ------------------------------------------------------------------------------------- delivery

  join(consumer: QueueConsumer): void {
    this.#ring.add(consumer);
    this.used();
    this.wake();
  }

  leave(consumer: QueueConsumer): void {
    if (!this.#ring.remove(consumer)) return;
    if (this.#ring.size === 0 && this.autoDelete && !this.deleted) return this.host.unused(this);
    this.used();
    this.wake();
  }

  wake(): void {
    if (this.#ring.size > 0 && this.#ready.count > 0) this.host.schedule(this);
  }

  /** Delivers ready messages while consumers have capacity, without yielding to the event loop. */
  pump(): void {
    while (this.deliverOne());
  }

  deliverOne(): boolean {
    const entry = this.#ring.size > 0 ? this.#head() : undefined;
    const consumer = entry && this.#ring.next();
    if (entry === undefined || consumer === undefined) return false;
    if (entry.message === undefined) {
      void this.#load();
      return false;
    }
    consumer.deliver(this.#goOut());
    if (this.contents.isSpare(entry)) this.contents.release(entry);
    return true;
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

  /**
   * Takes a ready message from any position, so that an operator can move or delete it. The caller
   * must use the returned entry from now on, instead of `entry`.
   */
  takeOut(entry: QueueEntry): QueueEntry {
    const out = new QueueEntry(this, entry.seq, entry.bytes, entry.durable, entry.priority);
    out.state = "out";
    out.expiresAt = entry.expiresAt;
    out.bodyId = entry.bodyId;
    out.diedIn = entry.diedIn;
    out.restored = entry.restored;
    // A requeue will add one to the count, but this is not a real delivery.
    if (entry.deliveryCount !== undefined) out.deliveryCount = entry.deliveryCount - 1;
    if (entry.message !== undefined) this.contents.keep(out, entry.message);
    this.#expiry.forget(entry);
    this.#forget(entry);
    this.#ready.strike(entry);
    this.unackedCount++;
    return out;
  }

  /** Does not change the queue. Throws a StorageFailure if the messages cannot be read. */
  async *peek(count: number): AsyncIterable<QueueItem> {
    const first = Iterator.from(this.#ready).take(count).toArray();
    for (const entry of first) {
      const message = entry.message ?? (await this.host.store.read(this.id, [entry.seq]))[0];
      if (message !== undefined) yield { ...entry, message };
    }
  }

  /** Expires the messages at the front first, because the expiry timer may run late. */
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
    if (entry.durable) this.#noteDelivery(entry);
    return entry;
  }

  #noteDelivery({ priority, seq }: QueueEntry): void {
    this.#undeliveredFrom[priority] = Math.max(this.#undeliveredFrom[priority] ?? 0, seq + 1);
  }

  /** Has an entry for each priority at which stored messages wait for their first delivery. */
  undeliveredFrom(): Map<number, number> {
    const found = new Map<number, number>();
    for (const { durable, priority, seq } of this.#ready) {
      const from = this.#undeliveredFrom[priority] ?? 0;
      if (durable && seq >= from) found.set(priority, from);
    }
    return found;
  }

  #load(): Promise<void> {
    return this.#loading ??= this.#read().finally(() => {
      this.#loading = undefined;
      this.wake();
    });
  }

  async #read(): Promise<void> {
    const batch = this.contents.nextBatch(this.#ready);
    try {
      for (const entry of await this.contents.load(batch)) {
        if (entry.state !== "ready") continue;
        this.reportMissing(entry);
        this.#expiry.forget(entry);
        this.#forget(entry);
        this.#ready.strike(entry);
      }
    } catch (error) {
      if (error instanceof StorageClosed) return await retryDelay(this.host.timers);
      await logAndWait("cannot read messages of an AMQP queue; it is tried again", {
        queue: this.name,
        error: errorText(error),
      }, this.host);
    }
  }

  /** A missing message means that another program deleted it from the database. */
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

  /** Returns false if `item` was not awaiting acknowledgement, or if the queue is deleted. */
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

  /**
   * Returns the id of a shared body, so that a move need not store the body again. It is undefined
   * if this queue was deleted, because the body may be gone too.
   */
  storedBodyOf(entry: QueueEntry): number | undefined {
    return this.deleted ? undefined : entry.bodyId;
  }

  /** Forgets a dead-lettered message, which the caller has already deleted from storage. */
  buried(entry: QueueEntry): void {
    tally(this.dying, entry, -1);
    this.#forget(entry);
  }

  purge(): number {
    const entries = this.#ready.clear();
    this.#expiry.clear();
    for (const entry of entries) this.#remove(entry, REMOVED);
    return entries.length;
  }

  /** Returns the number of ready messages. The caller must delete the queue from storage. */
  delete(): number {
    this.deleted = true;
    this.stop();
    for (const consumer of this.#ring.clear()) consumer.sourceGone();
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
