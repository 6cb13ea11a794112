import type { Offset } from "../../storage/record.ts";
import { Reason } from "../refusals/reason.ts";
import type { ClientLink, CloseReason, Delivery } from "./link.ts";
import { pumpTurns } from "./pump_turns.ts";
import { ENTRY_BYTES, Window, type WindowEntry, type WindowSource } from "./window.ts";
import type { Taker } from "../bursts.ts";

/**
 * A source of messages for a session, such as an append channel consumer, a latest channel view or
 * the broadcast log reader.
 */
export interface DeliverySource extends WindowSource {
  /**
   * Sends pending messages while the outbox has capacity, at most about `QUANTUM` of them. Calls
   * `outbox.wait(this)` if messages remain. Runs synchronously.
   */
  pump(): void;
  /**
   * Called when the connection closes and the session remains. If the client reconnects,
   * `Outbox.resume` is called next.
   */
  detached?(): void;
  /** Called when the client's permissions have changed. A call of `pump` follows. */
  permissionsChanged?(): void;
}

/** The number of messages that one source may send before the session's next source runs. */
export const QUANTUM = 64;

/**
 * When this many bytes are buffered for a socket, only control packets are added to the buffer.
 * Half of `limits.session_queue_bytes` is used if that is smaller.
 */
const CONGESTED_BYTES = 256 * 1024;

/**
 * The sending side of a session. It holds the connection, the window of in-flight messages, and the
 * message sources, which it serves round-robin. It does not know the client's identity,
 * subscriptions or session expiry.
 */
export class Outbox implements Taker {
  readonly window: Window;
  #link: ClientLink | undefined;
  #level: 4 | 5 = 5;
  #waitingBytes = 0;
  #sent = 0;
  #answers = 0;
  readonly #sources = new Set<DeliverySource>();
  /**
   * The sources that have messages to send. Like `#askedPump`, it is created on first use, because
   * most sessions are idle.
   */
  #waiting: Set<DeliverySource> | undefined;
  #pumpScheduled = false;
  #askedPump: (() => void) | undefined;
  readonly #congestedBytes: number;
  /**
   * Unacknowledged deliveries from an earlier connection that wait for capacity on this one. They
   * are in reverse order, so `pop` returns the oldest.
   */
  #resends: WindowEntry[] = [];
  #pumping: DeliverySource | undefined;
  /**
   * True if the source in `#pumping` found the window or the socket buffer full. That source runs
   * again only when capacity is freed.
   */
  #roomRefused = false;

  /** `queueBytes` is `limits.session_queue_bytes`. At most half of that may be in flight. */
  constructor(readonly queueBytes: number) {
    this.window = new Window(queueBytes / 2);
    this.#congestedBytes = Math.min(CONGESTED_BYTES, queueBytes / 2);
  }

  /** The session's current connection, or undefined while the client is offline. */
  get link(): ClientLink | undefined {
    return this.#link;
  }

  /**
   * The MQTT protocol level of the last connection. Sources use it to avoid sending messages that
   * an MQTT 3.1.1 client cannot read.
   */
  get level(): 4 | 5 {
    return this.#level;
  }

  /**
   * The total size in bytes of the deliveries that are queued in all sources and not yet in flight.
   */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /**
   * Adds `bytes` to the size of the queued deliveries. A source passes a negative number when its
   * queue shrinks.
   */
  charge(bytes: number): void {
    this.#waitingBytes += bytes;
  }

  /**
   * The number of bytes by which queued and in-flight deliveries together exceed
   * `limits.session_queue_bytes`. It is zero or negative within the limit.
   */
  get excess(): number {
    return this.#waitingBytes + this.window.bytes - this.queueBytes;
  }

  get connected(): boolean {
    return this.#link !== undefined;
  }

  /**
   * The number of acknowledgements received so far. Each one proves that the client has read a
   * delivery.
   */
  get answers(): number {
    return this.#answers;
  }

  get progress(): number {
    return this.#sent + this.#answers;
  }

  get mayBeReading(): boolean {
    return this.#link !== undefined && (this.#answers > 0 || this.#link.buffered > 0);
  }

