import type { Context } from "../broker/context.ts";
import type { BridgeConfiguration } from "../config/bridges.ts";
import type { LogFields } from "../platform/log.ts";
import type { Message } from "../storage/record.ts";

/** The state that all parts of one bridge share: its settings, counters and logging. */
export class BridgeContext {
  /** True once the broker is shutting down. No new storage operations may start. */
  stopped = false;
  connected = false;
  /**
   * True if the bridge may send several messages of one topic without waiting for each
   * acknowledgement. This requires the remote broker to be a saguin broker. After refusing one
   * message, saguin also refuses the topic's later messages, so that they cannot overtake it.
   */
  chained = false;
  /** The number of messages of one topic that may be in flight if `chained` is false. */
  perTopic = 1;
  /** True for an hour after the peer has left a publish unanswered. Each topic is then serial. */
  skipping = false;
  /** The number of times that a topic was parked since the broker started. */
  parkings = 0;
  /**
   * The reason why the bridge is not connected to its peer. Undefined while it is connected and
   * during the first connection attempt.
   */
  whyDown: string | undefined;
  /** True while the bridge sends nothing, because it looks for conflicts with the peer's values. */
  holding = false;
  /** Returns true if an unsent value must be dropped, because the peer has a newer value. */
  hasLost: (message: Message) => boolean = () => false;
  sent = 0;
  received = 0;
  loopsSkipped = 0;
  readonly unsent = {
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
  /** The topic of the last dropped message, and the reason. */
  lastDrop: string | undefined;
  /** When each cause of dropped messages was last logged, in monotonic milliseconds. */
  readonly #saidAt = new Map<string, number>();

  constructor(readonly settings: BridgeConfiguration, readonly context: Context) {}

  warn(msg: string, fields?: LogFields): void {
    this.context.log.warn(msg, { bridge: this.settings.name, ...fields });
  }

  notSent(cause: keyof BridgeContext["unsent"], topic: string, reason: string, count = 1): void {
    const total = this.unsent[cause] += count;
    if (!this.#due(`out ${cause}`, topic, reason)) return;
    this.warn("a bridge did not send a record", { cause, topic, reason, total });
  }

  notStored(cause: keyof BridgeContext["unstored"], topic: string, reason: string): void {
    const total = ++this.unstored[cause];
    if (!this.#due(`in ${cause}`, topic, reason)) return;
    this.warn("a bridge did not store a record", { cause, topic, reason, total });
  }

  /** Counts a topic that is parked, and logs it at most once a minute. */
  parked(filter: string, topic: string, reason: string): void {
    const total = ++this.parkings;
    if (this.#mayLog("parked")) {
      this.warn("a bridge parks a topic", { filter, topic, reason, total });
    }
  }

  /**
   * Logs the error that monitoring uses to find a bridge that may need an operator. Returns false
   * if the error was already logged within the last minute.
   */
  reportStoppedTopic(topic: string, refusal: string): boolean {
    if (!this.#mayLog("stopped")) return false;
    const { name: bridge, peer } = this.settings;
    const reason = `the topic ${topic} is parked, and the other topics go on: ${refusal}`;
    const fields = { bridge, peer: peer.text, reason };
    this.context.log.error("a bridge has stopped and needs a person", fields);
    return true;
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

/**
 * The minimum time in ms between two warnings about dropped messages. Each cause of drops is
 * limited separately.
 */
const SAID_EVERY_MS = 60_000;

export const NO_TOPIC = "its rule makes an empty topic of it, or one that begins with $";
