import { PacketType } from "../../mqtt/packet.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { PEER_FILTERS } from "../../storage/notes/bridge_kinds.ts";
import { utf8Length } from "../../storage/record.ts";
import { covers, matches } from "../../topics/filter.ts";
import { subscribePacket, unsubscribePacket } from "../client/client_packets.ts";
import type { PeerConnection, Terms } from "../client/connection.ts";
import { type PeerAcknowledgement, refusalText } from "../client/server_packets.ts";
import { PeerNote } from "../notes.ts";
import { LAST_PUBLISH_ID } from "../outbound/packet_ids.ts";
import type { BridgeContext } from "../context.ts";
import { Retry } from "../retry.ts";

/** The wait for retained messages. It starts at the SUBSCRIBE, and restarts with each of them. */
const RETAINED_MS = 10_000;
const MOST_SEEN = 65_536;

/**
 * Manages the bridge's subscriptions at the remote broker. The bridge subscribes to the topic
 * filters of its inbound rules.
 *
 * The list of subscriptions is stored, for two reasons:
 * - If a rule is removed from the configuration, the bridge can still unsubscribe from its filter.
 * - The bridge can avoid subscribing twice. An MQTT 3.1.1 broker would answer that by resending its
 *   retained messages.
 */
export class PeerSubscriptions {
  readonly retry: Retry;
  /** The reason for each filter that the peer has refused. */
  readonly refused = new Map<string, string>();
  readonly #filters: readonly string[];
  /** The highest QoS of each filter whose rules all have one. */
  readonly #limits = new Map<string, number>();
  readonly #note: PeerNote<string[]>;
  #held = new Set<string>();
  /** The filters that were subscribed to with mosquitto's `try_private`. */
  #heldAsBridge = new Set<string>();
  readonly #asBridgeNote: PeerNote<string[]>;
  /** The filters that were subscribed to under a rule's `max_qos`. */
  #heldLimited = new Set<string>();
  readonly #limitedNote: PeerNote<string[]>;
  /** The JSON text last stored for each list, so that an unchanged list is not written again. */
  readonly #noted = new Map<PeerNote<string[]>, string>();
  /** The filters for which a SUBSCRIBE has already been sent. */
  #settled = new Set<string>();
  /** The filters of unanswered SUBSCRIBE and UNSUBSCRIBE packets, by packet identifier. */
  readonly #asked = new Map<number, readonly string[]>();
  #link: { readonly connection: PeerConnection; readonly terms: Terms } | undefined;

  /** True if the peer had a session for this bridge, although no subscription is stored here. */
  #foundSession = false;
  #refreshing = false;
  /** For each filter, the monotonic time at which the wait for retained messages ends. */
  readonly #awaited = new Map<string, number>();
  /** The topics whose retained message has arrived since the last SUBSCRIBE. */
  readonly #seen = new Set<string>();

  constructor(
    private readonly deps: BridgeContext,
    home: Provider,
    private readonly feedsLog: (filter: string) => boolean,
  ) {
    const inbound = deps.settings.rules.filter(({ direction }) => direction !== "out");
    this.#filters = [...new Set(inbound.map(({ filter }) => filter))];
    for (const [filter, same] of Map.groupBy(inbound, ({ filter }) => filter)) {
      const most = Math.max(...same.map(({ maxQos }) => maxQos ?? Infinity));
      if (most < Infinity) this.#limits.set(filter, most);
    }
    this.#limitedNote = new PeerNote(home, PEER_FILTERS, deps.settings, "max_qos ");
    this.#note = new PeerNote(home, PEER_FILTERS, deps.settings);
    this.#asBridgeNote = new PeerNote(home, PEER_FILTERS, deps.settings, "try_private ");
    this.retry = new Retry(deps.settings, deps.context.timers, () => {
      for (const filter of this.refused.keys()) this.#settled.delete(filter);
      this.#ask();
    });
  }

  /** @throws StorageFailure */
  async load(): Promise<void> {
    this.#held = new Set(await this.#note.read());
    this.#heldAsBridge = new Set(await this.#asBridgeNote.read());
    this.#heldLimited = new Set(await this.#limitedNote.read());
    this.#noted.set(this.#limitedNote, JSON.stringify([...this.#heldLimited]));
    this.#noted.set(this.#note, JSON.stringify([...this.#held]));
    this.#noted.set(this.#asBridgeNote, JSON.stringify([...this.#heldAsBridge]));
  }

