import { errorText } from "../../platform/log.ts";
import {
  DiskFull,
  type InFlight,
  type Priority,
  type WindowChange,
} from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Flushable } from "../drain.ts";
import type { Handing, HandingGroup } from "./handing.ts";
import type { BroadcastLog } from "./log.ts";
import { OWED_BYTES } from "./owed.ts";
import { Reason } from "../refusals/reason.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";
import { Serial } from "../../platform/serial.ts";
import type { AcknowledgedRanges } from "../../storage/acknowledged_ranges.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";
import { ChannelRows, type RowOrigin, type RowWriter } from "../session/channel_rows.ts";
import { Changes, type Receipt } from "./window_changes.ts";
import { retryDelay } from "../../platform/retry.ts";

/** Charged for a log message on the wire beside `ENTRY_BYTES` and its size. */
export const LOG_ENTRY_BYTES = OWED_BYTES + 192;

interface SentEntry {
  readonly entry: WindowEntry;
  readonly group: HandingGroup | undefined;
}

/**
 * What of the log is on one durable session's wire, and the changes of it that wait to be stored.
 * Lives with the session, connected or away. It also writes the rows of `channelRows`.
 *
 * A QoS 1 message leaves at once under the identifier its offset gives: a broker that was killed before
 * the identifier was stored uses it again. A QoS 2 message, and one whose identifier is taken, is stored
 * first; what follows it then waits too, so that the order stays.
 */
export class LogWindow implements WindowSource, Flushable, RowWriter {
  readonly #out = new TurnoverMap<number, SentEntry>();
  /** On the wire, or acknowledged and not yet written: what a crash would send again. */
  #unwritten = 0;
  /** Somebody waits for the window not to be full. */
  #wanted = false;
  #flushScheduled = false;
  #changes = new Changes();
  /** Identifiers whose rows the store has, or may have. */
  readonly #rows = new Set<number>();
  readonly #writes = new Serial();
  /** Sent once their identifiers are stored, in this order. */
  #storing: WindowEntry[] = [];
  #storingUnderWay = false;
  #channelRows: ChannelRows | undefined;
  #closed = false;

  constructor(
    readonly session: Session,
    private readonly broadcastLog: BroadcastLog,
    /** Lowest offset not acknowledged, as stored. */
    private cursor: Offset,
    /** The lowest offset owed beyond the window; Infinity for none. */
    private readonly firstOwed: () => Offset,
    /** What waited for room or for the order of sending may go on. */
    private readonly roomMade: () => void,
  ) {}

  get label(): string {
    return `${this.session.clientId} on the broadcast log`;
  }

  /** What is on the wire outlives the broker. */
  get kept(): boolean {
    return this.session.durable && this.session.lifetime.stored;
  }

  /** The rows of deliveries from channels. Most sessions never have any. */
  get channelRows(): ChannelRows {
    return this.#channelRows ??= new ChannelRows(this.session.outbox, this);
  }

  get channelRowCount(): number {
    return this.#channelRows?.size ?? 0;
  }

  /** No more is sent before acknowledgements are written, so that a crash re-sends no more. */
  get full(): boolean {
    return this.#unwritten >= this.session.outbox.window.receiveMaximum;
  }

  /** Deliveries wait for their identifiers to be stored: nothing may overtake them. */
  get storing(): boolean {
    return this.#storing.length > 0 || this.#storingUnderWay;
  }

