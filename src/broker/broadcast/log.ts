import { errorText } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import type { AppendStore, Priority, SessionStore } from "../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../storage/record.ts";
import { isSharedPayload } from "../../storage/logs/shared_payload.ts";
import { Tail } from "../tail.ts";
import type { Context } from "../context.ts";
import { isOnlyForNow } from "../session/delivery.ts";
import { LogExpiries } from "./expiries.ts";
import { type Owed, OWED_PLACE_BYTES } from "./owed.ts";
import { SharedPayloads } from "./shared_payloads.ts";
import { Watermark } from "./watermark.ts";
import type { Flushable } from "../drain.ts";
import { type LogQueue, PAUSE_MS } from "../room/absent_queues.ts";

const FULL_WARNING_MS = 10_000;

const RELEASE_BATCH = 500;

/**
 * The minimum time in ms between two deletions of delivered messages while new messages keep
 * arriving. Deletions are batched because each one needs its own commit, which writes several disk
 * pages.
 */
const BUSY_RELEASE_MS = 3_000;

/**
 * Once the log has grown by this many bytes since the last deletion, the next flush deletes the
 * delivered messages. Otherwise they could fill storage.
 */
const BUSY_RELEASE_BYTES = 64 * 1024;

/** A persistent session or a shared subscription, for which messages are stored. */
export interface Recipient {
  /**
   * To save memory, all recipients of a message share one `owed` object.
   * @param onlyForNow the message, if its Message Expiry Interval is 0
   */
  owe(owed: Owed, onlyForNow?: Message): void;
  /** Called when a message for the recipient is lost because storage is full. */
  lost?(): void;
  /** Raises the alert for such a message, once its publish is accepted. */
  reportLoss?(): void;
  /** Set while the recipient gets a message from memory if the log has no room for it. */
  readonly fromMemory?: MemoryRecipient | undefined;
}

/** The read position of a session or a shared subscription. */
interface LogPosition {
  /** Schedules its write. */
  touch(): void;
}

export interface MemoryRecipient {
  offer(message: Message, ofChannel: boolean): void;
}

/**
 * Counts the remaining recipients of each message in the broadcast log, and deletes the message
 * when none is left.
 */
export class BroadcastLog implements Flushable {
  readonly label = "removals from the broadcast log";
  readonly tail = new Tail();
  readonly payloads: SharedPayloads;
  readonly expiries: LogExpiries;
  /** Stores the messages that were sent without a write, so that no newer one gets ahead of them. */
  beforeWrite: (() => void) | undefined;
  readonly #reported: Watermark;
  readonly #owers = new Map<Offset, number>();
  /** The positions that `end` holds back, each with the last offset that it should pass. */
  readonly #heldBack = new Map<LogPosition, Offset>();
  #released: Offset[] = [];
  /** The bytes of all dropped messages so far, and of those that are deleted. */
  readonly #dropped = { bytes: 0, deleted: 0 };
  #endAtFlush = 0;
  #deletedAt = -Infinity;
  #bytesSinceDeletion = 0;
  #writes = 0;
  #written: PromiseWithResolvers<void> | undefined;
  /** The monotonic time before which the queues are not searched for expired messages again. */
  #sweepFrom = -Infinity;
  #yieldWarnedAt = -Infinity;
  #noRoom = { messages: 0, deliveries: 0, warnedAt: -Infinity };

  constructor(
    readonly store: AppendStore,
    readonly sessions: SessionStore,
    readonly context: Context,
    private readonly queues: () => Iterable<LogQueue> = () => [],
  ) {
    this.expiries = new LogExpiries(context.clock);
    this.#reported = new Watermark(store.next());
    this.payloads = new SharedPayloads({
      store,
      committed: (offset, message) => this.#committed(offset, message),
      release: (offset) => this.#release(offset),
    });
  }

