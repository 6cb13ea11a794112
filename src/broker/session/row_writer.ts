import { retryDelay } from "../../platform/async/retry.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import { type InFlight, isUnwritable, type Priority } from "../../storage/contract.ts";
import { allFlushed } from "../../storage/contract/flushes.ts";
import type { Offset } from "../../storage/record.ts";
import type { AckDrain, Flushable } from "../drain.ts";
import { Reason } from "../refusals/reason.ts";
import { ChannelRows, type RowOrigin } from "./channel_rows.ts";
import { LogRows, type StoredQueue } from "./log_rows.ts";
import { type PositionWrite, type Receipt, RowChanges } from "./row_changes.ts";
import type { Session } from "./session.ts";
import type { WindowEntry } from "./window.ts";

/**
 * Stores what has changed in these writers, and waits for its flush. A failed write is logged and tried
 * again later. Returns undefined if all is on the disk already.
 * @throws StorageFailure if the flush fails
 */
export function storeRows(
  writers: readonly RowWriter[],
  drain: AckDrain,
): Promise<unknown> | undefined {
  const flushed = () => allFlushed(writers.map((rows) => rows.flushed()));
  const behind = writers.filter(({ isWritten }) => !isWritten);
  if (behind.length === 0) return flushed();
  return Promise.all(behind.map((rows) => drain.write(rows, "answering"))).then(flushed);
}

/**
 * Stores the in-flight deliveries of one persistent session, a row for each, in batches. A session
 * has one writer, because all its deliveries share one range of packet identifiers. `log` and
 * `channels` decide which rows there are.
 */
export class RowWriter implements Flushable {
  readonly log: LogRows;
  changes = new RowChanges();
  /** The packet identifiers that may have a row in storage, from the start of the row's write. */
  readonly written = new Set<number>();
  #channels: ChannelRows | undefined;
  readonly #writes = new Serial();
  #flushScheduled = false;
  /** The deliveries that will be sent, in this order, once their packet identifiers are stored. */
  #storing: WindowEntry[] = [];
  #storingUnderWay = false;
  #closed = false;

  constructor(private readonly session: Session, private readonly queue: StoredQueue) {
    this.log = new LogRows(session, queue, this);
  }

  get label(): string {
    return `${this.session.clientId} on the broadcast log`;
  }

  get channels(): ChannelRows {
    return this.#channels ??= new ChannelRows(this.session.outbox, this);
  }

  get channelRowCount(): number {
    return this.#channels?.size ?? 0;
  }

  /** True while deliveries wait for their rows to be stored. No other delivery may overtake them. */
  get storing(): boolean {
    return this.#storing.length > 0 || this.#storingUnderWay;
  }

  get dirty(): boolean {
    return this.changes.any && this.session.keepsRows;
  }

  /** True if storage has all that has changed. */
  get isWritten(): boolean {
    return !this.dirty && this.#writes.idle;
  }

  /** Waits until what was written is on the disk. The outbox stands for it, since it outlives a writer. */
  flushed(): Promise<void> | undefined {
    return this.queue.store.flushes?.of(this.session.outbox);
  }

  /** True if nothing is in flight or waits to be stored, so that a new writer could take over. */
  get idle(): boolean {
    return this.log.size === 0 && this.written.size === 0 && !this.changes.any && !this.storing &&
      !this.#flushScheduled && this.#writes.idle && this.#channels === undefined && !this.#closed;
  }

  put(row: InFlight): void {
    if (!this.session.keepsRows) return;
    this.changes.put.set(row.packetId, row);
    this.touch();
  }

  /** Call it when a session that lived in memory has been stored, after its readers have added their rows. */
  sessionStored(): void {
    for (const row of this.log.image()) this.put(row);
    for (const entry of this.session.outbox.window.entries()) {
      const hasRow = this.log.has(entry.packetId) || this.#channels?.has(entry.packetId);
      if (entry.qos === 2 && !hasRow) this.channels.addIdentifier(entry);
    }
    this.touch();
  }

  drop(packetId: number, offset: Offset, origin?: RowOrigin): void {
    if (!this.session.keepsRows) return;
    this.changes.put.delete(packetId);
    this.written.delete(packetId);
    this.changes.drop.push({ packetId, offset });
    if (origin !== undefined) this.storeFirst(origin);
    this.touch();
  }

  /** Makes the next write wait until the position of this reader is stored. */
  storeFirst(origin: PositionWrite): void {
    (this.changes.origins ??= new Set()).add(origin);
  }

  /** Stores a PUBREC at once, and then calls `proceed`. A failure closes the connection. */
  putReceipt(row: InFlight, entry: WindowEntry, proceed: () => void): void {
    if (!this.session.keepsRows) return proceed();
    this.put(row);
    this.changes.receipts.push({ entry, proceed });
    // The write that contains this receipt handles a failure, in `#notReceived`.
    this.flush().catch(() => {});
  }

