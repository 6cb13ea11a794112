import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import type { InFlight } from "../../storage/contract.ts";
import { newMessage, NO_HEADERS, type Offset } from "../../storage/record.ts";
import type { RoomBudget } from "../room/budget.ts";
import type { Delivery } from "./link.ts";

/** Synchronous callbacks to the object that supplied a QoS 1 or 2 delivery. */
export interface WindowSource {
  /**
   * If true, a message from this source is never dropped for being too large to resend. This
   * matters when a client reconnects with a smaller Maximum Packet Size. The broker then closes the
   * connection and keeps the message.
   */
  readonly neverSkips?: boolean;
  /** Called before `acknowledged` if the message is dropped for being too large to resend. */
  tooLarge?(entry: WindowEntry): void;
  /** The channel whose rights apply to a resend, if it is not the one that holds the topic now. */
  readonly channelName?: string;
  /**
   * Called on PUBACK, on PUBCOMP, and on a PUBREC that has an error code.
   * @param refused true for a PUBACK with an error code
   */
  acknowledged?(entry: WindowEntry, refused?: boolean): void;
  /**
   * Must call `proceed` when the PUBREL may be sent, either at once or after the new state is
   * stored.
   */
  received?(entry: WindowEntry, proceed: () => void): void;
  /**
   * Called when the session is resumed. Returns true to keep the entry with its packet identifier,
   * which is the default, or false to drop it.
   * @param denied true if the client may no longer read the message. A kept entry is then ended as
   *   if it had been delivered, unless the source withholds it.
   */
  resend?(entry: WindowEntry, denied: boolean): boolean;
  /**
   * Called when the connection closes. Returns true if the unacknowledged message will go to
   * another client, so that this session must not resend it.
   * @param lost true if the connection ended without a DISCONNECT while the broker was running
   */
  takesBack?(entry: WindowEntry, lost: boolean): boolean;
  /** Called if the session ends before the delivery is acknowledged. */
  sessionEnded?(entry: WindowEntry): void;
}

export interface WindowEntry {
  readonly packetId: number;
  readonly qos: 1 | 2;
  /**
   * The stage of the delivery:
   * - `storing`: not sent yet, because its packet identifier is being stored.
   * - `sent`: waits for PUBACK or PUBREC.
   * - `received`: the PUBREC has arrived.
   * - `released`: the PUBREL was sent.
   * - `withheld`: sent on an earlier connection, and not resent while the ACL forbids the client to
   *   read it.
   */
  state: "storing" | "sent" | "received" | "released" | "withheld";
  /** True if it was sent on the current connection. Only such entries can be acknowledged. */
  inFlight: boolean;
  dup: boolean;
  /**
   * It changes at startup, when a restored delivery is linked to its shared subscription group. It
   * also changes, with `offset`, when a message is stored after it was sent.
   */
  source: WindowSource;
  offset: Offset;
  delivery: Delivery;
  /** The size that this entry counts towards `limits.session_queue_bytes`. */
  readonly bytes: number;
  /** A sequence number that gives the order in which the session's deliveries were sent. */
  order: number;
  /**
   * The previous delivery in a doubly linked list of in-flight deliveries. The list belongs to the
   * sender of the deliveries, such as a channel reader.
   */
  older: WindowEntry | undefined;
  newer: WindowEntry | undefined;
}

/** The estimated memory overhead of a window entry in bytes. */
export const ENTRY_BYTES = 600;

export const LARGEST_PACKET_ID = 65_535;
/** The highest identifiers are spare. At QoS 2 only `DoubtedIds` gives them out, a block for each epoch. */
export const SPARE_BLOCKS = 64;
export const SPARE_BLOCK_IDS = 256;
export const LAST_USUAL_ID = LARGEST_PACKET_ID - SPARE_BLOCKS * SPARE_BLOCK_IDS;
const HALF_OF_IDS = 32_768;
/** So many identifiers before and after that of the broadcast log's end are left to stored messages. */
const IDS_NEAR_LOG_END = 8_192;

/**
 * Computes a packet identifier from the offset of a stored message. The same offset always gives
 * the same identifier. So a resend after a crash can use the original identifier (MQTT-4.4.0-1)
 * without storing it.
 */
export function packetIdOf(offset: Offset): number {
  return 1 + offset % LARGEST_PACKET_ID;
}

/** Returns an entry that has not been sent, and is in no window yet. */
export function newEntry(
  source: WindowSource,
  offset: Offset,
  delivery: Delivery,
  bytes: number,
  packetId: number,
): WindowEntry {
  return {
    packetId,
    qos: delivery.qos === 2 ? 2 : 1,
    state: "storing",
    inFlight: false,
    dup: false,
    source,
    offset,
    delivery,
    bytes: bytes + ENTRY_BYTES,
    order: 0,
    older: undefined,
    newer: undefined,
  };
}