  /**
   * The end of the log, as its recipients see it. Every message below this offset has been added to
   * its recipients' queues. Later messages may be stored already, but not queued yet. A recipient
   * could miss them if its read position moved past this offset, so that must never happen.
   */
  get end(): Offset {
    return this.#reported.next;
  }

  get owed(): number {
    return this.#owers.size;
  }

  /** True if no message is on its way into the log, or from there to its recipients' queues. */
  get isSettled(): boolean {
    return this.#writes === 0 && this.end === this.store.next();
  }

  /**
   * Call it before rows of the log are submitted, and `endWrite` when they are committed or refused.
   * Returns the offset that the first gets, if each earlier write adds one row.
   */
  beginWrite(): Offset {
    this.beforeWrite?.();
    return this.store.next() + this.#writes++;
  }

  endWrite(): void {
    if (--this.#writes > 0) return;
    this.#written?.resolve();
    this.#written = undefined;
  }

  /** Resolves when no message is on its way into the log. Returns undefined if none is now. */
  written(): Promise<void> | undefined {
    return this.#writes === 0 ? undefined : (this.#written ??= Promise.withResolvers()).promise;
  }

  /**
   * Called when a message has been committed to the log.
   * @param bytes the size of the message that the recipients get
   */
  recorded(
    offset: Offset,
    message: BorrowedMessage,
    recipients: readonly Recipient[],
    bytes = recordSize(message),
  ): void {
    this.#committed(offset, message, bytes);
    if (recipients.length === 0) return this.#release(offset);
    const owed = { offset, bytes };
    const onlyForNow = isOnlyForNow(message) ? ownedMessage(message) : undefined;
    this.#owers.set(offset, recipients.length);
    this.expiries.add(offset, message);
    for (const recipient of recipients) recipient.owe(owed, onlyForNow);
    memory.grew(recipients.length * OWED_PLACE_BYTES);
  }

  /** Deletes the queued messages that have expired. Returns undefined if it has found none. */
  dropExpired(): Promise<void> | undefined {
    const now = this.context.clock.monotonic();
    if (this.expiries.isEmpty || now < this.#sweepFrom) return undefined;
    this.#sweepFrom = now + PAUSE_MS.least;
    let hasDropped = false;
    for (const queue of this.queues()) {
      if (queue.dropExpired()) hasDropped = true;
      this.#sweepFrom += PAUSE_MS.forEachQueue;
    }
    return hasDropped ? this.#delete() : undefined;
  }

  #committed(offset: Offset, message: BorrowedMessage, bytes = recordSize(message)): void {
    const isShared = isSharedPayload(message);
    this.#bytesSinceDeletion += isShared ? recordSize(message) : bytes;
    // No recipient looks for a shared payload in the cache.
    if (isShared) this.tail.push(offset, { ...message, payload: new Uint8Array() });
    else this.tail.push(offset, message, bytes);
    const { end } = this;
    this.#reported.report(offset, this.store.flushed?.end);
    if (this.#heldBack.size > 0 && this.end > end) this.#touchHeldBack();
  }

  /**
   * Call it for a finished message. While an older one waits for its flush, no position can pass it. So
   * this one is written again afterwards, or a restart would repeat the message.
   */
  touchOncePast(offset: Offset, position: LogPosition): void {
    if (offset < this.end) return;
    this.#heldBack.set(position, Math.max(offset, this.#heldBack.get(position) ?? 0));
  }

  #touchHeldBack(): void {
    for (const [position, offset] of this.#heldBack) {
      if (offset >= this.end) continue;
      this.#heldBack.delete(position);
      position.touch();
    }
  }

  /**
   * Called when `max_bytes` leaves no room for a message that cannot be refused. Returns those to whom
   * the caller must offer it from memory. The others lose it.
   * @param losers collects the others, whom the caller reports unless the publish fails as a whole
   */
  noRoom(recipients: readonly Recipient[], losers: Recipient[]): readonly MemoryRecipient[] {
    const served: MemoryRecipient[] = [];
    for (const recipient of recipients) {
      const { fromMemory } = recipient;
      if (fromMemory !== undefined) {
        served.push(fromMemory);
        continue;
      }
      recipient.lost?.();
      losers.push(recipient);
    }
    const losses = recipients.length - served.length;
    if (losses > 0) this.#warnOfNoRoom(losses);
    return served;
  }

  /** Counts a message that the queue of `subscriber` has given up for full storage. */
  yielded(subscriber: string): void {
    const { counters, clock, log } = this.context;
    counters.deliveriesEvicted++;
    if (clock.monotonic() - this.#yieldWarnedAt < FULL_WARNING_MS) return;
    this.#yieldWarnedAt = clock.monotonic();
    log.warn(
      "queues fill the storage; the longest of an absent subscriber loses its oldest messages",
      {
        client: subscriber,
        remedy: "forget the session if it is abandoned, or raise the provider's max_bytes",
      },
    );
  }

  #warnOfNoRoom(deliveries: number): void {
    const totals = this.#noRoom;
    totals.messages++;
    totals.deliveries += deliveries;
    const now = this.context.clock.monotonic();
    if (now - totals.warnedAt < FULL_WARNING_MS) return;
    totals.warnedAt = now;
    this.context.log.warn(
      "the session store is full; messages on ordinary topics are not queued for durable sessions and shared subscriptions",
      {
        messages: totals.messages,
        deliveries: totals.deliveries,
        remedy: "a larger max_bytes of its provider, or a shorter limits.max_session_expiry",
      },
    );
  }

  /**
   * Called at startup. A message without recipients is deleted.
   * @param queue gives the message to its recipients, and returns their number
   */
  restore({ offset, message }: StoredRecord, queue: () => number): void {
    this.expiries.add(offset, message);
    const owers = queue();
    if (owers === 0) this.#release(offset);
    else this.#owers.set(offset, owers);
  }

  get undeletedBytes(): number {
    return this.#dropped.bytes - this.#dropped.deleted;
  }

  /** @param droppedBytes the size of the message, if the recipient has dropped it */
  settle(offset: Offset, droppedBytes = 0): void {
    const owers = this.#owers.get(offset);
    if (owers === undefined) return;
    if (owers > 1) this.#owers.set(offset, owers - 1);
    else {
      this.#owers.delete(offset);
      this.#dropped.bytes += droppedBytes;
      this.#release(offset);
    }
  }

  #release(offset: Offset): void {
    this.expiries.forget(offset);
    this.#released.push(offset);
    if (this.#released.length % RELEASE_BATCH === 0) void this.#delete();
    else this.context.drain.add(this);
  }

  get dirty(): boolean {
    return this.#released.length > 0;
  }

  /**
   * The periodic background flush (priority "connected") waits for a larger batch while messages
   * keep arriving.
   */
  async flush(priority?: Priority): Promise<void> {
    const growing = this.#endAtFlush !== this.end;
    this.#endAtFlush = this.end;
    const recently = this.context.clock.monotonic() - this.#deletedAt < BUSY_RELEASE_MS &&
      this.#bytesSinceDeletion < BUSY_RELEASE_BYTES;
    if (!(priority === "connected" && growing && recently)) await this.#delete();
  }

  async #delete(): Promise<void> {
    if (this.#released.length === 0) return;
    this.#deletedAt = this.context.clock.monotonic();
    this.#bytesSinceDeletion = 0;
    const offsets = this.#released.sort((a, b) => a - b);
    this.#released = [];
    const { bytes } = this.#dropped;
    try {
      await this.store.removeMany(offsets);
      this.#dropped.deleted = Math.max(this.#dropped.deleted, bytes);
      this.payloads.removed(offsets);
    } catch (error) {
      this.context.log.error("cannot remove delivered messages from the broadcast log", {
        messages: offsets.length,
        error: errorText(error),
      });
      this.#released = offsets.concat(this.#released);
      this.context.drain.add(this);
    }
  }
}
