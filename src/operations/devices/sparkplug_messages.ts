/** Reads the last messages of Sparkplug nodes and devices that no table decodes. */
import { decodeSparkplug, unstoredBirths } from "../../ingest/payloads/sparkplug.ts";
import type { Pace } from "../../platform/async/pace.ts";
import { sparkplugSender } from "../../ingest/facts/sender.ts";
import type { SeenTopic } from "../topics/seen.ts";
import { fieldsOf } from "./message.ts";
import type { DeviceSource } from "./source.ts";

interface SparkplugDocument {
  readonly timestamp?: number;
  readonly seq?: number;
  readonly metrics?: { readonly bdSeq?: unknown };
}

export class SparkplugMessages {
  readonly #topics = new Map<string, readonly [seen: SeenTopic, atMs: number]>();

  /** @param longest the most bytes of a payload that the caller may see */
  constructor(private readonly longest: number) {}

  add(seen: SeenTopic, atMs: number): void {
    this.#topics.set(seen.topic, [seen, atMs]);
  }

  async sources(pace: Pace): Promise<DeviceSource[]> {
    const sources: DeviceSource[] = [];
    for (const [topic, [seen, atMs]] of this.#topics) {
      const sender = sparkplugSender(topic)!;
      const decoded = () => this.#decoded(sender.topicOf("BIRTH"), topic);
      const mayHaveDied = sender.deaths.some((each) => this.#topics.has(each));
      const [birth, own] = mayHaveDied ? decoded() : [];
      const isWill = topic === sender.deaths[1];
      const [born, died] = [birth, own].map((each) => each?.metrics?.bdSeq);
      const wasReborn = this.#topics.get(sender.topicOf("BIRTH"))?.[0].messages !== 1;
      sources.push({
        topic,
        atMs,
        traits: { form: "keys" },
        signs: [],
        // The tree counts in seconds. A Will is dated when its node connects, so it wins a tie.
        order: [seen.at, isWill ? Infinity : own?.timestamp ?? 0, own?.seq ?? 0],
        isOutdated: isWill && wasReborn && born !== undefined && died !== undefined &&
          born !== died,
        unreadBeforeMs: seen.messages > 1 ? atMs : 0,
        values: () =>
          Array.from(fieldsOf(topic, decoded()[1]), ([field, value]) => ({ field, value, atMs })),
      });
      await pace.yieldIfDue();
    }
    return sources;
  }

  /** Decodes the last messages of these topics in turn, since a birth names the metrics of the next. */
  #decoded(...topics: string[]): (SparkplugDocument | undefined)[] {
    const births = unstoredBirths();
    return topics.map((topic) => {
      const [seen] = this.#topics.get(topic) ?? [];
      if (!seen || seen.bytes > Math.min(seen.payload.length, this.longest)) return undefined;
      try {
        return JSON.parse(decodeSparkplug(seen.payload, topic, births).docs.at(-1) ?? "{}");
      } catch {
        // A payload that is no Sparkplug still shows that its sender is there.
        return undefined;
      }
    });
  }
}