  /** What keeps the window full is written as soon as there is something; `roomMade` follows. */
  makeRoom(): void {
    this.#wanted = true;
    if (this.#changes.acknowledged > 0) this.#flushSoon();
  }

  /** In a turn of its own, with all that the present one brings. */
  #flushSoon(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    queueMicrotask(() => {
      this.#flushScheduled = false;
      this.flush().catch((error) => this.#refused(error));
    });
  }

  // ------------------------------------------------------------------------------------- sending

  /** Sends, or stores first. False: larger than the client takes; nothing happened. */
  hand(handing: Handing): boolean {
    const { session } = this;
    const { offset, delivery, group, returned } = handing;
    const bytes = handing.bytes + LOG_ENTRY_BYTES;
    const known = session.outbox.window.idOf(offset);
    const packetId = known ?? session.outbox.window.nextId();
    const first = this.kept && (delivery.qos === 2 || known === undefined || this.storing);
    let entry: WindowEntry | undefined;
    if (first) {
      const { link } = session;
      if (link !== undefined && !link.takes(delivery)) return false;
      entry = session.outbox.prepare(this, offset, delivery, bytes, packetId);
    } else {
      entry = session.outbox.send(this, offset, 0, delivery, bytes, packetId, handing.dup);
      if (entry === undefined) return false;
    }
    this.#unwritten++;
    this.#out.set(packetId, { entry, group });
    if (this.kept) {
      this.#changes.put.set(packetId, row(entry, group, "sent"));
      if (group !== undefined) this.#changes.handOvers.push({ group, offset, returned });
      this.#touch();
    }
    if (first) this.sendWhenStored(entry);
    return true;
  }

  sendWhenStored(entry: WindowEntry): void {
    this.#storing.push(entry);
    void this.#storeThenSend();
  }

  async #storeThenSend(): Promise<void> {
    if (this.#storingUnderWay) return;
    this.#storingUnderWay = true;
    // What the same turn adds goes with it.
    await Promise.resolve();
    while (this.#storing.length > 0 && !this.#closed) {
      const batch = this.#storing;
      this.#storing = [];
      if (!await this.#stored()) {
        this.#storing.unshift(...batch);
        await retryDelay(this.broadcastLog.context.timers);
        continue;
      }
      for (const entry of batch) this.#send(entry);
    }
    this.#storingUnderWay = false;
    if (!this.#closed) this.roomMade();
  }

  async #stored(): Promise<boolean> {
    if (!this.kept) return true;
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
    this.#channelRows?.stored(entry);
    if (this.session.outbox.sendStored(entry)) return;
    // A connection that takes less than the one it was prepared for.
    this.session.outbox.window.remove(entry);
    this.acknowledged(entry);
    this.broadcastLog.context.counters.sessionDeliveriesDropped.add("too_large");
  }

  #refused(error: unknown): void {
    this.broadcastLog.context.log.error(
      "cannot store what is on a session's wire; it is tried again",
      {
        client: this.session.clientId,
        error: errorText(error),
      },
    );
  }

  // ------------------------------------------------------------------------------ acknowledgements

  acknowledged(entry: WindowEntry): void {
    const { packetId, offset } = entry;
    const out = this.#out.get(packetId);
    if (out === undefined) return;
    this.#out.delete(packetId);
    this.#changes.acknowledged++;
    if (this.kept) {
      this.#changes.put.delete(packetId);
      if (this.#rows.delete(packetId)) this.#changes.drop.push({ packetId, offset });
      this.#touch();
    }
    if (this.#wanted) this.#flushSoon();
    if (out.group === undefined) this.broadcastLog.settle(offset);
    else out.group.finished(offset);
  }

  /** PUBREL leaves once the PUBREC is stored; a refusal ends the connection. */
  received(entry: WindowEntry, proceed: () => void): void {
    const group = this.#out.get(entry.packetId)?.group;
    this.putReceipt(row(entry, group, "received"), entry, proceed);
  }

  putReceipt(row: InFlight, entry: WindowEntry, proceed: () => void): void {
    if (!this.kept) return proceed();
    this.put(row);
    this.#changes.receipts.push({ entry, proceed });
    // What becomes of it is told to `#receipts`, in whose write it is.
    this.flush().catch(() => {});
  }

  #notReceived(receipts: readonly Receipt[]): void {
    if (receipts.length === 0) return;
    for (const { entry } of receipts) entry.state = "sent";
    this.session.outbox.hangUp({
      code: Reason.UnspecifiedError,
      reason: "the PUBREC could not be recorded; the exchange goes on with the session",
    });
  }

  /** Options are those of the moment of sending; what may not be read any more is let go. */
  resend(entry: WindowEntry): boolean {
    const { message } = entry.delivery;
    if (entry.state === "sent" && this.session.access?.mayReceive(message.topic) === false) {
      return this.#withdraw(entry);
    }
    const group = this.#out.get(entry.packetId)?.group;
    const grant = group === undefined ? this.session.grant(message) : group.options(this.session);
    const asked = grant !== undefined && grant.retainAsPublished && message.retain;
    entry.delivery = {
      ...entry.delivery,
      retain: (message.onlyFor !== "" && message.retain) || asked,
      identifiers: grant?.identifiers ?? [],
    };
    return true;
  }

  /** Of a QoS 2 exchange that began, the identifier is the client's until PUBCOMP. */
  #withdraw(entry: WindowEntry): boolean {
    if (entry.qos === 2) {
      entry.state = "released";
      return true;
    }
    this.acknowledged(entry);
    return false;
  }

  // -------------------------------------------------------------------------------------- storing

  put(row: InFlight): void {
    if (!this.kept) return;
    this.#changes.put.set(row.packetId, row);
    this.#touch();
  }

  drop(packetId: number, offset: Offset, origin: RowOrigin): void {
    if (!this.kept) return;
    this.#changes.put.delete(packetId);
    this.#rows.delete(packetId);
    this.#changes.drop.push({ packetId, offset });
    (this.#changes.origins ??= new Set()).add(origin);
    this.#touch();
  }

  #touch(): void {
    if (!this.kept) return;
    this.#changes.any = true;
    this.broadcastLog.context.drain.add(this);
  }

  /** The cursor is to be written: what it stood at is owed no more. */
  moved(): void {
    this.#touch();
  }

  /** True when changes of the window wait to be written. */
  get dirty(): boolean {
    return this.#changes.any && this.kept;
  }

  /** The lowest offset that has not left. */
  get #unsent(): Offset {
    return Math.min(this.firstOwed(), this.broadcastLog.end);
  }

  /** What has left above `cursor` is acknowledged unless it has a row, so a start does not send it again. */
  #acknowledgedRanges(cursor: Offset): AcknowledgedRanges | undefined {
    let end = this.#unsent;
    for (const [packetId, { entry, group }] of this.#out) {
      const hasRow = this.#rows.has(packetId) || this.#changes.put.has(packetId);
      if (group === undefined && !hasRow) end = Math.min(end, entry.offset);
    }
    return end > cursor + 1 ? [1, end - cursor - 1] : undefined;
  }

  #cursorNow(): Offset {
    let cursor = this.#unsent;
    for (const { entry, group } of this.#out.values()) {
      if (group === undefined && entry.offset < cursor) cursor = entry.offset;
    }
    return Math.max(cursor, this.cursor);
  }

  /** Writes what changed, in one transaction. Concurrent calls follow one another. */
  flush(priority: Priority = "connected"): Promise<void> {
    return this.#writes.run(() => this.#write(priority));
  }

  async #write(priority: Priority): Promise<void> {
    if (this.#closed || this.session.lifetime.frozen) return;
    if (!this.#changes.any || !this.kept) {
      this.#unwritten = this.#out.size;
      this.#changes.acknowledged = 0;
      for (const { proceed } of this.#changes.receipts.splice(0)) proceed();
      return this.#written();
    }
    const changes = this.#changes;
    const cursors = this.#groupCursors();
    const change = this.#change(cursors);
    for (const packetId of changes.put.keys()) this.#rows.add(packetId);
    this.#changes = new Changes();
    try {
      if (changes.origins !== undefined && !await this.#storePositions(changes.origins, priority)) {
        this.#putBack(changes);
        // The replacement may have been undone by now. This is not awaited, so that it handles its own failure.
        return this.#write(priority);
      }
      await this.broadcastLog.sessions.change(change, priority);
      this.cursor = change.cursor!;
      this.#unwritten -= changes.acknowledged;
      for (const { group, offset } of changes.handOvers) group.handOverStored(offset);
      for (const [group, cursor] of cursors) group.cursorStored(cursor);
      for (const { proceed } of changes.receipts) proceed();
    } catch (error) {
      const notReceived = changes.receipts.splice(0);
      // QoS 1 goes on while the disk is full. A crash then repeats more than one window, and loses nothing.
      if (error instanceof DiskFull) {
        this.#unwritten -= changes.acknowledged;
        changes.acknowledged = 0;
      }
      this.#putBack(changes);
      this.#notReceived(notReceived);
      this.#written();
      throw error;
    }
    this.#written();
  }

  /** False if the session ended or began to be replaced meanwhile: nothing of it may be written then. */
  async #storePositions(origins: ReadonlySet<RowOrigin>, priority: Priority): Promise<boolean> {
    const { lifetime } = this.session;
    const stored = await Promise.all([...origins].map(async (origin) => {
      await origin.flush?.(priority);
      return !lifetime.frozen;
    }));
    return !stored.includes(false) && !lifetime.frozen && !this.#closed;
  }

  /** Changes that were not written go with the next ones. */
  #putBack(changes: Changes): void {
    if (this.#closed) return;
    this.#changes = changes.followedBy(
      this.#changes,
      (packetId) => this.#out.has(packetId) || this.#channelRows?.has(packetId) === true,
    );
    this.#touch();
  }

  #written(): void {
    if (!this.#wanted || this.full) return;
    this.#wanted = false;
    this.roomMade();
  }

  /** Where the stored cursors of groups may stand with what they handed over. */
  #groupCursors(): Map<HandingGroup, Offset> {
    const cursors = new Map<HandingGroup, Offset>();
    for (const { group } of this.#changes.handOvers) {
      if (group.kept && !cursors.has(group)) cursors.set(group, group.cursorWith(this));
    }
    return cursors;
  }

  #change(cursors: ReadonlyMap<HandingGroup, Offset>): WindowChange {
    const cursor = this.#cursorNow();
    return {
      clientId: this.session.clientId,
      put: [...this.#changes.put.values()],
      drop: this.#changes.drop,
      cursor,
      acknowledgedRanges: this.#acknowledgedRanges(cursor),
      groups: [...cursors].map(([{ name }, cursor]) => ({ name, cursor })),
      taken: this.#changes.handOvers.filter(({ group, returned }) => returned && group.kept)
        .map(({ group, offset }) => ({ group: group.name, offset })),
    };
  }

  /** The cursor and the window as they are, for a store that lost them and is given them back. */
  image(): { readonly cursor: Offset; readonly inFlight: readonly InFlight[] } {
    const inFlight = this.#channelRows?.image() ?? [];
    for (const { entry, group } of this.#out.values()) {
      this.#rows.add(entry.packetId);
      inFlight.push(row(entry, group, entry.state === "received" ? "received" : "sent"));
    }
    return { cursor: this.#cursorNow(), inFlight };
  }

  // --------------------------------------------------------------------------------- start and end

  /** Rows the store may have: what is on the wire, and what is acknowledged and not yet written. */
  get size(): number {
    return Math.max(this.#unwritten, this.#out.size);
  }

  /** At the start: what was on the wire, and is in the session's window again. */
  restore(entry: WindowEntry, group: HandingGroup | undefined): void {
    this.#out.set(entry.packetId, { entry, group });
    this.#rows.add(entry.packetId);
    this.#unwritten++;
  }

  /** What groups handed over and is not finished, for the end of the session. */
  handed(): { readonly entry: WindowEntry; readonly group: HandingGroup }[] {
    const handed: { entry: WindowEntry; group: HandingGroup }[] = [];
    for (const { entry, group } of this.#out.values()) {
      if (group !== undefined) handed.push({ entry, group });
    }
    return handed;
  }

  /**
   * The session's end is settled with its groups, and no hand-over to it will be stored any more, which would
   * take the rows of earlier returns with it.
   */
  letGo(): void {
    for (const { group, offset, returned } of this.#changes.handOvers) {
      if (returned) group.rowStale(offset);
    }
    this.#changes.handOvers.length = 0;
  }

  /** The session ended: nothing of the log is owed to it any more. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.broadcastLog.context.drain.remove(this);
    for (const { entry, group } of this.#out.values()) {
      if (group === undefined) this.broadcastLog.settle(entry.offset);
    }
    this.#out.clear();
    this.#storing = [];
  }
}

function row(
  entry: WindowEntry,
  group: HandingGroup | undefined,
  state: InFlight["state"],
): InFlight {
  const { packetId, offset, qos } = entry;
  return { packetId, offset, qos, state, group: group?.name ?? "" };
}
