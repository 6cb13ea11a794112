import type { Broker } from "../../broker/broker.ts";
import type { PublishRequest } from "../../broker/publishing/pipeline.ts";
import { payloadHash } from "../../broker/values/comparison.ts";
import { placeIn } from "../../broker/values/places.ts";
import { BRIDGE_NOTES } from "../../config/bridges.ts";
import { errorText } from "../../platform/log.ts";
import type { Provider } from "../../storage/contract.ts";
import type { Incoming } from "../client/server_packets.ts";
import type { BridgeContext } from "../context.ts";
import type { Healer } from "../heal/healer.ts";
import { Note } from "../notes.ts";
import type { PeerSubscriptions } from "./subscriptions.ts";

/** Above this number of notes, the bridge remembers no further retained records and jobs. */
const MOST_NOTES = 100_000;

/**
 * Finds the inbound messages that must not be stored, because the bridge has stored them before or
 * because the local value is newer. A peer sends messages again when it has lost the session, when
 * it was restored from a backup, and when the bridge asks for its retained messages.
 */
export class Screening {
  /** True if the peer is a saguin that says where it has stored each message. */
  placed = false;
  /** The inbound retained messages that this broker itself once sent to the peer. */
  readonly #returned = new WeakSet<Incoming>();

  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: Broker,
    private readonly home: Provider,
    private readonly healer: Healer,
    private readonly subscriptions: PeerSubscriptions,
  ) {}

  /** Returns true if `packet` is a record of an `append` channel that the bridge has handled. */
  isReplayed(packet: Incoming): boolean {
    const place = this.#placeOf(packet);
    return typeof place === "object" && this.healer.memory.hasHandled(place);
  }

  /**
   * Returns true if a message that has passed through this broker before may refill a lost value.
   * `refuses` then compares the message with the local value.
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

  /** Called when `request` has arrived from the peer. */
  arrived(request: PublishRequest): void {
    this.healer.conflicts.arrived(request);
  }

  /** Called just before `request` is published. */
  storing({ topic }: PublishRequest): void {
    this.healer.copier.changed(topic);
  }

  /** Remembers a value of the peer that has become a local job or record. */
  stored(packet: Incoming, { topic }: PublishRequest): void {
    const isValue = packet.retain
      ? typeof this.#placeOf(packet) !== "object"
      : this.#placeOf(packet) === "latest";
    if (!isValue || this.broker.values.kindOf(topic) !== "none" || this.deps.stopped) return;
    if (this.home.latest(BRIDGE_NOTES).size() >= MOST_NOTES) return;
    this.#noteOf(packet).write(payloadHash(packet.payload)).catch((error) => this.#failed(error));
  }

  /** Returns true if `refuses` must be asked before the message is stored. */
  concerns(packet: Incoming, request: PublishRequest): boolean {
    return this.#returned.has(packet) || this.#maySnapshot(packet) ||
      this.healer.conflicts.concerns(request);
  }

  /**
   * Returns true if the message must not be stored. If storage fails, the message is stored unless
   * it has passed through this broker before.
   */
  refuses(packet: Incoming, request: PublishRequest): Promise<boolean> {
    return this.#refuses(packet, request).catch((error) => {
      this.#failed(error);
      return this.#returned.has(packet);
    });
  }

  async #refuses(packet: Incoming, request: PublishRequest): Promise<boolean> {
    const { broker: { values }, healer: { conflicts }, subscriptions } = this;
    const snapshot = this.#maySnapshot(packet);
    if (snapshot) subscriptions.sawRetained(packet.topic);
    const hash = payloadHash(packet.payload);
    const mine = await values.get(request.topic);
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
    if (await conflicts.keepsLocal(request, mine)) return true;
    return snapshot && mine !== undefined && payloadHash(mine.payload) === hash;
  }

  /** Returns true if the peer may have sent `packet` in answer to a subscription. */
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
