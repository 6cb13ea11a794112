import type { Context } from "../broker/context.ts";
import type { BridgeConfiguration } from "../config/bridges.ts";
import type { LogFields } from "../platform/log.ts";

/** What every part of one bridge is given: its settings, its counters and its voice in the log. */
export class BridgeContext {
  /** The broker stops: nothing more is asked of a store. */
  stopped = false;
  connected = false;
  /** The peer stores no record before the one that it follows, so a topic need not wait for answers. */
  chained = false;
  /** Why the link is down; undefined while it is up, and during the first attempt. */
  whyDown: string | undefined;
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
  /** Why something was dropped last. */
  lastDrop: string | undefined;
  /** When each cause of drops was last written to the log. */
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

  #due(kind: string, topic: string, reason: string): boolean {
    this.lastDrop = `${topic}: ${reason}`;
    const now = this.context.clock.monotonic();
    if (now - (this.#saidAt.get(kind) ?? -Infinity) < SAID_EVERY_MS) return false;
    this.#saidAt.set(kind, now);
    return true;
  }
}

/** Drops of one cause are one line in this time, with their total. */
const SAID_EVERY_MS = 60_000;

export const NO_TOPIC = "its rule makes an empty topic of it, or one that begins with $";
