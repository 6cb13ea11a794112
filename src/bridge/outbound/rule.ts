import type { Copying } from "../../broker/publishing/copies.ts";
import type { Relays } from "../../broker/peers/relays.ts";
import type { BridgeRule } from "../../config/resolve/bridges.ts";
import { LONGEST_FIELD_BYTES } from "../../mqtt/codec/primitives.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import { type BorrowedMessage, type Message, utf8Length } from "../../storage/record.ts";
import { intersects } from "../../topics/filter.ts";
import { TopicMapping } from "../../topics/template.ts";
import { type BridgeContext, NO_TOPIC } from "../context.ts";
import { bridgeReader } from "../../storage/sessions/readers.ts";
import type { BufferBypass } from "./bypass.ts";
import type { KeptSource } from "./kept_source.ts";
import type { AddressedMessage, BridgeLane } from "./lane.ts";
import type { SentStream } from "./sent_stream.ts";

/** The payload that a rule loads from one channel or log. One larger message is still allowed. */
export const BYTES_IN_HAND = 8 * 1024 * 1024;

/** Supplies the messages that an outbound bridge rule forwards. */
export interface BridgeSource {
  readonly lane: BridgeLane;
  /** An upper estimate of the number of messages that wait to be sent. */
  readonly lag: number;
  readonly bytes: number;
  /** When the oldest waiting message was published. */
  readonly since: Nanoseconds | undefined;
  /** Called every second, so that the bridge retries any storage read or write that has failed. */
  tick(): void;
  /** `lag` and `since` without the held topics. Undefined if the source cannot count them apart. */
  readonly unheld?: Pick<BridgeSource, "lag" | "since">;
  /** The topics whose newest change is not forwarded yet. Only `latest` channels have this. */
  pendingTopics?(): ReadonlySet<string>;
  /** Returns true if `topic` is one of `pendingTopics`. Only `latest` channels have this. */
  holds?(topic: string): boolean;
}

/** Returns the name under which channels store the read position of a rule. */
export function readerOf(bridge: string, { filter, topic }: { filter: string; topic?: string }) {
  return bridgeReader(`${bridge} ${filter}${topic ? " " + topic : ""}`);
}

/** Returns true if the bridge named `bridge` has received `message` from its peer. */
export function cameOver(bridge: string, { bridge: path }: BorrowedMessage): boolean {
  return path.startsWith(bridge) && (path.length === bridge.length || path[bridge.length] === "@");
}

/** Returns true if a rule of an MQTT bridge can forward `message` without causing a loop. */
export function mayCross(
  bridge: string,
  { relay }: Pick<BridgeRule, "relay">,
  relays: Relays,
  message: BorrowedMessage,
): boolean {
  return relays.mayLeave(message) ||
    relay && !cameOver(bridge, message) && !relays.returned(message.bridge);
}

export class OutboundRule {
  readonly sources: BridgeSource[] = [];
  /** One for each `append` channel. */
  readonly streams: SentStream[] = [];
  /** The current storage errors, by channel name. */
  readonly failures = new Map<string, string>();
  readonly filter: string;
  /** Channels store the rule's read position under this name. */
  readonly reader: string;
  readonly latest = new Map<string, BridgeSource>();
  ordinary: BridgeSource | undefined;
  /** The buffers that it reads, unless it has a written `keep`. */
  defaultBuffers: readonly KeptSource[] = [];
  bypass: BufferBypass | undefined;
  /** Undefined if a channel takes every topic that the rule matches. */
  copying: Copying | undefined;
  /** The functions that detach the rule's sources from their channels. */
  readonly closers: (() => void)[] = [];
  /** True if the bridge rule resumed forwarding from a stored read position. */
  resumed = false;
  /** Called with the topic of each message that this bridge rule accepts for forwarding. */
  onTake: ((topic: string) => void) | undefined;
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
    this.reader = readerOf(deps.settings.name, settings);
    this.#mapping = new TopicMapping(filter, topic);
    this.#ahead = earlier.map((rule) => rule.#mapping)
      .filter((other) => intersects(other.filter, filter));
  }

  takes(message: BorrowedMessage): boolean {
    if (!this.carries(message.topic)) return false;
    this.onTake?.(message.topic);
    if (this.mayLeave(message)) return true;
    this.deps.loopsSkipped++;
    return false;
  }

  /**
   * Returns true if forwarding `message` cannot cause a loop. A message that arrived over another
   * bridge is forwarded only if the rule has `relay` set and the message has not passed through
   * this broker before. Nothing comes back over a webhook, so it forwards every message.
   */
  mayLeave(message: BorrowedMessage): boolean {
    const { name, webhook } = this.deps.settings;
    return webhook !== undefined || mayCross(name, this.settings, this.relays, message);
  }

  /** The filters of the earlier rules that take some of this one's topics. */
  get filtersAhead(): string[] {
    return this.#ahead.map(({ filter }) => filter);
  }

  /** True if this rule's topics overlap with those of an earlier rule of the same bridge. */
  get shadowed(): boolean {
    return this.#ahead.length > 0;
  }

  /** The sources that send retained messages and the values of `latest` channels. */
  get valueSources(): BridgeSource[] {
    return [...this.latest.values(), ...this.ordinary === undefined ? [] : [this.ordinary]];
  }

  /** @param channel a `latest` channel, or undefined for ordinary topics */
  valueSource(channel: { readonly name: string } | undefined): BridgeSource | undefined {
    return channel === undefined ? this.ordinary : this.latest.get(channel.name);
  }

  close(): void {
    for (const close of this.closers.splice(0)) close();
  }

  /** Returns true if this is the first outbound rule of its bridge that matches `topic`. */
  carries(topic: string): boolean {
    return this.#mapping.matches(topic) && !this.#ahead.some((rule) => rule.matches(topic));
  }

  /** Returns the name that `topic` has at the other broker, or undefined if it has no valid name. */
  remoteTopic(topic: string): string | undefined {
    return this.#mapping.map(topic);
  }

  /** If the new topic is invalid, counts the message as dropped and returns undefined. */
  addressed(message: Message): AddressedMessage | undefined {
    const { maxQos = 2 } = this.settings;
    if (message.qos > maxQos) message = { ...message, qos: maxQos };
    // A receiver over HTTP reserves no topics, so even those below `$SYS` stay as they are.
    if (this.deps.settings.webhook && this.settings.topic === undefined) return message;
    const topic = this.#mapping.map(message.topic);
    if (topic === message.topic) return message;
    if (topic !== undefined && utf8Length(topic) <= LONGEST_FIELD_BYTES) {
      return { ...message, topic, localTopic: message.topic };
    }
    const reason = topic === undefined ? NO_TOPIC : "its rule makes a topic too long for MQTT";
    this.deps.notSent("unmappable", message.topic, reason);
  }

  /**
   * Runs the storage operation `work` on `channel`, and returns true if it succeeded. A failure is
   * logged once and remembered for the bridge's status report. The caller retries later.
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