/** Rebuilds the entry of a delivery that was loaded from storage at startup. */
export function restoredEntry(
  { packetId, offset, state }: InFlight,
  source: WindowSource,
  delivery: Delivery,
  bytes: number,
): WindowEntry {
  const entry = newEntry(source, offset, delivery, bytes, packetId);
  entry.state = state === "received" ? "released" : "sent";
  entry.dup = true;
  return entry;
}

const NO_MESSAGE = newMessage({ qos: 2 });

/** Like `restoredEntry`, for a delivery whose PUBLISH is not sent again. At QoS 2, its PUBREL is. */
export function releasedEntry(row: InFlight, source: WindowSource): WindowEntry {
  const delivery = {
    message: NO_MESSAGE,
    qos: row.qos,
    retain: false,
    identifiers: [],
    labels: NO_HEADERS,
    expiry: undefined,
  };
  return restoredEntry({ ...row, state: "received" }, source, delivery, 0);
}

/** A window may have so many entries whatever the others hold. mosquitto allows 20. */
export const ASSURED_ENTRIES = 64;

const FEWEST_PLACES = 8;
/**
 * When a session's last in-flight delivery finishes, the array that held the deliveries is kept for
 * reuse. An array with more than this many slots is freed instead.
 */
const KEPT_PLACES = 256;

type Places = (WindowEntry | undefined)[];

const NOWHERE: Places = [undefined];

/**
 * The window is limited by the client's Receive Maximum and by half of
 * `limits.session_queue_bytes`, and it is kept across connections. It reports to the budget what it
 * holds beyond that half, or beyond `ASSURED_ENTRIES`. `Outbox.fits` decides whether it may.
 *
 * Entries are held in an array that is indexed by the low bits of the packet identifier. That works
 * because identifiers are assigned in order and acknowledged nearly in order. A Map would create
 * much more garbage during a fan-out.
 */
export class Window {
  #places = NOWHERE;
  #size = 0;
  #bytes = 0;
  /**
   * Withheld deliveries keep their packet identifiers. They do not count towards the in-flight
   * limits, so other deliveries can continue.
   */
  #withheld = 0;
  #withheldBytes = 0;
  #lastId = 0;
  #lastDirectId = 0;
  #order = 0;
  #inFlight = 0;
  #receiveMaximum = LARGEST_PACKET_ID;
  #reportedEntries = 0;
  #reportedBytes = 0;
  /** Called when an entry has left, so that its packet identifier is free. */
  afterRemoval: ((entry: WindowEntry) => void) | undefined;

  constructor(private readonly maximumBytes: number, private room?: RoomBudget) {}

  /** The bytes by which it has grown for a client that acknowledges in batches. */
  get borrowed(): number {
    const beyond = this.#bytes - this.#withheldBytes - this.maximumBytes;
    return beyond > 0 && this.#size - this.#withheld > 1 && this.room?.lends ? beyond : 0;
  }

  #report(entries = Math.max(0, this.#size - ASSURED_ENTRIES), bytes = this.borrowed): void {
    const room = this.room!;
    room.windowEntries += entries - this.#reportedEntries;
    room.largeWindows += Math.sign(entries) - Math.sign(this.#reportedEntries);
    room.windowBytes += bytes - this.#reportedBytes;
    this.#reportedEntries = entries;
    this.#reportedBytes = bytes;
  }

  /** Call it when the session ends. */
  leaveBudget(): void {
    if (this.room !== undefined) this.#report(0, 0);
    this.room = undefined;
  }

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get receiveMaximum(): number {
    return this.#receiveMaximum;
  }

  set receiveMaximum(value: number) {
    this.#receiveMaximum = Math.min(value, LARGEST_PACKET_ID);
  }

