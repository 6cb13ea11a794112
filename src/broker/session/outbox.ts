import type { Offset, QoS } from "../../storage/record.ts";
import { Reason } from "../refusals/reason.ts";
import type { AckDelay } from "./ack_delay.ts";
import type { DoubtedIds } from "./doubted_ids.ts";
import type { BorrowedDelivery, ClientLink, CloseReason } from "./link.ts";
import { pumpQueue } from "./pump_queue.ts";
import {
  ASSURED_ENTRIES,
  ENTRY_BYTES,
  Window,
  type WindowEntry,
  type WindowSource,
} from "./window.ts";
import type { BurstReader } from "../room/loan.ts";
import { Batches } from "../room/batches.ts";
import { type RoomBudget, USUAL_QUEUE_BYTES } from "../room/budget.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Lifetime } from "./lifetime.ts";

export interface DeliverySource {
  /** True if the source shares the room for stored in-flight rows with the broadcast log. */
  readonly sharesLogRows?: boolean;
  /**
   * Sends one batch of pending messages, synchronously, while the client can take more. If messages
   * remain, it must call `outbox.wait(this)` to be run again, or `outbox.park(this)` if the next one
   * cannot go yet.
   */
  pump(): void;
  /** Called when the client's connection closes but the session continues to exist. */
  detached?(): void;
  /** Called before the source is next asked to send. */
  permissionsChanged?(): void;
  /**
   * Returns true while stored values that a SUBSCRIBE asked for are unsent.
   * @param filters the subscriptions that count, or undefined for all
   */
  owesValues?(filters: readonly string[] | undefined): boolean;
  /** True while the source's next value waits for the broker, and not for room in the window. */
  readonly awaitsValues?: boolean;
  /** A `latest` channel's name, and the lowest offset of a deletion that the client may lack. */
  readonly deletionsFrom?: readonly [channel: string, offset: Offset];
}

type Sources = Set<DeliverySource> | DeliverySource | undefined;

/** The most messages that one source sends before the next source gets a turn. */
export const QUANTUM = 64;

/** A congested socket gets no more PUBLISH packets, but other packets are still sent. */
const CONGESTED_BYTES = 256 * 1024;

/**
 * A window takes further entries while those of all windows need less than this part of the memory.
 * Silent clients never return theirs. A client that acknowledges is bounded only while memory is short.
 */
const MEMORY_FOR_ENTRIES = { anybody: 1 / 32, batches: 3 / 32 };

/** Windows may borrow this part of the budget. */
const BUDGET_FOR_WINDOWS = 1 / 2;

/**
 * The sending side of a session. It does not know the client's identity, subscriptions or session
 * expiry.
 */
export class Outbox implements BurstReader {
  readonly window: Window;
  #link: ClientLink | undefined;
  #level: 4 | 5 = 5;
  #waitingBytes = 0;
  #sent = 0;
  #answers = 0;
  /** A session with a single source holds that source without a set, to save memory. */
  #sources: Sources;
  /** Usually one source waits, and then there is no set. */
  #waiting: Sources;
  #pumpScheduled = false;
  #askedPump: (() => void) | undefined;
  readonly #congestedBytes: number;
  /**
   * Unacknowledged deliveries from an earlier connection that wait to be resent on the current
   * connection. They are in reverse order, so `pop` returns the oldest.
   */
  #resends: WindowEntry[] | undefined;
  #pumping: DeliverySource | undefined;
  /** True if the source that is being pumped has parked itself. */
  #parked = false;
  /** What keeps parked sources behind other sources. Each returns true for as long as it does. */
  #holds: Map<object, () => boolean> | undefined;
  #hasFitted = true;
  #valuesPassed = 0;
  /** Called after each turn of the sources, and when the connection closes. */
  afterSending: (() => void) | undefined;
  /** Set for a connection whose acknowledgements a publisher may wait for. */
  ackDelay: AckDelay | undefined;
  /** The room that the session's queues have borrowed beyond `queueBytes`. */
  borrowedBytes = 0;
  /** Set if the client may hold QoS 2 packet identifiers that are not in the window. */
  doubted: DoubtedIds | undefined;
  /** Set once the connection's window has been full, if it could grow. */
  #batches: Batches | undefined;

