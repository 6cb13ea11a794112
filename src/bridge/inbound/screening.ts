import { payloadHash } from "../../broker/peers/comparison.ts";
import { placeIn } from "../../broker/peers/places.ts";
import { leavesValue } from "../../broker/peers/values.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { BRIDGE_NOTES } from "../../storage/notes/rows.ts";
import { RETAINED_HASH } from "../../storage/notes/bridge_kinds.ts";
import type { Incoming } from "../client/server_packets.ts";
import type { BridgeContext } from "../context.ts";
import type { Healer } from "../heal/healer.ts";
import { Note } from "../notes.ts";
import type { PeerSubscriptions } from "./subscriptions.ts";
import type { RelayedRequest } from "../../broker/peers/relays.ts";
import type { BridgeCore } from "../core.ts";

/** No more payload hashes are stored once the notes of all bridges have this many entries. */
const MOST_NOTES = 100_000;

/**
 * Finds the messages from the remote broker that must be dropped, because they are duplicates or
 * the topic has a newer local message. The remote broker resends messages when it has lost the
 * session, when it was restored from a backup, and when the bridge asks for its retained messages.
 */
export class Screening {
  /** True if the peer adds a channel name and an offset to its messages. Only saguin does this. */
  placed = false;
  /** This broker's own retained messages that have come back from the peer. */
  readonly #returned = new WeakSet<Incoming>();
  readonly #forTables = new WeakSet<RelayedRequest>();

  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: BridgeCore,
    private readonly home: Provider,
    private readonly healer: Healer,
    private readonly subscriptions: PeerSubscriptions,
  ) {}

  /** Only duplicates from a message log of the remote broker are detected. */
  isReplayed(packet: Incoming): boolean {
    const place = this.#placeOf(packet);
    return typeof place === "object" && this.healer.memory.hasHandled(place);
  }

  /**
   * The peer marks a message as replaced if this bridge has meanwhile sent it a newer one on the
   * same topic. A message log, job queue or SQL table needs every message, not only the newest.
   */
  dropsReplaced(packet: Incoming, request: RelayedRequest): boolean {
    return this.#placeOf(packet) === "replaced" &&
      leavesValue(this.broker.peers.values.kindOf(request.topic), request) &&
      !this.#keepRows(request);
  }

  /** An older message must not replace a newer one, but tables that record the topic need it. */
  isForTables(request: RelayedRequest): boolean {
    return this.#forTables.has(request);
  }

  /** If a table records the topic, marks the message as only for tables and returns true. */
  #keepRows(request: RelayedRequest): boolean {
    if (!this.broker.peers.publisher.tables?.takes?.(request.topic)) return false;
    this.#forTables.add(request);
    return true;
  }

  /**
   * Returns true if one of this broker's own messages may have come back in answer to a SUBSCRIBE.
   * This broker may have lost its own copy, so the message must not be dropped yet. `refuses()`
   * later drops it unless the local copy is missing or older.
   */
  mayRefill(packet: Incoming): boolean {
    if (this.placed || !this.#maySnapshot(packet)) return false;
    this.#returned.add(packet);
    return true;
  }

  /** Called for each inbound message in the order of arrival, after it was stored or dropped. */
  handled(packet: Incoming): void {
    const place = this.#placeOf(packet);
    if (typeof place === "object") this.healer.memory.handled(place);
  }

  arrived(request: RelayedRequest): void {
    this.healer.conflicts.arrived(request);
  }

  /** Call it just before the message is published. */
  storing({ topic }: RelayedRequest): void {
    this.healer.copier.changed(topic);
  }

  /**
   * Stores the payload hash of a value that went into a local job queue or message log, so that a
   * resend can be detected as a duplicate.
   */
  stored(packet: Incoming, { topic }: RelayedRequest): void {
    const isValue = packet.retain
      ? typeof this.#placeOf(packet) !== "object"
      : this.#placeOf(packet) === "latest";
    if (!isValue || this.broker.peers.values.kindOf(topic) !== "none" || this.deps.stopped) return;
    if (this.home.latest(BRIDGE_NOTES).size() >= MOST_NOTES) return;
    this.#noteOf(packet).write(payloadHash(packet.payload)).catch((error) => this.#failed(error));
  }

  /** If this returns true, the caller must check the message with `refuses()` before storing it. */
  concerns(packet: Incoming, request: RelayedRequest): boolean {
    if (this.isForTables(request)) return false;
    return this.#returned.has(packet) || this.#maySnapshot(packet) ||
      this.healer.conflicts.concerns(request);
  }

  /**
   * If a storage error prevents this check, the message is accepted. The exception is a message
   * that this broker itself sent to the remote broker: it is dropped, to prevent a loop.
   */
  refuses(packet: Incoming, request: RelayedRequest): Promise<boolean> {
    return this.#refuses(packet, request).catch((error) => {
      this.#failed(error);
      return this.#returned.has(packet);
    });
  }

  async #refuses(packet: Incoming, request: RelayedRequest): Promise<boolean> {
    const { broker: { peers: { values, reports } }, healer: { conflicts }, subscriptions } = this;
    const snapshot = this.#maySnapshot(packet);
    request.arrival!.snapshot = snapshot;
    if (snapshot) subscriptions.sawRetained(packet.topic);
    const hash = payloadHash(packet.payload);
    const { topic } = request;
    const [remembered, mine] = await Promise.all([reports.read(topic), values.get(topic)]);
    if (this.#returned.has(packet) && !conflicts.hasForgotten(request, mine)) {
      this.deps.loopsSkipped++;
      return true;
    }
    if (values.kindOf(request.topic) === "none") {
      if (!snapshot) return false;
      const before = await this.#noteOf(packet).read();
      // The session existed before this broker's data, so its retained jobs were delivered then.
      return before === undefined ? subscriptions.inherited : before === hash;
    }
    const novelty = reports.judge(request, remembered, mine, snapshot);
    if (novelty === "outdated") {
      conflicts.sentAgain(request, mine);
      return true;
    }
    request.arrival!.repeated = novelty === "repeated";
    const past = reports.past(remembered, mine, `bridge:${this.deps.settings.name}`);
    if (await conflicts.goesBack(request, past)) return true;
    if (await conflicts.keepsLocal(request, mine)) {
      // A resent value may already have its rows.
      const resent = this.#returned.has(packet) || mine?.bridge !== "";
      return resent || !this.#keepRows(request);
    }
    // A later report of the peer is news, even if it has the same payload.
    const sentMs = request.arrival!.receivedMs ?? -Infinity;
    if (past.some(({ direct, ms }) => direct && ms < sentMs)) return false;
    return snapshot && mine !== undefined && payloadHash(mine.payload) === hash;
  }

  /** Returns true if `packet` may be a retained message that was sent in answer to a SUBSCRIBE. */
  #maySnapshot(packet: Incoming): boolean {
    return packet.retain && this.subscriptions.awaitsRetained(packet.topic) &&
      typeof this.#placeOf(packet) !== "object";
  }

  #placeOf(packet: Incoming) {
    return this.placed ? placeIn(packet.properties.userProperties) : undefined;
  }

  #noteOf({ topic }: Incoming): Note<string> {
    return new Note(
      this.home,
      RETAINED_HASH,
      this.deps.settings.name,
      "retained",
      payloadHash(encoder.encode(topic)),
    );
  }

  #failed(error: unknown): void {
    this.deps.warn("a bridge cannot check for repeated messages", { error: errorText(error) });
  }
}

const encoder = new TextEncoder();