  get asking(): boolean {
    return this.#asked.size > 0;
  }

  opened(connection: PeerConnection, terms: Terms, moved: boolean): void {
    const { sessionPresent } = terms;
    if (!sessionPresent && this.#held.size > 0) {
      this.#held.clear();
      if (!this.deps.settings.cleanSession) {
        this.deps.warn("the peer of a bridge has lost its session, and what waited in it");
        this.#save();
      }
    }
    this.#foundSession = sessionPresent && (this.#foundSession || this.#held.size === 0);
    this.#link = { connection, terms };
    const held = connection.level === 4 && !moved ? [...this.#held] : [];
    const isCurrent = (filter: string) =>
      !this.#needsReplacing(filter) && !this.#limits.has(filter) && !this.#heldLimited.has(filter);
    this.#settled = new Set(held.filter(isCurrent));
    this.#ask();
  }

  readonly #qosOf = (filter: string): number => {
    const { isSaguin, maxQos } = this.#link!.terms;
    return Math.min(isSaguin ? 1 : maxQos, this.#limits.get(filter) ?? Infinity);
  };

  /** mosquitto keeps the old options of a subscription until the client unsubscribes. */
  #needsReplacing(filter: string): boolean {
    const { level, asBridge } = this.#link!.connection;
    return level === 4 && this.#held.has(filter) && this.#heldAsBridge.has(filter) !== asBridge;
  }

  lost(): void {
    this.#link = undefined;
    this.#asked.clear();
    this.#refreshing = false;
  }