  /** A delivery of any size fits an empty window. */
  fits(bytes: number): boolean {
    if (this.#size === 0) return true;
    return this.open &&
      (this.#bytes - this.#withheldBytes + bytes <= this.maximumBytes ||
        this.#size === this.#withheld);
  }

  get open(): boolean {
    return this.#size - this.#withheld < this.#receiveMaximum && this.#size < LARGEST_PACKET_ID;
  }

  some(matches: (entry: WindowEntry) => boolean): boolean {
    return this.#places.some((entry) => entry !== undefined && matches(entry));
  }

  get mayResend(): boolean {
    return this.#inFlight < this.#receiveMaximum;
  }

  /** The caller must first check that the in-flight window is not full. */
  nextId(): number {
    return this.#lastId = this.#freeIdAfter(this.#lastId);
  }

  /** Like `nextId`, but leaves the spare identifiers out while it can, and prefers that of `offset`. */
  nextUsualId(offset: Offset | undefined): number {
    const derived = offset === undefined ? undefined : this.idOf(offset);
    if (derived !== undefined && derived <= LAST_USUAL_ID) return derived;
    const largest = this.#size < LAST_USUAL_ID ? LAST_USUAL_ID : LARGEST_PACKET_ID;
    return this.#lastId = this.#freeIdAfter(this.#lastId, largest);
  }

  /**
   * Like `nextId`, for a message that is sent before it has an offset. Some receivers take a resend for
   * a repeat if they have recently had its identifier with the same content. So these identifiers go
   * in turn, and keep away from those that the offsets near `logEnd` give.
   *
   * Nothing is stored about them. The clock chooses the first, so that a restart begins elsewhere.
   */
  nextDirectId(logEnd: Offset, clock: Clock): number {
    let last = this.#lastDirectId ||
      packetIdOf(logEnd + HALF_OF_IDS / 2 + toMilliseconds(clock.wall()) % HALF_OF_IDS);
    const distance = Math.abs(last - packetIdOf(logEnd));
    if (Math.min(distance, LARGEST_PACKET_ID - distance) < IDS_NEAR_LOG_END) {
      last = packetIdOf(logEnd + HALF_OF_IDS);
    }
    return this.#lastDirectId = this.#freeIdAfter(last);
  }

  #freeIdAfter(last: number, largest = LARGEST_PACKET_ID): number {
    if (2 * this.#size >= this.#places.length && this.#places.length <= LARGEST_PACKET_ID) {
      this.#grow();
    }
    const mask = this.#places.length - 1;
    let id = last;
    do {
      id = id >= largest ? 1 : id + 1;
    } while (this.#places[id & mask] !== undefined);
    return id;
  }

  /** Returns `packetIdOf(offset)`, or undefined if that identifier is in use. */
  idOf(offset: Offset): number | undefined {
    const id = packetIdOf(offset);
    return this.get(id) === undefined ? id : undefined;
  }

  /** The entry's packet identifier must not be in use. */
  add(entry: WindowEntry): void {
    while (this.#places === NOWHERE || this.#at(entry.packetId) !== undefined) this.#grow();
    this.#places[entry.packetId & (this.#places.length - 1)] = entry;
    this.#size++;
    entry.order = this.#order++;
    this.#bytes += entry.bytes;
    if (entry.inFlight) this.#inFlight++;
    if (this.room !== undefined) this.#report();
  }

  /** At 65,536 slots, every identifier has its own slot. */
  #grow(): void {
    const old = this.#places;
    if (old.length > LARGEST_PACKET_ID) throw new Error("a packet identifier is used twice");
    const places: Places = new Array(Math.max(FEWEST_PLACES, 2 * old.length)).fill(undefined);
    for (const entry of old) {
      if (entry !== undefined) places[entry.packetId & (places.length - 1)] = entry;
    }
    this.#places = places;
  }

  #at(packetId: number): WindowEntry | undefined {
    return this.#places[packetId & (this.#places.length - 1)];
  }

  get(packetId: number): WindowEntry | undefined {
    const entry = this.#at(packetId);
    return entry?.packetId === packetId ? entry : undefined;
  }

  remove(entry: WindowEntry): void {
    if (this.#at(entry.packetId) !== entry) return;
    this.readmit(entry);
    this.#places[entry.packetId & (this.#places.length - 1)] = undefined;
    this.#size--;
    this.#bytes -= entry.bytes;
    if (entry.inFlight) this.#inFlight--;
    entry.inFlight = false;
    if (this.room !== undefined) this.#report();
    if (this.#size === 0 && this.#places.length > KEPT_PLACES) this.#places = NOWHERE;
    this.afterRemoval?.(entry);
  }

  /** Call it only for a delivery in the state `sent` that has not been resent yet. */
  withhold(entry: WindowEntry): void {
    entry.state = "withheld";
    this.#withheld++;
    this.#withheldBytes += entry.bytes;
  }

  /** Does nothing if the delivery is not held back. */
  readmit(entry: WindowEntry): void {
    if (entry.state !== "withheld") return;
    entry.state = "sent";
    this.#withheld--;
    this.#withheldBytes -= entry.bytes;
  }

  sent(entry: WindowEntry): void {
    if (entry.inFlight) return;
    entry.inFlight = true;
    this.#inFlight++;
  }

  /** Marks the entries that were sent, so that the next connection gets them with the DUP flag. */
  detach(): void {
    this.#inFlight = 0;
    for (const entry of this.#places) {
      if (entry === undefined || !entry.inFlight) continue;
      entry.dup = true;
      entry.inFlight = false;
    }
    if (this.#size === 0) this.#places = NOWHERE;
  }

  /** Returns all entries in the order in which they were sent. */
  entries(): WindowEntry[] {
    if (this.#size === 0) return [];
    const entries = this.#places.filter((entry) => entry !== undefined);
    return entries.sort((a, b) => a.order - b.order);
  }
}

/** Returns true if the client has sent PUBREC, so that a resend is a PUBREL. */
export function isReceived({ state }: WindowEntry): boolean {
  return state === "received" || state === "released";
}