  /** Schedules a write, which also stores the session's position in the broadcast log. */
  touch(): void {
    if (this.#closed || !this.session.keepsRows) return;
    this.changes.any = true;
    this.queue.context.drain.add(this);
  }

  /** Starts a write in a microtask, so that several changes in a row share it. */
  flushSoon(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    queueMicrotask(() => {
      this.#flushScheduled = false;
      this.flush().catch((error) => this.#refused(error));
    });
  }

  /** Sends the PUBLISH of `entry` once all earlier changes are stored. */
  sendWhenStored(entry: WindowEntry): void {
    this.#storing.push(entry);
    void this.#storeThenSend();
  }

  async #storeThenSend(): Promise<void> {
    if (this.#storingUnderWay) return;
    this.#storingUnderWay = true;
    // Yield once, so that entries added by the currently running code join this batch.
    await Promise.resolve();
    while (this.#storing.length > 0 && !this.#closed) {
      const batch = this.#storing;
      this.#storing = [];
      if (!await this.#stored()) {
        this.#storing.unshift(...batch);
        await retryDelay(this.queue.context.timers);
        continue;
      }
      for (const entry of batch) this.#send(entry);
    }
    this.#storingUnderWay = false;
    if (!this.#closed) this.queue.roomMade();
  }

  async #stored(): Promise<boolean> {
    if (!this.session.keepsRows) return true;
    try {
      await this.flush();
      return !this.session.lifetime.frozen;
    } catch (error) {
      this.#refused(error);
      return false;
    }
  }

  #send(entry: WindowEntry): void {
    if (this.#closed || this.session.outbox.window.get(entry.packetId) !== entry) return;
    this.#channels?.stored(entry);
    if (this.session.outbox.sendStored(entry)) return;
    // The entry was prepared for an earlier connection that had a larger Maximum Packet Size.
    this.session.outbox.window.remove(entry);
    this.log.tooLarge(entry);
    this.log.acknowledged(entry);
    this.queue.context.counters.sessionDeliveriesDropped.add("too_large");
  }

  #refused(error: unknown): void {
    this.queue.context.log.error(
      "cannot store a session's in-flight messages, so its deliveries wait; check the disk",
      {
        client: this.session.clientId,
        error: errorText(error),
      },
    );
  }

  /** Writes the changes in one transaction. Concurrent calls run one after another. */
  flush(priority: Priority = "connected"): Promise<void> {
    return this.#writes.run(() => this.#write(priority));
  }

  async #write(priority: Priority): Promise<void> {
    const { changes, log } = this;
    if (this.#closed || this.session.lifetime.frozen) return;
    if (!this.dirty) {
      log.forgetAcknowledgements();
      for (const { proceed } of changes.receipts.splice(0)) proceed();
      return log.wakeIfRoom();
    }
    const groupCursors = log.groupCursors();
    const change = log.change(groupCursors);
    for (const packetId of changes.put.keys()) this.written.add(packetId);
    this.changes = new RowChanges();
    try {
      if (changes.origins !== undefined && !await this.#storePositions(changes.origins, priority)) {
        this.#putBack(changes);
        // The session's replacement may have been undone by now, so try again. The call is not
        // awaited, so that it handles its own failure.
        return this.#write(priority);
      }
      const { store, store: { flushes } } = this.queue;
      await store.change(change, priority);
      flushes?.wrote(this.session.outbox);
      // The PUBLISH and the PUBREL of a QoS 2 delivery each promise its row.
      if (flushes !== undefined && change.put.some(({ qos }) => qos === 2)) await this.flushed();
      log.stored(changes, change.cursor!, groupCursors);
      for (const { proceed } of changes.receipts) proceed();
    } catch (error) {
      // The session has ended meanwhile, and its deletion may have overtaken this write.
      if (this.#closed) return;
      const notReceived = changes.receipts.splice(0);
      // QoS 1 delivery continues while storage takes no write. A crash then repeats more than one
      // window of messages, but loses none.
      if (isUnwritable(error)) log.freeRoomOf(changes);
      this.#putBack(changes);
      this.#notReceived(notReceived);
      log.wakeIfRoom();
      throw error;
    }
    log.wakeIfRoom();
  }

  /**
   * Resolves to false if the session has ended or is being replaced. In that case, the caller must
   * write nothing more for the session.
   */
  async #storePositions(
    origins: ReadonlySet<PositionWrite>,
    priority: Priority,
  ): Promise<boolean> {
    const { lifetime } = this.session;
    const stored = await Promise.all([...origins].map(async (origin) => {
      await origin.flush?.(priority);
      // A power cut keeps the order of commits only within one provider.
      const { flushes } = origin;
      if (flushes !== undefined && flushes !== this.queue.store.flushes) await flushes.all();
      return !lifetime.frozen;
    }));
    return !stored.includes(false) && !lifetime.frozen && !this.#closed;
  }

  #putBack(changes: RowChanges): void {
    if (this.#closed) return;
    this.changes = changes.followedBy(
      this.changes,
      (packetId) => this.log.has(packetId) || this.#channels?.has(packetId) === true,
    );
    this.touch();
  }

  #notReceived(receipts: readonly Receipt[]): void {
    if (receipts.length === 0) return;
    for (const { entry } of receipts) entry.state = "sent";
    this.session.outbox.hangUp({
      code: Reason.UnspecifiedError,
      reason: "the PUBREC could not be recorded; the exchange goes on with the session",
    });
  }

  /** Returns what must be written back if an attempt to replace the session fails. */
  image(): { readonly cursor: Offset; readonly inFlight: readonly InFlight[] } {
    const logged = this.log.image();
    for (const { packetId } of logged) this.written.add(packetId);
    return { cursor: this.log.cursor, inFlight: [...this.#channels?.image() ?? [], ...logged] };
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.queue.context.drain.remove(this);
    this.log.close();
    this.#storing = [];
  }
}
