/** Reads the last messages of the topic tree as sources of devices. */
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";
import { Pace } from "../../platform/async/pace.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { influxLines, parsedPayload, valuesIn } from "../topics/fields.ts";
import type { SeenTopic } from "../topics/seen.ts";
import { mayBeOfDevice } from "./levels.ts";
import { fieldsOf, type FieldValues, type MessageTraits, traitsOf } from "./message.ts";
import { fieldName } from "./ranking.ts";
import { isSign } from "./signs.ts";
import type { DeviceSource, LastValue } from "./source.ts";
import { SparkplugMessages } from "./sparkplug_messages.ts";

export type TimedTopic = readonly [seen: SeenTopic, atMs: number];

/** An AMQP client can send jobs and readings to the same exchange, so only a name tells them apart. */
const JOB = /(^|\/)(jobs?|tasks?)(\/|$)/i;

/** Only the traits are kept, since a tree can have far more topics than a page has lines. */
class LastMessage implements DeviceSource {
  readonly traits: MessageTraits;
  readonly signs: readonly LastValue[];
  readonly #messages: number;
  readonly #at: number;

  /** @param longest the most bytes of a payload that the caller may see */
  constructor(private readonly seen: SeenTopic, readonly atMs: number, readonly longest: number) {
    this.#messages = seen.messages;
    this.#at = seen.at;
    const document = this.#document();
    this.traits = traitsOf(seen.topic, document);
    this.signs = this.#valuesOf(document)
      .filter(({ field }) => isSign(fieldName(seen.topic, field)));
  }

  get topic(): string {
    return this.seen.topic;
  }

  get isCurrent(): boolean {
    return this.#messages === this.seen.messages && this.#at === this.seen.at;
  }

  values(): LastValue[] {
    return this.#valuesOf(this.#document());
  }

  #document(): unknown {
    const { bytes, payload } = this.seen;
    return bytes <= Math.min(payload.length, this.longest) ? parsedPayload(payload) : undefined;
  }

  #valuesOf(document: unknown): LastValue[] {
    const { topic, payload } = this.seen;
    const fields: FieldValues = influxLines(payload, document)
      ? valuesIn(payload)
      : fieldsOf(topic, document);
    return Array.from(fields, ([field, value]) => ({ field, value, atMs: this.atMs }));
  }
}

export class TreeSources {
  /** Null stands for a topic that is no device's. */
  readonly #known = new WeakMap<SeenTopic, LastMessage | null>();

  constructor(private readonly clock: Clock) {}

  /** @param longest the most bytes of a payload that the caller may see */
  async of(topics: readonly TimedTopic[], longest: number): Promise<DeviceSource[]> {
    const pace = new Pace(this.clock);
    const sparkplug = new SparkplugMessages(longest);
    const sources: DeviceSource[] = [];
    for (const [seen, atMs] of topics) {
      let source = this.#known.get(seen);
      if (source === undefined && !mayBeOfDevice(seen.topic)) this.#known.set(seen, source = null);
      if (source === null) continue;
      if (source === undefined && readSparkplugTopic(seen.topic).kind) {
        sparkplug.add(seen, atMs);
        continue;
      }
      if (seen.bytes === 0 && seen.retain || seen.hasAmqpSender && JOB.test(seen.topic)) continue;
      if (!source?.isCurrent || source.longest !== longest) {
        this.#known.set(seen, source = new LastMessage(seen, atMs, longest));
        await pace.yieldIfDue();
      }
      sources.push(source);
    }
    return sources.concat(await sparkplug.sources(pace));
  }
}
