/** Fills the topic tree with what was stored before the start. */
import type { Ingest } from "../../ingest/ingest.ts";
import { Pace } from "../../platform/async/pace.ts";
import { untilItWorks } from "../../platform/async/retry.ts";
import { ageOf, toMilliseconds } from "../../platform/time/clock.ts";
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import type { StoredRecord } from "../../storage/record.ts";
import type { OperationsCore } from "../core.ts";
import { addOlderTopics } from "./older_topics.ts";
import type { SeenTopics } from "./seen.ts";

/**
 * Retained and `latest` values are all loaded into the topic tree, batch by batch. From an `append`
 * channel, the newest batch is loaded in any case, and older records as far as limits allow.
 */
const BATCH = 128;
const BATCH_BYTES = 256 * 1024;

/** Home Assistant's announcements can outnumber the states of a house, which need the tree's room more. */
const isDiscovery = (topic: string) =>
  topic.endsWith("/config") && topic.includes("homeassistant/");

export class TreeLoader {
  /** The channels that may have topics which the tree lacks. */
  partlyRead: readonly string[] = [];
  /** True if `messages` has left out a retained announcement. */
  hasDiscovery = false;
  readonly #newest = untilItWorks(() => this.#readNewest(false));
  readonly #discovery = untilItWorks(() => this.#readNewest(true));
  readonly #older = untilItWorks(() => this.#readOlder());

  constructor(
    private readonly broker: OperationsCore,
    private readonly seen: SeenTopics,
    private readonly ingest?: () => Ingest | undefined,
  ) {}

  async all(): Promise<void> {
    if (await this.#newest()) await this.#readRows();
    await this.#older();
    if (this.hasDiscovery) await this.#discovery();
  }

  /** Leaves out the tables and the retained announcements, for a caller that reads them itself. */
  async messages(): Promise<void> {
    await this.#newest();
    await this.#older();
  }

  /** Returns false if the tree is full. */
  async #readNewest(ofDiscovery: boolean): Promise<boolean> {
    const { clock } = this.broker.context;
    const pace = new Pace(clock);
    for await (const records of storedMessages(this.broker)) {
      const now = clock.wall();
      for (const { message: { topic, payload, timestamp } } of records) {
        const waits = isDiscovery(topic) && this.broker.routes.holder(topic)?.kind !== "append";
        this.hasDiscovery ||= waits;
        if (waits !== ofDiscovery) continue;
        if (!this.seen.stored(topic, payload, toMilliseconds(ageOf(timestamp, now)) / 1_000)) {
          return false;
        }
      }
      await pace.yieldIfDue();
    }
    return true;
  }

  async #readRows(): Promise<void> {
    const { seen, broker: { context: { clock } } } = this;
    const store = this.ingest?.()?.store;
    if (store === undefined) return;
    const { newestRows } = await import("./table_messages.ts");
    for await (const { topic, payload, atMs } of newestRows(store)) {
      const ageSeconds = Math.max(0, toMilliseconds(clock.wall()) - atMs) / 1_000;
      const known = seen.topics.get(topic);
      if (known !== undefined && seen.now - known.at <= ageSeconds + 1) continue;
      if (!seen.stored(topic, payload, ageSeconds)) return;
    }
  }

  async #readOlder(): Promise<void> {
    const { routes, context: { clock } } = this.broker;
    const channels = [...routes.placements()].flatMap((each) =>
      each.deadLetter ? [] : each.channel
    );
    this.partlyRead = await addOlderTopics(channels, this.seen, clock);
  }
}

async function* storedMessages(
  { publisher, routes }: OperationsCore,
): AsyncIterable<readonly StoredRecord[]> {
  const channels = [...routes.placements()].filter(({ deadLetter }) => !deadLetter);
  for (const channel of [undefined, ...channels.map(({ channel }) => channel)]) {
    const store = channel?.store ?? publisher.destinations.retained;
    if (store.kind === "latest") {
      if (store.size() === 0) continue;
      const scan = store.scan("#", 0, false);
      for (let values; (values = await scan.next(BATCH)).length > 0;) {
        yield values.filter(({ message }) =>
          channel?.kind === "latest" ? channel.holds(message.topic) : !routes.holder(message.topic)
        );
      }
    } else if (store.kind === "append") {
      for (let end = store.next(), from = Math.max(store.floor(), end - BATCH); from < end;) {
        const read = await store.readFrom(from, end - from, BATCH_BYTES);
        if (read.belowFloor || read.records.length === 0) break;
        yield read.records.filter(({ message }) => message.topic !== ERASED_TOPIC);
        from += read.records.length;
      }
    }
  }
}