  /**
   * Wakes all sources after a reload of the ACL file, so that a source that stopped at a forbidden
   * record checks the permission again.
   */
  permissionsChanged(): void {
    if (this.#link === undefined) return;
    for (const source of this.#sources) {
      source.permissionsChanged?.();
      (this.#waiting ??= new Set()).add(source);
    }
    this.#schedulePump();
  }

  // ------------------------------------------------------------------------------------ sources

  addSource(source: DeliverySource): void {
    this.#sources.add(source);
  }

  removeSource(source: DeliverySource): void {
    this.#sources.delete(source);
    this.#waiting?.delete(source);
  }

  /**
   * Registers `source` to run again, because it still has messages after running out of capacity or
   * sending `QUANTUM` messages.
   */
  wait(source: DeliverySource): void {
    (this.#waiting ??= new Set()).add(source);
    if (source !== this.#pumping && this.canSend()) this.#schedulePump();
  }

  /** Suspends `source` until capacity is freed in the window or the socket buffer. */
  park(source: DeliverySource): void {
    (this.#waiting ??= new Set()).add(source);
    if (source === this.#pumping) this.#roomRefused = true;
  }

  /**
   * Schedules `source` to send soon but not at once, so that messages that arrive meanwhile go in
   * the same batch.
   */
  wake(source: DeliverySource): void {
    if (this.#link === undefined) return;
    (this.#waiting ??= new Set()).add(source);
    this.#schedulePump();
  }

  #schedulePump(): void {
    if (this.#pumpScheduled) return;
    this.#pumpScheduled = true;
    pumpTurns.ask(this.#askedPump ??= this.#pump.bind(this));
  }

  #pump(): void {
    this.#pumpScheduled = false;
    if (this.#link === undefined || !this.#waiting?.size) return;
    const waiting = this.#waiting;
    this.#waiting = new Set();
    let unfinished = false;
    for (const source of waiting) {
      if (!this.#sources.has(source)) continue;
      this.#pumping = source;
      this.#roomRefused = false;
      try {
        source.pump();
      } finally {
        this.#pumping = undefined;
      }
      if (!this.#roomRefused && this.#waiting?.has(source)) unfinished = true;
    }
    if (unfinished) this.#schedulePump();
  }

  /**
   * Called when the buffered bytes have been written to the socket. Schedules the waiting sources.
   */
  drained(): void {
    if (this.#waiting?.size) this.#schedulePump();
  }

  // ------------------------------------------------------------------------------------ sending

  /** Returns true if the client is connected and its socket buffer is not congested. */
  canSend(): boolean {
    const can = this.#link !== undefined && this.#link.buffered < this.#congestedBytes;
    if (!can) this.#roomRefused = true;
    return can;
  }

  /**
   * Returns true if the in-flight window has space for one more delivery. `bytes` is the size of
   * the message plus the source's overhead.
   */
  fits(bytes: number): boolean {
    const fits = this.window.fits(bytes + ENTRY_BYTES);
    if (!fits) this.#roomRefused = true;
    return fits;
  }

  /**
   * Returns true once all unacknowledged deliveries of an earlier connection have been resent.
   * Channels hold back even QoS 0 deliveries until then, although those need no window space, so
   * that a reader never gets a later record before an earlier one.
   */
  resent(): boolean {
    const resent = this.#resends.length === 0;
    if (!resent) this.#roomRefused = true;
    return resent;
  }

  /** Sends a delivery at QoS 0. Returns false if it exceeds the client's Maximum Packet Size. */
  sendUnacknowledged(delivery: Delivery): boolean {
    this.#sent++;
    return this.#link === undefined || this.#link.deliver(delivery, 0, false);
  }

  /**
   * Sends a delivery at QoS 1 or 2 and keeps it in the window until it is acknowledged. Call it
   * only after `fits` returned true.
   * @return undefined, with nothing sent or kept, if the delivery exceeds the client's Maximum
   *   Packet Size
   */
  send(
    source: WindowSource,
    offset: Offset,
    epoch: number,
    delivery: Delivery,
    bytes: number,
    packetId = this.window.nextId(),
    dup = false,
  ): WindowEntry | undefined {
    if (this.#link !== undefined && !this.#link.deliver(delivery, packetId, dup)) return undefined;
    this.#sent++;
    const entry: WindowEntry = {
      packetId,
      qos: delivery.qos === 2 ? 2 : 1,
      state: "sent",
      onWire: this.#link !== undefined,
      dup,
      source,
      offset,
      epoch,
      delivery,
      bytes: bytes + ENTRY_BYTES,
      order: 0,
      older: undefined,
      newer: undefined,
    };
    this.window.add(entry);
    return entry;
  }

  /**
   * Adds a delivery to the window like `send`, but does not send it. The caller stores its packet
   * identifier first and then calls `sendStored`.
   */
  prepare(
    source: WindowSource,
    offset: Offset,
    delivery: Delivery,
    bytes: number,
    packetId: number,
  ): WindowEntry {
    const entry: WindowEntry = {
      packetId,
      qos: delivery.qos === 2 ? 2 : 1,
      state: "storing",
      onWire: false,
      dup: false,
      source,
      offset,
      epoch: 0,
      delivery,
      bytes: bytes + ENTRY_BYTES,
      order: 0,
      older: undefined,
      newer: undefined,
    };
    this.window.add(entry);
    return entry;
  }

  /**
   * Sends an entry that `prepare` created. If the client is offline, its next connection gets the
   * entry without the DUP flag.
   * @return false if the entry exceeds the client's Maximum Packet Size; it then stays in the
   *   window, and its source must drop it
   */
  sendStored(entry: WindowEntry): boolean {
    if (this.#link !== undefined) {
      if (!this.window.mayResend) {
        // The entry was prepared for an earlier connection that had a larger Receive Maximum.
        entry.state = "sent";
        this.#resends.unshift(entry);
        return true;
      }
      if (this.#link.deliver(entry.delivery, entry.packetId, entry.dup)) this.window.sent(entry);
      else if (entry.source.neverSkips) this.#tooLarge(entry);
      else return false;
    }
    entry.state = "sent";
    return true;
  }

  /** Sends a withheld entry again, as soon as the Receive Maximum allows. */
  sendWithheld(entry: WindowEntry): void {
    this.window.readmit(entry);
    this.#resends.unshift(entry);
    this.#resendSome();
  }

  /** Closes the client's connection. The session is not ended. */
  hangUp(closeReason: CloseReason): void {
    this.#link?.end(closeReason);
  }

  // ------------------------------------------------------------------------------ acknowledgements

  /**
   * Handles a PUBACK. Ignores a packet identifier that was not sent at QoS 1 on this connection.
   */
  onPuback(packetId: number): void {
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.onWire || entry.qos !== 1) return;
    this.#finish(entry);
  }

  onPubrec(packetId: number, refused: boolean): void {
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.onWire || entry.qos !== 2) {
      if (!refused) this.#link?.release(packetId, Reason.PacketIdentifierNotFound);
      return;
    }
    if (refused) return this.#finish(entry);
    if (entry.state === "received") return;
    if (entry.state === "released") {
      this.#link?.release(packetId);
      return;
    }
    entry.state = "received";
    this.#answers++;
    entry.source.received(entry, () => {
      if (entry.state !== "received") return;
      entry.state = "released";
      this.#link?.release(packetId);
    });
  }

  onPubcomp(packetId: number): void {
    const entry = this.window.get(packetId);
    if (entry === undefined || !entry.onWire || entry.qos !== 2 || entry.state === "sent") return;
    this.#finish(entry);
  }

  #finish(entry: WindowEntry): void {
    this.#answers++;
    this.window.remove(entry);
    entry.source.acknowledged(entry);
    this.#resendSome();
    this.roomMade();
  }

  /** Schedules the waiting sources after a slot in the in-flight window became free. */
  roomMade(): void {
    if (this.#waiting?.size) this.#schedulePump();
  }

  // ----------------------------------------------------------------------------------- resumption

  /** Attaches the first connection of a new session, which has no pending messages yet. */
  attach(link: ClientLink): void {
    this.#link = link;
    this.#level = link.level;
  }

  /**
   * Attaches a new connection to a resumed session. Resends the in-flight messages with their
   * original packet identifiers (MQTT-4.4.0-1), within the client's Receive Maximum (MQTT-3.3.4-9),
   * and then wakes every source.
   */
  resume(link: ClientLink): void {
    this.attach(link);
    this.#resends = [];
    for (const entry of this.window.entries()) {
      if (entry.state === "storing") continue;
      this.window.readmit(entry);
      if (!entry.source.resend(entry)) this.window.remove(entry);
      else if (entry.state === "sent") this.#resends.push(entry);
      else if (entry.state !== "withheld") {
        this.window.sent(entry);
        if (entry.state === "released") link.release(entry.packetId);
      }
    }
    this.#resends.reverse();
    this.#resendSome();
    for (const source of this.#sources) (this.#waiting ??= new Set()).add(source);
    this.#schedulePump();
  }

  /**
   * Resends the unacknowledged entries of an earlier connection in their original order, until the
   * Receive Maximum is reached.
   */
  #resendSome(): void {
    while (this.#resends.length > 0 && this.#link !== undefined && this.window.mayResend) {
      const entry = this.#resends.pop()!;
      if (this.window.get(entry.packetId) !== entry) continue;
      if (this.#link.deliver(entry.delivery, entry.packetId, entry.dup)) {
        this.window.sent(entry);
      } else if (entry.source.neverSkips) return this.#tooLarge(entry);
      else {
        this.window.remove(entry);
        entry.source.acknowledged(entry);
      }
    }
  }

  /**
   * Drops the entries of `source` that still wait to be resent on this connection, because the
   * reader has moved to another position. The client may remember the packet identifier of a QoS 2
   * entry, so that exchange is ended with PUBREL.
   */
  dropUnsent(source: WindowSource): void {
    for (const entry of this.window.entries()) {
      if (entry.source !== source || entry.onWire) continue;
      if (entry.qos === 2 && entry.dup) this.#release(entry);
      else this.window.remove(entry);
    }
    this.#resends = this.#resends.filter((entry) => entry.source !== source);
  }

  #release(entry: WindowEntry): void {
    this.window.readmit(entry);
    entry.state = "released";
    if (this.#link === undefined) return;
    this.window.sent(entry);
    this.#link.release(entry.packetId);
  }

  /**
   * Closes the connection because `entry` exceeds its Maximum Packet Size. The entry stays in
   * flight for a later connection that accepts it.
   */
  #tooLarge(entry: WindowEntry): void {
    this.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `unacknowledged delivery ${entry.packetId} is larger than the Maximum Packet Size of this client`,
    });
  }

  /**
   * Detaches the closed connection. In-flight messages stay in the window for the next connection,
   * unless their source takes them back.
   */
  detach(): void {
    this.#link = undefined;
    this.#resends = [];
    this.#waiting = undefined;
    this.window.detach();
    for (const entry of this.window.entries()) {
      if (entry.source.takesBack?.(entry)) this.window.remove(entry);
    }
    for (const source of this.#sources) source.detached?.();
  }
}
