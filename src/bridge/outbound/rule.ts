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

/** What one source holds in memory at most, unless a single message is larger. */
export const BYTES_IN_HAND = 8 * 1024 * 1024;

/** One place that a rule takes messages from. */
export interface BridgeSource {
  readonly lane: BridgeLane;
  /** Messages that wait, at most. */
  readonly lag: number;
  /** When the oldest of them was published. */
  readonly since: Nanoseconds | undefined;
  /** Called every second: what failed is tried again. */
  tick(): void;
}

/** One outbound rule: which messages are its own, and what they are called at the peer. */
export class OutboundRule {
  readonly sources: BridgeSource[] = [];
  /** By channel, while its store fails. */
  readonly failures = new Map<string, string>();
  readonly filter: string;
  /** The name of its positions. */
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

  /** True for a message that this rule matches first, and that may leave. */
  takes(message: Message): boolean {
    if (!this.carries(message.topic)) return false;
    if (this.relays.mayLeave(message)) return true;
    this.deps.loopsSkipped++;
    return false;
  }

  /** Whether it is the first rule of its bridge that `topic` matches. */
  carries(topic: string): boolean {
    return this.#mapping.matches(topic) && !this.#ahead.some((rule) => rule.matches(topic));
  }

  /** A message that it takes, as the peer gets it; undefined, and counted, if it has no topic there. */
  addressed(message: Message): Message | undefined {
    const topic = this.#mapping.map(message.topic);
    if (topic === message.topic) return message;
    if (topic !== undefined && utf8Length(topic) <= LONGEST_FIELD_BYTES) {
      return { ...message, topic };
    }
    const reason = topic === undefined ? NO_TOPIC : "its rule makes a topic too long for MQTT";
    this.deps.notSent("unmappable", message.topic, reason);
  }

  /** Runs work on a store; a failure is counted, said once, and left to the next tick. */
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
