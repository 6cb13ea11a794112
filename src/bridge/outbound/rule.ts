import type { Relays } from "../../broker/publishing/relays.ts";
import type { BridgeRule } from "../../config/bridges.ts";
import { LONGEST_FIELD_BYTES } from "../../mqtt/codec/primitives.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import { errorText } from "../../platform/log.ts";
import { type Message, utf8Length } from "../../storage/record.ts";
import { intersects } from "../../topics/filter.ts";
import { TopicMapping } from "../../topics/template.ts";
import { type BridgeContext, NO_TOPIC } from "../context.ts";
import type { BridgeLane } from "./lane.ts";

/** The most payload bytes that one source keeps in memory, unless a single message is larger. */
export const BYTES_IN_HAND = 8 * 1024 * 1024;

/** A source of messages for an outbound rule: a channel, or broadcasts. */
export interface BridgeSource {
  readonly lane: BridgeLane;
  /** An upper estimate of the number of messages that wait to be sent. */
  readonly lag: number;
  /** When the oldest waiting message was published. */
  readonly since: Nanoseconds | undefined;
  /** Called every second to retry failed work. */
  tick(): void;
}

/**
 * One outbound bridge rule. It decides which messages to forward and maps their topics for the
 * peer.
 */
export class OutboundRule {
  readonly sources: BridgeSource[] = [];
  /** The current storage error of each channel that is failing. */
  readonly failures = new Map<string, string>();
  readonly filter: string;
  /** The reader name under which the rule's positions are stored. */
  readonly reader: string;
  readonly #mapping: TopicMapping;
  readonly #ahead: readonly TopicMapping[];

  constructor(
    readonly settings: BridgeRule,
    earlier: readonly OutboundRule[],
    readonly deps: BridgeContext,
    private readonly relays: Relays,
  ) {
    const { filter, topic } = settings;
    this.filter = filter;
    this.reader = `bridge:${deps.settings.name} ${filter}${topic ? " " + topic : ""}`;
    this.#mapping = new TopicMapping(filter, topic);
    this.#ahead = earlier.map((rule) => rule.#mapping)
      .filter((other) => intersects(other.filter, filter));
  }

  /**
   * Returns true if this is the first rule that matches the message, and loop detection allows
   * forwarding it.
   */
  takes(message: Message): boolean {
    if (!this.carries(message.topic)) return false;
    if (this.relays.mayLeave(message)) return true;
    this.deps.loopsSkipped++;
    return false;
  }

  /** Returns true if this is the first outbound rule of its bridge that matches `topic`. */
  carries(topic: string): boolean {
    return this.#mapping.matches(topic) && !this.#ahead.some((rule) => rule.matches(topic));
  }

  /**
   * Returns the message with its topic mapped for the peer. If the mapped topic is invalid, counts
   * a drop and returns undefined.
   */
  addressed(message: Message): Message | undefined {
    const topic = this.#mapping.map(message.topic);
    if (topic === message.topic) return message;
    if (topic !== undefined && utf8Length(topic) <= LONGEST_FIELD_BYTES) {
      return { ...message, topic };
    }
    const reason = topic === undefined ? NO_TOPIC : "its rule makes a topic too long for MQTT";
    this.deps.notSent("unmappable", message.topic, reason);
  }

  /**
   * Runs a storage operation and returns true if it succeeded. A failure is logged once and kept in
   * `failures`, and the next tick retries.
   */
  async guarded(channel: string, work: () => Promise<void>): Promise<boolean> {
    const { log } = this.deps.context;
    try {
      await work();
      this.failures.delete(channel);
      return true;
    } catch (cause) {
      const error = errorText(cause);
      if (!this.failures.has(channel)) {
        log.error("a bridge cannot use a store and tries again", {
          reader: this.reader,
          channel,
          error,
        });
      }
      this.failures.set(channel, error);
      return false;
    }
  }
}
