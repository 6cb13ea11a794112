import { PacketType } from "../../mqtt/packet.ts";
import { errorText } from "../../platform/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { covers } from "../../topics/filter.ts";
import { subscribePacket, unsubscribePacket } from "../client/client_packets.ts";
import type { PeerConnection, Terms } from "../client/connection.ts";
import { type PeerAcknowledgement, refusalText } from "../client/server_packets.ts";
import { Note } from "../notes.ts";
import { LAST_PUBLISH_ID } from "../outbound/outbox.ts";
import type { BridgeContext } from "../context.ts";
import { Retry } from "../retry.ts";

/**
 * Manages the bridge's subscriptions at the peer (the remote broker). The bridge subscribes to the
 * topic filters of its inbound rules.
 *
 * The list of subscriptions is stored, for two reasons:
 * - If a rule is removed from the configuration, the bridge can still unsubscribe from its filter.
 * - The bridge need not subscribe again at an MQTT 3.1.1 peer, which would resend its retained
 *   messages.
 */
export class PeerSubscriptions {
  readonly retry: Retry;
  /** The filters that the peer refused, each with the reason. */
  readonly refused = new Map<string, string>();
  readonly #filters: readonly string[];
  readonly #note: Note<string[]>;
  #held = new Set<string>();
  #noted = "[]";
  /**
   * The topic filters for which the bridge has already sent a SUBSCRIBE to the remote broker, so
   * that it does not send another one.
   */
  #settled = new Set<string>();
  /** The filters of unanswered SUBSCRIBE and UNSUBSCRIBE packets, by packet identifier. */
  readonly #asked = new Map<number, string>();
  #link: { readonly connection: PeerConnection; readonly qos: number } | undefined;

  constructor(private readonly deps: BridgeContext, home: Provider) {
    const { name, peer, clientId, rules } = deps.settings;
    const inbound = rules.filter(({ direction }) => direction !== "out");
    this.#filters = [...new Set(inbound.map(({ filter }) => filter))];
    this.#note = new Note(home, name, peer.text, clientId);
    this.retry = new Retry(deps.settings, deps.context.timers, () => {
      for (const filter of this.refused.keys()) this.#settled.delete(filter);
      this.#ask();
    });
  }

  /**
   * Loads the stored list of subscriptions.
   * @throws StorageFailure
   */
  async load(): Promise<void> {
    this.#held = new Set(await this.#note.read());
    this.#noted = JSON.stringify([...this.#held]);
  }

  /** True while a SUBSCRIBE or UNSUBSCRIBE is unanswered. */
  get asking(): boolean {
    return this.#asked.size > 0;
  }

  opened(connection: PeerConnection, { sessionPresent, maxQos, relays }: Terms): void {
    if (!sessionPresent && this.#held.size > 0) {
      this.deps.warn("the peer of a bridge has lost its session, and what waited in it");
      this.#held.clear();
      this.#save();
    }
    this.#link = { connection, qos: relays ? 1 : maxQos };
    this.#settled = new Set(connection.level === 4 ? this.#held : []);
    this.#ask();
  }

  lost(): void {
    this.#link = undefined;
    this.#asked.clear();
  }

  answered(answer: PeerAcknowledgement): void {
    const filter = this.#asked.get(answer.packetId);
    if (filter === undefined) return;
    this.#asked.delete(answer.packetId);
    if (answer.type === PacketType.Unsuback) this.#held.delete(filter);
    else if (answer.code < 0x80) {
      this.#held.add(filter);
      if (this.refused.delete(filter)) this.deps.warn("a bridge rule goes on", { filter });
      if (this.refused.size === 0) this.retry.reset();
    } else {
      const reason = `the peer refused the subscription: ${refusalText(answer)}`;
      if (!this.refused.has(filter)) {
        this.deps.warn("a bridge rule is held and tries again", { filter, reason });
      }
      this.refused.set(filter, reason);
      this.retry.failed();
    }
    if (this.asking) return;
    this.#save();
    this.#ask();
  }

  /**
   * Subscribes at the peer to the topic filters that are still missing, and unsubscribes from those
   * no longer needed. Unsubscribing waits until the new subscriptions are acknowledged, so that no
   * message is missed.
   */
  #ask(): void {
    if (this.#link === undefined || this.asking) return;
    const { connection, connection: { level }, qos } = this.#link;
    // Skip filters that a wider one covers, because some brokers deliver a message once for each
    // matching subscription.
    const wanted = this.#filters.filter((filter) =>
      !this.#filters.some((wider) =>
        covers(wider, filter) && !covers(filter, wider) && !this.refused.has(wider)
      )
    );
    for (const filter of this.refused.keys()) {
      if (!wanted.includes(filter)) this.refused.delete(filter);
    }
    const missing = wanted.filter((filter) => !this.#settled.has(filter));
    const stale = [...this.#held].filter((filter) => !wanted.includes(filter));
    let packetId = LAST_PUBLISH_ID;
    for (const filter of missing.length > 0 ? missing : stale) {
      if (++packetId > 0xffff) break;
      this.#asked.set(packetId, filter);
      if (missing.length === 0) connection.send(unsubscribePacket(level, packetId, filter));
      else {
        this.#settled.add(filter);
        connection.send(subscribePacket(level, packetId, filter, qos));
      }
    }
  }

  #save(): void {
    const held = [...this.#held];
    if (JSON.stringify(held) === this.#noted || this.deps.stopped) return;
    this.#noted = JSON.stringify(held);
    this.#note.write(held).catch((error) => {
      this.#noted = "";
      this.deps.warn("a bridge cannot store what it is subscribed to", {
        error: errorText(error),
      });
    });
  }
}
