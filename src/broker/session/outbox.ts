import type { Offset } from "../../storage/record.ts";
import { Reason } from "../refusals/reason.ts";
import type { ClientLink, CloseReason, Delivery } from "./link.ts";
import { pumpTurns } from "./pump_turns.ts";
import { ENTRY_BYTES, Window, type WindowEntry, type WindowSource } from "./window.ts";
import type { Taker } from "../bursts.ts";

/** A part of a session that delivers: an append consumer, a latest view, the log reader, ... */
export interface DeliverySource extends WindowSource {
  /**
   * Sends what fits, at most about a quantum, and calls `outbox.wait(this)` when something is left.
   * Runs within one turn.
   */
  pump(): void;
  /** The connection is gone; the session stays, and its `resume` comes next if it ever is served. */
  detached?(): void;
  /** What the client may do has changed; `pump` comes next. */
  permissionsChanged?(): void;
}

/** Deliveries one source sends before the next source of the session has its turn. */
export const QUANTUM = 64;

/**
 * Bytes buffered towards a socket above which nothing but control packets is added; half of
 * `limits.session_queue_bytes` where that is less.
 */
const CONGESTED_BYTES = 256 * 1024;

/**
 * The delivering half of a session: its connection, its window, and the sources that take turns to
 * fill both. It knows nothing of who the client is, what it subscribed to, or how long it is kept.
 */
export class Outbox implements Taker {
  readonly window: Window;
  #link: ClientLink | undefined;
  #level: 4 | 5 = 5;
  #waitingBytes = 0;
  #sent = 0;
  #answers = 0;
  readonly #sources = new Set<DeliverySource>();
  /** Made when it is needed, like `#askedPump`: most sessions of a fleet are idle. */
  #waiting: Set<DeliverySource> | undefined;
  #pumpScheduled = false;
  #askedPump: (() => void) | undefined;
  readonly #congestedBytes: number;
  /** What an earlier connection left unacknowledged and this one has no room for yet, last first. */
  #resends: WindowEntry[] = [];
  #pumping: DeliverySource | undefined;
  /** `#pumping` asked for room and there was none: it goes on when room is made, not before. */
  #roomRefused = false;

  /** `queueBytes` is `limits.session_queue_bytes`; half of it may be on the wire. */
  constructor(readonly queueBytes: number) {
    this.window = new Window(queueBytes / 2);
    this.#congestedBytes = Math.min(CONGESTED_BYTES, queueBytes / 2);
  }

  /** The owning connection; undefined while the client is away. */
  get link(): ClientLink | undefined {
    return this.#link;
  }

  /** Protocol level of the last connection: what a 3.1.1 client cannot read is not sent. */
  get level(): 4 | 5 {
    return this.#level;
  }

  /** Charged for deliveries that wait outside the window, over all of their sources. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** A source keeps `bytes` more waiting, or fewer when the number is negative. */
  charge(bytes: number): void {
    this.#waitingBytes += bytes;
  }

  /** By how much what waits and is on the wire exceeds `limits.session_queue_bytes`. */
  get excess(): number {
    return this.#waitingBytes + this.window.bytes - this.queueBytes;
  }

  get connected(): boolean {
    return this.#link !== undefined;
  }

  /** Answers to deliveries so far: each proves that the client has read one. */
  get answers(): number {
    return this.#answers;
  }

  get progress(): number {
    return this.#sent + this.#answers;
  }

  get mayBeReading(): boolean {
    return this.#link !== undefined && (this.#answers > 0 || this.#link.buffered > 0);
  }

  /** The ACL file was read again: whoever was held at a record asks once more. */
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

  /** `source` has something to send and no room, or used its quantum. */
  wait(source: DeliverySource): void {
    (this.#waiting ??= new Set()).add(source);
    if (source !== this.#pumping && this.canSend()) this.#schedulePump();
  }

  /** `source` waits for room to be made; nothing is asked of it before. */
  park(source: DeliverySource): void {
    (this.#waiting ??= new Set()).add(source);
    if (source === this.#pumping) this.#roomRefused = true;
  }

  /** Lets `source` send in a turn of its own, with what else becomes sendable meanwhile. */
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

  /** The socket took what was buffered. */
  drained(): void {
    if (this.#waiting?.size) this.#schedulePump();
  }

  // ------------------------------------------------------------------------------------ sending

  /** Connected, and the socket keeps up. */
  canSend(): boolean {
    const can = this.#link !== undefined && this.#link.buffered < this.#congestedBytes;
    if (!can) this.#roomRefused = true;
    return can;
  }

  /** Room in the window for one more delivery of `bytes` (message and overhead). */
  fits(bytes: number): boolean {
    const fits = this.window.fits(bytes + ENTRY_BYTES);
    if (!fits) this.#roomRefused = true;
    return fits;
  }

  /**
   * What an earlier connection left unacknowledged has gone again. Until then a channel's deliveries wait
   * at QoS 0 too, which asks for no room: a reader is not shown the later before the earlier.
   */
  resent(): boolean {
    const resent = this.#resends.length === 0;
    if (!resent) this.#roomRefused = true;
    return resent;
  }

  /** Sends at QoS 0. False: larger than the client takes. */
  sendUnacknowledged(delivery: Delivery): boolean {
    this.#sent++;
    return this.#link === undefined || this.#link.deliver(delivery, 0, false);
  }

  /**
   * Sends at QoS 1 or 2 and keeps the delivery until it is acknowledged. `undefined`: larger than the
   * client takes; nothing was sent or kept. Called only when `fits` said so.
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

  /** As `send`, but nothing leaves before `sendStored`: the identifier is stored first. */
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
   * Sends what `prepare` made; without a connection the next one gets it as something that was never
   * sent. False: larger than the client takes, still in the window, and for its source to drop.
   */
  sendStored(entry: WindowEntry): boolean {
    if (this.#link !== undefined) {
      if (!this.window.mayResend) {
        // Prepared for a connection that took more at a time than this one.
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

  /** Ends the connection, not the session. */
  hangUp(closeReason: CloseReason): void {
    this.#link?.end(closeReason);
  }

  // ------------------------------------------------------------------------------ acknowledgements

  /** An identifier the connection has not issued is ignored. */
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

  /** A slot of the window came free: whoever waits may go on. */
  roomMade(): void {
    if (this.#waiting?.size) this.#schedulePump();
  }

  // ----------------------------------------------------------------------------------- resumption

  /** The first connection of a new session, to which nothing is owed yet. */
  attach(link: ClientLink): void {
    this.#link = link;
    this.#level = link.level;
  }

  /**
   * The new connection owns the session: what is on the wire goes again under its identifiers
   * (MQTT-4.4.0-1), as much at a time as its Receive Maximum lets (MQTT-3.3.4-9), then every source
   * continues.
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

  /** The entries an earlier connection left behind, in their order, as far as the window lets. */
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
   * What `source` sent on an earlier connection, and this one has had no room for yet, is given up: the
   * reader moved away from it. The client may hold a QoS 2 identifier, so PUBREL ends that exchange.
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

  /** The record stays on the wire for a connection that takes it. */
  #tooLarge(entry: WindowEntry): void {
    this.hangUp({
      code: Reason.PacketTooLarge,
      reason:
        `unacknowledged delivery ${entry.packetId} is larger than the Maximum Packet Size of this client`,
    });
  }

  /** The connection is gone; the session stays. */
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