  constructor(
    readonly queueBytes: number,
    private readonly lifetime: Pick<Lifetime, "lastConnection">,
    private readonly room?: RoomBudget,
  ) {
    this.window = new Window(queueBytes / 2, room);
    this.#congestedBytes = Math.min(CONGESTED_BYTES, queueBytes / 2);
  }

  get link(): ClientLink | undefined {
    return this.#link;
  }

  /** The protocol level of the last connection. It keeps its value while the client is offline. */
  get level(): 4 | 5 {
    return this.#level;
  }

  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  charge(bytes: number): void {
    this.#waitingBytes += bytes;
  }

  get excess(): number {
    const { bytes, borrowed } = this.window;
    return this.#waitingBytes + bytes - borrowed - this.queueBytes - this.borrowedBytes;
  }

  get connected(): boolean {
    return this.#link !== undefined;
  }

  /** The number of acknowledgements that the client has sent so far. */
  get answers(): number {
    return this.#answers;
  }

  get progress(): number {
    return this.#sent + this.#answers;
  }

  /** The number of stored values that were sent or skipped. */
  get valuesPassed(): number {
    return this.#valuesPassed;
  }

  get awaitsValues(): boolean {
    for (const source of this.#allSources()) if (source.awaitsValues) return true;
    return false;
  }

  /** Undefined if the session reads no `latest` channel. */
  get deletionsFrom(): (readonly [channel: string, offset: Offset])[] | undefined {
    const all = [...this.#allSources()].map(({ deletionsFrom }) => deletionsFrom).filter((each) =>
      each !== undefined
    );
    return all.length === 0 ? undefined : all;
  }

  passedValue(): void {
    this.#valuesPassed++;
  }

  owesValues(filters?: readonly string[]): boolean {
    for (const source of this.#allSources()) if (source.owesValues?.(filters)) return true;
    return false;
  }

  get mayBeReading(): boolean {
    return this.#link !== undefined && (this.#answers > 0 || this.#link.buffered > 0);
  }

  /**
   * Sending may have stopped at a message that the client was not allowed to read, and the new
   * rules may allow that message.
   */
  permissionsChanged(): void {
    if (this.#link === undefined) return;
    for (const source of this.#allSources()) {
      source.permissionsChanged?.();
      this.#enqueue(source);
    }
    this.#schedulePump();
  }

  addSource(source: DeliverySource): void {
    if (this.#sources === undefined) this.#sources = source;
    else this.#sourceSet().add(source);
  }

  #sourceSet(): Set<DeliverySource> {
    return this.#sources instanceof Set
      ? this.#sources
      : this.#sources = new Set(this.#allSources());
  }

  #allSources(): Iterable<DeliverySource> {
    return this.#sources instanceof Set ? this.#sources : this.#sources ? [this.#sources] : [];
  }

  removeSource(source: DeliverySource): void {
    const sources = this.#sourceSet();
    sources.delete(source);
    if (this.#link === undefined && sources.size <= 1) [this.#sources] = sources;
    if (this.#waiting === source) this.#waiting = undefined;
    else if (this.#waiting instanceof Set) this.#waiting.delete(source);
  }

  #enqueue(source: DeliverySource): void {
    const waiting = this.#waiting ??= source;
    if (waiting === source) return;
    if (waiting instanceof Set) waiting.add(source);
    else this.#waiting = new Set([waiting, source]);
  }

  /** Call it when `source` still has messages for the client. */
  wait(source: DeliverySource): void {
    this.#enqueue(source);
    if (source !== this.#pumping && this.canSend()) this.#schedulePump();
  }

  /** Pauses `source` until there is new room or an answer, even if it also calls `wait`. */
  park(source: DeliverySource): void {
    this.#enqueue(source);
    if (source === this.#pumping) this.#parked = true;
  }

  /**
   * Schedules `source` to send soon but not at once, so that messages that arrive meanwhile go in
   * the same batch.
   */
  wake(source: DeliverySource): void {
    if (this.#link === undefined) return;
    this.#enqueue(source);
    this.#schedulePump();
  }

  /** Wakes the parked sources after the first turn that leaves `holds` false. */
  wakeAfter(key: object, holds: () => boolean): void {
    (this.#holds ??= new Map()).set(key, holds);
  }

  /** Returns true if a hold has ended. */
  #endHolds(holds: Map<object, () => boolean>): boolean {
    const before = holds.size;
    for (const [key, lasts] of holds) if (!lasts()) holds.delete(key);
    if (holds.size === 0) this.#holds = undefined;
    return holds.size < before;
  }

  /** Lets the shared subscriptions try again, because the broadcast log may have left them room. */
  wakeLogSharers(): void {
    for (const source of this.#allSources()) if (source.sharesLogRows) this.wait(source);
  }

  #schedulePump(): void {
    if (this.#pumpScheduled) return;
    this.#pumpScheduled = true;
    pumpQueue.ask(this.#askedPump ??= this.#pump.bind(this));
  }

  #pump(): void {
    this.#pumpScheduled = false;
    const waiting = this.#waiting;
    if (this.#link === undefined || waiting === undefined) return;
    this.#waiting = undefined;
    let unfinished = false;
    if (!(waiting instanceof Set)) unfinished = this.#takeTurn(waiting);
    else for (const source of waiting) if (this.#takeTurn(source)) unfinished = true;
    if (this.#holds !== undefined && this.#endHolds(this.#holds)) unfinished = true;
    if (unfinished) this.#schedulePump();
    this.afterSending?.();
  }

  /** Returns true if the source has more to send, and can go on. */
  #takeTurn(source: DeliverySource): boolean {
    if (!holds(this.#sources, source)) return false;
    this.#pumping = source;
    this.#parked = false;
    try {
      source.pump();
    } finally {
      this.#pumping = undefined;
    }
    return !this.#parked && holds(this.#waiting, source) && this.canSend();
  }

  drained(): void {
    if (this.#waiting !== undefined) this.#schedulePump();
  }

  canSend(): boolean {
    return this.#link !== undefined && this.#link.buffered < this.#congestedBytes && !this.#isHeld;
  }

  get #isHeld(): boolean {
    return this.doubted !== undefined && this.doubted.restored.holdsOthers;
  }

  /**
   * @param bytes the size of the message plus the caller's own memory overhead for it
   * @param isStored true if the broadcast log must keep the message while it is in flight
   */
  fits(bytes: number, isStored = false): boolean {
    this.#hasFitted = this.#fits(bytes + ENTRY_BYTES, isStored);
    return this.#hasFitted;
  }

  #fits(bytes: number, isStored: boolean): boolean {
    const { window, room } = this;
    const withinLimit = window.fits(bytes);
    if (room === undefined || withinLimit && window.size < ASSURED_ENTRIES) return withinLimit;
    if (!withinLimit && !(room.lends && window.open)) return false;
    const used = room.windowEntries * ENTRY_BYTES / room.memoryLimit;
    const { anybody, batches } = MEMORY_FOR_ENTRIES;
    memory.grew(ENTRY_BYTES);
    if (withinLimit) {
      // A few huge windows must not take another client's equal part.
      const ifAllWereEqual = room.largeWindows * window.size * ENTRY_BYTES / room.memoryLimit;
      if (used < anybody || ifAllWereEqual < anybody && !memory.slowing) return true;
      const isUsual = window.bytes + bytes <= USUAL_QUEUE_BYTES / 2;
      if (this.#answers > 0 && (!memory.short || isUsual && used < batches)) return true;
    }
    this.#batches ??= new Batches(1_000 * (this.lifetime.lastConnection?.keepAlive || Infinity));
    if (used < batches && this.#batches.allows(window.size + 1, window.bytes + bytes)) {
      const size = Math.min(room.sizeInMemory, isStored ? room.storedSize : Infinity);
      if (withinLimit || room.windowBytes + bytes <= BUDGET_FOR_WINDOWS * size) return true;
      if (isStored) room.refusedStoredWindow();
    }
    this.#batches.full(room.clock.monotonic());
    return false;
  }

  /** True if the window had no room for the message that was last offered, or has none at all. */
  get isFull(): boolean {
    return !this.#hasFitted || !this.window.open;
  }

  /**
   * Returns true if a new delivery would not have to wait for the client.
   * @param ahead the number of deliveries that are queued before it
   */
  takesAtOnce(qos: QoS, ahead = 0): boolean {
    const { window } = this;
    if (!this.canSend() && !this.#isHeld) return false;
    if (ahead === 0 && (qos === 0 || window.size === 0)) return true;
    return window.size + ahead < window.receiveMaximum && window.fits(this.#waitingBytes);
  }

  /**
   * Returns true once all unacknowledged deliveries of an earlier connection have been resent.
   * Until then, channels must not send new messages to the client, not even at QoS 0. This keeps
   * the messages in order.
   */
  resent(): boolean {
    return !this.#resends?.length;
  }

  /**
   * Returns the packet identifier for a delivery that was admitted.
   * @param offset at QoS 2, the offset whose identifier is preferred
   */
  nextId(qos: QoS, offset?: Offset): number {
    return qos === 2
      ? this.doubted?.take() ?? this.window.nextUsualId(offset)
      : this.window.nextId();
  }

  /** Sends at QoS 0. Returns false if the packet exceeds the client's Maximum Packet Size. */
  sendUnacknowledged(delivery: BorrowedDelivery): boolean {
    this.#sent++;
    return this.#link === undefined || this.#link.deliver(delivery, 0, false);
  }

  /**
   * Sends a delivery at QoS 1 or 2, for which the window must have room. Returns false, with nothing
   * sent or kept, if it exceeds the client's Maximum Packet Size.
   */
  send(entry: WindowEntry, dup = false): boolean {
    if (this.#link?.deliver(entry.delivery, entry.packetId, dup) === false) return false;
    this.#sent++;
    entry.state = "sent";
    entry.inFlight = this.#link !== undefined;
    entry.dup = dup;
    this.window.add(entry);
    this.ackDelay?.sent(entry);
    return true;
  }

  /** Like `send`, but only takes the place in the window. `sendStored` sends the PUBLISH later. */
  reserve(entry: WindowEntry): boolean {
    if (this.#link?.takes(entry.delivery) === false) return false;
    this.window.add(entry);
    return true;
  }

  /**
   * If the client is offline, the delivery is sent on the next connection, without the DUP flag.
   * Returns false if the delivery exceeds the client's Maximum Packet Size. The caller must then
   * remove it from the in-flight window.
   */
  sendStored(entry: WindowEntry): boolean {
    if (this.#link !== undefined) {
      if (!this.window.mayResend || this.#isHeld) {
        // The entry was prepared for an earlier connection, and this one cannot take it yet.
        entry.state = "sent";
        (this.#resends ??= []).unshift(entry);
        return true;
      }
      if (this.#link.deliver(entry.delivery, entry.packetId, entry.dup)) this.window.sent(entry);
      else if (entry.source.neverSkips) this.#tooLarge(entry);
      else return false;
    }
    entry.state = "sent";
    return true;
  }

  /** The delivery is sent as soon as the Receive Maximum allows. */
  sendWithheld(entry: WindowEntry): void {
    this.window.readmit(entry);
    (this.#resends ??= []).unshift(entry);
    this.#resendSome();
  }

  /** Ends a delivery that is not resent. At QoS 2, a PUBREL lets the client free the packet identifier. */
  skip(entry: WindowEntry): void {
    if (entry.qos === 1) {
      this.window.remove(entry);
      return entry.source.acknowledged?.(entry);
    }
    this.window.readmit(entry);
    this.window.sent(entry);
    this.#receive(entry);
  }

  /** Closes the connection. The session is not ended. */
  hangUp(closeReason: CloseReason): void {
    this.#link?.end(closeReason);
  }

  /** Ignores a packet identifier that was not sent at QoS 1 on this connection. */
  onPuback(packetId: number, refused = false): void {
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.inFlight || entry.qos !== 1) return;
    this.#finish(entry, refused);
  }

  onPubrec(packetId: number, refused: boolean): void {
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.inFlight || entry.qos !== 2) {
      if (!refused) this.#link?.release(packetId, Reason.PacketIdentifierNotFound);
      return;
    }
    if (refused) return this.#finish(entry);
    if (entry.state === "received") return;
    if (entry.state === "released") {
      this.#link?.release(packetId);
      return;
    }
    this.#answers++;
    this.#receive(entry);
  }

  #receive(entry: WindowEntry): void {
    entry.state = "received";
    const proceed = () => {
      if (entry.state !== "received") return;
      entry.state = "released";
      this.#link?.release(entry.packetId);
    };
    if (entry.source.received === undefined) proceed();
    else entry.source.received(entry, proceed);
  }

  onPubcomp(packetId: number): void {
    this.doubted?.onPubcomp(packetId);
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.inFlight || entry.qos !== 2 || entry.state === "sent") return;
    this.doubted?.restored.completed(entry);
    this.#finish(entry);
  }

  #finish(entry: WindowEntry, refused = false): void {
    this.#answers++;
    this.#batches?.acknowledged(this.window, this.room!.clock.monotonic());
    this.window.remove(entry);
    this.ackDelay?.acknowledged(entry);
    entry.source.acknowledged?.(entry, refused);
    this.goOn();
  }

  goOn(): void {
    this.#resendSome();
    this.roomMade();
  }

  roomMade(): void {
    if (this.#waiting !== undefined) this.#schedulePump();
  }

  attach(link: ClientLink): void {
    this.#link = link;
    this.#level = link.level;
  }

  /**
   * Resends the in-flight messages with their original packet identifiers (MQTT-4.4.0-1), within
   * the client's Receive Maximum (MQTT-3.3.4-9).
   * @param keeps returns false for an entry that must be dropped, and may change its state
   */
  resume(link: ClientLink, keeps: (entry: WindowEntry) => boolean): void {
    this.attach(link);
    this.doubted?.restored.attach();
    this.#resends = [];
    for (const entry of this.window.entries()) {
      if (entry.state === "storing") continue;
      this.window.readmit(entry);
      if (!keeps(entry)) this.window.remove(entry);
      else if (entry.state === "sent") this.#resends.push(entry);
      else if (entry.state !== "withheld") {
        this.window.sent(entry);
        if (entry.state === "released") this.#releaseAgain(entry, link);
      }
    }
    this.#resends.reverse();
    this.#resendSome();
    for (const source of this.#allSources()) this.#enqueue(source);
    this.#schedulePump();
  }

  #releaseAgain(entry: WindowEntry, link: ClientLink): void {
    if (this.doubted === undefined) return link.release(entry.packetId);
    if (this.doubted.restored.releaseAgain(entry)) return;
    this.window.remove(entry);
    entry.source.acknowledged?.(entry);
  }

  #resendSome(): void {
    if (this.#isHeld) return;
    while (this.#resends?.length && this.#link !== undefined && this.window.mayResend) {
      const entry = this.#resends.pop()!;
      if (this.window.get(entry.packetId) !== entry) continue;
      if (this.#link.deliver(entry.delivery, entry.packetId, entry.dup)) {
        this.window.sent(entry);
      } else if (entry.source.neverSkips) return this.#tooLarge(entry);
      else {
        entry.source.tooLarge?.(entry);
        this.skip(entry);
      }
    }
  }

  /**
   * Cancels the unsent deliveries of `source` when the client seeks to another position.
   *
   * The client may have received a QoS 2 delivery on an earlier connection. In that case a PUBREL
   * is sent, so that the client frees the packet identifier.
   */
  dropUnsent(source: WindowSource): void {
    for (const entry of this.window.entries()) {
      if (entry.source !== source || entry.inFlight) continue;
      if (entry.qos === 2 && entry.dup) this.#release(entry);
      else this.window.remove(entry);
    }
    this.#resends = this.#resends?.filter((entry) => entry.source !== source);
  }

  #release(entry: WindowEntry): void {
    this.window.readmit(entry);
    entry.state = "released";
    if (this.#link === undefined) return;
    this.window.sent(entry);
    this.#link.release(entry.packetId);
  }

  /** The entry stays in flight, so that a later connection with a larger limit can receive it. */
  #tooLarge(entry: WindowEntry): void {
    this.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `unacknowledged delivery ${entry.packetId} is larger than the Maximum Packet Size of this client`,
    });
  }

  /**
   * In-flight messages are kept, to be resent on the next connection. The exceptions are messages
   * that go to another client instead, such as another member of a consumer group.
   */
  detach(lost = false): void {
    this.doubted?.detach(
      this.#link?.open !== false ? "by the broker" : lost ? "lost" : "DISCONNECT",
    );
    this.#link = undefined;
    this.ackDelay = undefined;
    this.#batches = undefined;
    this.#resends = undefined;
    this.#holds = undefined;
    this.#waiting = undefined;
    this.window.detach();
    for (const entry of this.window.entries()) {
      if (entry.source.takesBack?.(entry, lost)) this.window.remove(entry);
    }
    for (const source of this.#allSources()) source.detached?.();
    this.afterSending?.();
  }
}

function holds(sources: Sources, source: DeliverySource): boolean {
  return sources === source || sources instanceof Set && sources.has(source);
}
