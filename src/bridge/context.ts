import type { Context } from "../broker/context.ts";
import type { BridgeConfiguration } from "../config/resolve/bridges.ts";
import type { LogFields } from "../platform/log/log.ts";
import type { Message } from "../storage/record.ts";
import { PeerAddresses } from "./addresses.ts";
import { BridgeLosses } from "./losses/losses.ts";
import type { PeerClock } from "./peer_clock.ts";
import type { MessageTrace } from "./trace.ts";

type UnsentCause =
  | "peer_refused"
  | "broadcast_refused"
  | "unmappable"
  | "live_queue_full"
  | "superseded"
  | "expired"
  | "keep_full"
  | "retention";

export class BridgeContext {
  readonly addresses: PeerAddresses;
  /** True once the broker is shutting down. No new storage operations may start. */
  stopped = false;
  connected = false;
  /** True while a webhook is down and has no record with which to try its receiver again. */
  probing = false;
  /** True after a webhook's receiver has answered 410. Nothing is sent until a reload. */
  gone = false;
  /**
   * What the ACL makes of a message, by its local topic and its publisher. It is `send` except for a
   * webhook with `local_user`.
   */
  rightTo: (topic: string, clientId: string) => "send" | "wait" | "skip" = () => "send";
  /**
   * True if the remote broker keeps each topic's messages in order itself, which only saguin does.
   * The bridge can then send several messages of a topic without waiting for each acknowledgement.
   * If saguin refuses one of them, it also refuses the later ones, so that they cannot overtake it.
   */
  chained = false;
  /** True if the peer is a saguin. It then chains Sparkplug messages, even if `chained` is false. */
  toSaguin = false;
  /** That of the last connection, if its peer has given its time. */
  peerClock: PeerClock | undefined;
  /** The limit on unacknowledged messages of one topic. It does not apply if `chained` is true. */
  perTopic = 1;
  /** The limit on all unacknowledged messages, once an MQTT peer has been reached. */
  window = Infinity;
  /**
   * True if the remote broker has skipped the acknowledgement of a publish within the last hour.
   *
   * The bridge must resend such a message, and later messages could overtake it. So while this flag
   * is true, each topic has at most one stored message in flight. This limit is not needed if the
   * remote broker keeps each topic in order itself (`chained`).
   */
  skipping = false;
  parkings = 0;
  /** Undefined while the bridge is connected and during the first connection attempt. */
  whyDown: string | undefined;
  /** True while sending pauses, to check whether the peer has newer messages on the same topics. */
  holding = false;
  /** True while sending pauses, to check whether the peer has lost records. */
  checking = false;
  /** Returns true if an outbound message must be dropped, because it has lost a conflict. */
  hasLost: (message: Message) => boolean = () => false;
  /** Follows the last test of alerts. */
  trace: MessageTrace | undefined;
  sent = 0;
  received = 0;
  loopsSkipped = 0;
  readonly unsent: Record<UnsentCause, number> & { denied?: number; damage?: number } = {
    peer_refused: 0,
    broadcast_refused: 0,
    unmappable: 0,
    live_queue_full: 0,
    superseded: 0,
    expired: 0,
    keep_full: 0,
    retention: 0,
  };
  readonly unstored = { no_rule: 0, unmappable: 0, never_accepted: 0, queue_full: 0 };
  /** A reload hands it on to the bridge that replaces this one. */
  losses: BridgeLosses;
  lastDrop: string | undefined;
  /** When the alert about an oversized inbound message ends, in monotonic ms. */
  oversizedAlertUntil = -Infinity;
  /** When each cause of dropped messages was last logged, in monotonic milliseconds. */
  readonly #saidAt = new Map<string, number>();

  constructor(readonly settings: BridgeConfiguration, readonly context: Context) {
    this.addresses = new PeerAddresses(settings.peers);
    this.losses = new BridgeLosses(settings.name, context);
  }

  warn(msg: string, fields?: LogFields): void {
    this.context.log.warn(msg, { bridge: this.settings.name, ...fields });
  }

  notSent(cause: keyof BridgeContext["unsent"], topic: string, reason: string, count = 1): void {
    const total = this.unsent[cause] = (this.unsent[cause] ?? 0) + count;
    if (!this.#due(`out ${cause}`, topic, reason)) return;
    this.warn("a bridge did not send a record", { cause, topic, reason, total });
  }

  lostToDamage(topic: string, count: number): void {
    this.notSent("damage", topic, "a damaged database lost records before they were sent", count);
  }

  /** Returns true, and counts a drop, if the ACL leaves out a message of this local topic. */
  skips(topic: string, clientId: string): boolean {
    if (this.rightTo(topic, clientId) !== "skip") return false;
    this.notSent("denied", topic, UNREADABLE);
    return true;
  }

  notStored(cause: keyof BridgeContext["unstored"], topic: string, reason: string): void {
    const total = ++this.unstored[cause];
    if (!this.#due(`in ${cause}`, topic, reason)) return;
    this.warn("a bridge did not store a record", { cause, topic, reason, total });
  }

  /** Counts an inbound message that exceeds `limits.max_message_size`, and alerts the operator. */
  discardedOversized(topic: string, why: string): void {
    this.notStored("never_accepted", topic, why);
    this.oversizedAlertUntil = this.context.clock.monotonic() + OVERSIZED_ALERT_MS;
    if (!this.#mayLog("oversized")) return;
    this.callOperator(`a message on ${topic} was discarded, and the bridge goes on: ${why}`);
  }

  get alertsOversized(): boolean {
    return this.context.clock.monotonic() < this.oversizedAlertUntil;
  }

  parked(filter: string, topic: string, reason: string): void {
    const total = ++this.parkings;
    if (this.#mayLog("parked")) {
      this.warn(
        "the peer of a bridge keeps refusing a record; only its topic waits, and the bridge tries again",
        { filter, topic, reason, total },
      );
    }
  }

  /** Returns false, and logs nothing, if this error was already logged within the last minute. */
  reportStoppedTopic(topic: string, refusal: string): boolean {
    if (!this.#mayLog("stopped")) return false;
    this.callOperator(`the topic ${topic} is parked, and the other topics go on: ${refusal}`);
    return true;
  }

  callOperator(reason: string): void {
    const fields = { bridge: this.settings.name, peer: this.addresses.current.text, reason };
    this.context.log.error("a bridge has stopped and needs a person", fields);
  }

  #due(kind: string, topic: string, reason: string): boolean {
    this.lastDrop = `${topic}: ${reason}`;
    return this.#mayLog(kind);
  }

  #mayLog(kind: string): boolean {
    const now = this.context.clock.monotonic();
    if (now - (this.#saidAt.get(kind) ?? -Infinity) < SAID_EVERY_MS) return false;
    this.#saidAt.set(kind, now);
    return true;
  }
}

/** The minimum time between two warnings of one kind. */
const SAID_EVERY_MS = 60_000;

/**
 * How long `saguin_bridge_stopped` stays 1 after an oversized inbound message, in ms. The time
 * covers several scrapes, so that an alert rule can fire.
 */
const OVERSIZED_ALERT_MS = 15 * 60_000;

export const UNREADABLE = "acl_file does not let the local_user read it";
export const NO_TOPIC = "its rule makes an empty topic of it, or one that begins with $";
