/** Decides whether a channel takes a record. The limits are those of a publish. */
import { isUtf8 } from "node:buffer";
import { restoreJobProperties } from "../../amqp/crossing/job_properties.ts";
import { EMPTY_TABLE } from "../../amqp/wire/table.ts";
import { CONTROL_CHARACTER, inProperties } from "../../broker/control_characters.ts";
import { RESERVED_PREFIX } from "../../broker/session/delivery.ts";
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import { type Message, utf8Length } from "../../storage/record.ts";
import { levels } from "../../topics/filter.ts";
import { holdersOf, type TopicHolders } from "../../topics/holder.ts";
import { cited } from "../reading.ts";

/** The broker adds these User Properties to a delivery, so a stored one would contradict them. */
const LABELS = /^saguin-(id|offset|timestamp|channel|attempt|via|place)$/;

export class RecordAdmission {
  readonly #holders: TopicHolders<ChannelConfiguration>;

  constructor(
    private readonly configuration: Configuration,
    private readonly channel: ChannelConfiguration,
  ) {
    this.#holders = holdersOf(configuration.channels);
  }

  /** A JSON string can need six characters for each byte. The cap is the runtime's longest string. */
  get longestLine(): number {
    const { maxMessageSize, maxHeaderBytes } = this.configuration.limits;
    return Math.min(6 * (maxMessageSize + maxHeaderBytes) + 2 ** 21, 2 ** 29 - 2 ** 20);
  }

  /** Returns why the channel does not take the message. */
  fault(message: Message): string | undefined {
    return this.#topicFault(message.topic) ?? this.#headerFault(message) ??
      this.#contentFault(message);
  }

  #topicFault(topic: string): string | undefined {
    const { channel, configuration: { limits: { maxTopicLength, maxTopicLevels } } } = this;
    const holder = this.#holders.holder(topic);
    if (holder !== channel) {
      const place = holder === undefined
        ? `, which has ${channel.filters.join(" and ")}`
        : `; it belongs to channel ${holder.name}`;
      return `the topic ${cited(topic)} is outside channel ${channel.name}${place}`;
    }
    // The topic of a dead letter has one level more than that of its job.
    if (channel.type === "append" && channel.deadLetterOf !== undefined) return undefined;
    if (utf8Length(topic) > maxTopicLength) {
      return `the topic is longer than limits.max_topic_length (${maxTopicLength})`;
    }
    if (levels(topic) <= maxTopicLevels) return undefined;
    return `the topic has more levels than limits.max_topic_levels (${maxTopicLevels})`;
  }

  #headerFault(message: Message): string | undefined {
    const { maxHeaderCount, maxHeaderBytes } = this.configuration.limits;
    let count = 0;
    let bytes = 0;
    for (const [name, value] of message.headers) {
      if (LABELS.test(name)) return `the User Property ${cited(name)} is reserved`;
      // The limits are for publishers, and not for what the broker stores with a message.
      if (name.startsWith(RESERVED_PREFIX)) continue;
      count++;
      bytes += utf8Length(name) + utf8Length(value);
    }
    if (count > maxHeaderCount) {
      return `it has more User Properties than limits.max_header_count (${maxHeaderCount})`;
    }
    if (bytes > maxHeaderBytes) {
      return `its User Properties are larger than limits.max_header_bytes (${maxHeaderBytes})`;
    }
    try {
      restoreJobProperties(message, {}, EMPTY_TABLE);
      return undefined;
    } catch {
      return "its AMQP properties are garbled";
    }
  }

  #contentFault({ topic, payload, properties, headers }: Message): string | undefined {
    const { limits: { maxMessageSize }, mqtt } = this.configuration;
    if (payload.length > maxMessageSize) {
      return `the payload is larger than limits.max_message_size (${maxMessageSize})`;
    }
    if (properties.payloadFormat === 1 && !isUtf8(payload)) {
      return "payload_format_indicator is 1, and the payload is not UTF-8";
    }
    if (mqtt.controlCharacters !== "refuse") return undefined;
    if (!CONTROL_CHARACTER.test(topic) && !inProperties(properties, headers)) return undefined;
    return "it has a control character, and broker.mqtt.control_characters is refuse";
  }
}