  /**
   * Asks the remote broker to send its retained messages again. Returns false if there is nothing
   * to ask for.
   *
   * A subscription is not repeated if its messages go to a local message log or job queue, because
   * they would be stored twice. But if the local broker has started with new storage, all
   * subscriptions are repeated.
   */
  refresh(): boolean {
    const filters = [...this.#held].filter((filter) =>
      this.#filters.includes(filter) && (this.#foundSession || !this.feedsLog(filter))
    );
    if (this.#link === undefined || this.asking || filters.length === 0) return false;
    const { connection } = this.#link;
    this.#refreshing = true;
    let packetId = LAST_PUBLISH_ID;
    for (const filter of filters.slice(0, 0xffff - packetId)) {
      this.#asked.set(++packetId, [filter]);
      this.#await(filter);
      connection.send(subscribePacket(connection.level, packetId, [filter], this.#qosOf, true));
    }
    return true;
  }

  refreshed(): void {
    if (this.#refreshing) this.#awaited.clear();
    this.#refreshing = this.#foundSession = false;
  }

  /**
   * True while the remote broker is resending retained messages that this broker has probably
   * processed before its storage was lost or replaced.
   */
  get inherited(): boolean {
    return this.#refreshing && this.#foundSession;
  }

  awaitsRetained(topic: string): boolean {
    if (this.#awaited.size === 0) return false;
    const now = this.deps.context.clock.monotonic();
    for (const [filter, until] of this.#awaited) {
      if (until < now) this.#awaited.delete(filter);
      else if (matches(filter, topic)) return !this.#seen.has(topic);
    }
    if (this.#awaited.size === 0) this.#seen.clear();
    return false;
  }

  sawRetained(topic: string): void {
    if (this.#seen.size >= MOST_SEEN) this.#seen.clear();
    this.#seen.add(topic);
    const until = this.deps.context.clock.monotonic() + RETAINED_MS;
    for (const filter of this.#awaited.keys()) this.#awaited.set(filter, until);
  }

  #await(filter: string): void {
    this.#seen.clear();
    this.#awaited.set(filter, this.deps.context.clock.monotonic() + RETAINED_MS);
  }

  answered(answer: PeerAcknowledgement): void {
    const filters = this.#asked.get(answer.packetId);
    if (filters === undefined) return;
    this.#asked.delete(answer.packetId);
    const codes = [answer.code, ...answer.moreCodes ?? []];
    filters.forEach((filter, at) =>
      this.#settle(filter, { ...answer, code: codes[at] ?? answer.code })
    );
    if (this.asking) return;
    this.#save();
    this.#ask();
  }

  #settle(filter: string, answer: PeerAcknowledgement): void {
    if (answer.type === PacketType.Unsuback) this.#held.delete(filter);
    else if (answer.code < 0x80) {
      this.#held.add(filter);
      if (this.#link!.connection.asBridge) this.#heldAsBridge.add(filter);
      else this.#heldAsBridge.delete(filter);
      if (this.#limits.has(filter)) this.#heldLimited.add(filter);
      else this.#heldLimited.delete(filter);
      if (this.refused.delete(filter)) this.deps.warn("a bridge rule goes on", { filter });
      if (this.refused.size === 0) this.retry.reset();
    } else {
      const reason = `the peer refused the subscription: ${refusalText(answer)}`;
      if (!this.refused.has(filter)) {
        this.deps.warn(
          "the peer refuses a topic or the subscription of a bridge rule; the bridge tries again",
          { filter, reason },
        );
      }
      this.refused.set(filter, reason);
      this.retry.failed();
    }
  }

  /** Unsubscribing waits until new subscriptions are acknowledged, so that no message is missed. */
  #ask(): void {
    if (this.#link === undefined || this.asking) return;
    const { connection, connection: { level }, terms: { greets, isSaguin } } = this.#link;
    // Skip filters that a wider one covers, because some brokers deliver a message once for each
    // matching subscription.
    const wanted = this.#filters.filter((filter) =>
      !this.#filters.some((wider) =>
        covers(wider, filter) && !covers(filter, wider) && !this.refused.has(wider) &&
        this.#qosOf(wider) >= this.#qosOf(filter)
      )
    );
    for (const filter of this.refused.keys()) {
      if (!wanted.includes(filter)) this.refused.delete(filter);
    }
    const missing = wanted.filter((filter) => !this.#settled.has(filter));
    const stale = [...this.#held].filter((filter) => !wanted.includes(filter));
    let packetId = LAST_PUBLISH_ID;
    // A saguin session has one position in each channel. If its filters arrived one by one, the
    // position would move past the records of the later filters.
    const bytes = missing.reduce((sum, filter) => sum + utf8Length(filter) + 3, 0);
    const together = greets && missing.length > 0 &&
      bytes < connection.packets.maximumPacketSize / 2;
    const packets = together
      ? [missing]
      : (missing.length > 0 ? missing : stale).map((filter) => [filter]);
    for (const filters of packets) {
      const replaces = missing.length > 0 && this.#needsReplacing(filters[0]);
      if (packetId + (replaces ? 2 : 1) > 0xffff) break;
      if (replaces) {
        this.#asked.set(++packetId, filters);
        connection.send(unsubscribePacket(level, packetId, filters[0]));
      }
      this.#asked.set(++packetId, filters);
      if (missing.length === 0) {
        connection.send(unsubscribePacket(level, packetId, filters[0]));
        continue;
      }
      // Values that changed at QoS 0 during an outage arrive only as retained messages, unless the
      // two brokers compare them.
      const again = !isSaguin && filters.some((filter) => this.#limits.has(filter));
      for (const filter of filters) {
        const isRepeated = again || level === 4 || !this.#held.has(filter);
        if (isRepeated) this.#await(filter);
        this.#settled.add(filter);
      }
      connection.send(subscribePacket(level, packetId, filters, this.#qosOf, again));
    }
  }

  #save(): void {
    this.#heldAsBridge = this.#heldAsBridge.intersection(this.#held);
    this.#heldLimited = this.#heldLimited.intersection(this.#held);
    this.#store(this.#limitedNote, [...this.#heldLimited]);
    this.#store(this.#note, [...this.#held]);
    this.#store(this.#asBridgeNote, [...this.#heldAsBridge]);
  }

  #store(note: PeerNote<string[]>, filters: string[]): void {
    const text = JSON.stringify(filters);
    if (text === this.#noted.get(note) || this.deps.stopped) return;
    this.#noted.set(note, text);
    note.write(filters).catch((error) => {
      this.#noted.delete(note);
      this.deps.warn("a bridge cannot store what it is subscribed to", {
        error: errorText(error),
      });
    });
  }
}
