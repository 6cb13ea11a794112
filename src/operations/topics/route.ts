/**
 * The `topics` route, which returns one level of the topic tree, or all topics that match a filter.
 */
import type { Configuration } from "../../config/configuration.ts";
import type { Settings } from "../../config/settings.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { filterFault, levelEnd, matches } from "../../topics/filter.ts";
import { HttpError, type HttpRequest, type HttpResponse } from "../../listeners/http/message.ts";
import { Listing, visitAll } from "../v1/listing.ts";
import { memory } from "../../platform/memory/account.ts";
import { payloadFields, PREVIEW_BYTES } from "../v1/payload.ts";
import { type SeenTopic, SeenTopics } from "./seen.ts";
import { TreeLoader } from "./tree_loader.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import type { OperationsCore } from "../core.ts";
import { endsWithin } from "../../platform/async/waiting.ts";

export const MESSAGE_ROUTES = ["last", "records", "series", "csv", "suggestion", "stored"] as const;

export type MessageRoute = typeof MESSAGE_ROUTES[number];

const SHAPE = {
  texts: ["topic"],
  figures: ["below", "per_minute", "messages", "at"],
  order: ["topic"],
};

/** The first request waits this long for stored messages, then returns the topics loaded so far. */
const TIMEOUT_MS = 50;

/** The statistics of a topic, summed with those of all topics below it. */
class TopicBranch {
  below = 0;
  per_minute = 0;
  messages = 0;
  at = -Infinity;
  own: SeenTopic | undefined;

  constructor(readonly topic: string) {}

  add(seen: SeenTopic, now: number): this {
    if (seen.topic.length === this.topic.length) this.own = seen;
    else this.below++;
    this.per_minute += seen.perMinute(now);
    this.messages += seen.messages;
    this.at = Math.max(this.at, seen.at);
    return this;
  }
}

type VisitTopics = (each: (seen: SeenTopic) => void) => Promise<void>;

export class TopicsRoute {
  readonly #seen: SeenTopics;
  #stored: "unread" | "reading" | "read" | Error = "unread";
  readonly #loader: TreeLoader;

  /**
   * Starts recording every accepted publish for the topic tree, whose memory limit is `mostBytes`.
   */
  constructor(
    private readonly broker: OperationsCore,
    private readonly ingest?: () => Ingest | undefined,
    mostBytes?: number,
  ) {
    this.#seen = new SeenTopics(broker.context, mostBytes);
    this.#loader = new TreeLoader(broker, this.#seen, ingest);
    broker.publisher.observe(this.#seen);
    memory.add({
      name: "topic_tree",
      measure: (report) => report(this.#seen.bytes, "broker", "page"),
    });
  }

  /** True if the tree may lack some topics. */
  get overflowed(): boolean {
    return this.#seen.overflowed || this.#loader.partlyRead.length > 0;
  }

  /** True if `loadMessages` may have left out a retained announcement. */
  get lacksRetained(): boolean {
    return this.#seen.overflowed || this.#loader.hasDiscovery;
  }

  /** Resolves when the retained messages and the channels' topics are in the tree. */
  loadMessages(): Promise<void> {
    return this.#loader.messages();
  }

  last(topic: string): SeenTopic | undefined {
    return this.#seen.topics.get(topic);
  }

  /** The time of the tree's topics. */
  get now(): number {
    return this.#seen.now;
  }

  lists(topic: string): boolean {
    return this.#seen.topics.has(topic);
  }

  /** @param reads tells which topics the caller may see, unless it may see all */
  async about(
    route: MessageRoute,
    request: HttpRequest,
    settings: Settings,
    storage: Configuration["storage"],
    reads?: (topic: string) => boolean,
  ) {
    const { TopicRequest } = await import("./one_topic.ts");
    if (route === "suggestion") await this.#beginReading();
    const tables = this.ingest?.()?.store;
    return await new TopicRequest(
      this.broker,
      this.#seen,
      tables,
      request,
      settings,
      storage,
      reads,
    )
      .answer(route);
  }

  /** @param reads tells which topics the caller may see, unless it may see all */
  async answer(query: URLSearchParams, reads?: (topic: string) => boolean): Promise<HttpResponse> {
    const { clock } = this.broker.context;
    await this.#beginReading();
    const loading = this.#stored !== "read";
    const listing = new Listing<TopicBranch>(query, SHAPE, clock);
    const { topics, now } = this.#seen;
    const prefix = query.has("below") ? `${query.get("below")}/` : "";
    const visit: VisitTopics = (each) =>
      visitAll(topics.values(), clock, (seen) => {
        if (reads?.(seen.topic) === false) return;
        listing.total++;
        each(seen);
      });
    if (listing.filters) await this.#search(listing, visit, prefix, query.get("filter")!.trim());
    else await this.#level(listing, visit, prefix);
    const wallMs = toMilliseconds(clock.wall());
    const gaps = { loading, overflowed: this.overflowed, partly_read: this.#loader.partlyRead };
    return listing.answer(gaps, ({ own, at, per_minute, ...branch }) => ({
      ...branch,
      per_minute: Math.round(10 * per_minute) / 10,
      at: new Date(wallMs - 1_000 * (now - at)),
      ...own && {
        channel: this.broker.routes.holder(own.topic)?.name ?? null,
        bytes: own.bytes,
        ...payloadFields(own.payload.subarray(0, PREVIEW_BYTES), own.bytes),
      },
    }));
  }

  /** Visits each topic, with the Unix time of its last message in milliseconds. */
  async visitLast(each: (seen: SeenTopic, atMs: number) => void): Promise<void> {
    await this.#beginReading();
    await this.visitKnown(each);
  }

  /** Is like `visitLast`, but loads nothing. */
  async visitKnown(each: (seen: SeenTopic, atMs: number) => void): Promise<void> {
    const { clock } = this.broker.context;
    const { topics, now } = this.#seen;
    const wallMs = toMilliseconds(clock.wall());
    await visitAll(topics.values(), clock, (seen) => each(seen, wallMs - 1_000 * (now - seen.at)));
  }

  /** Called after an operator has deleted the stored data of these topics. */
  forget(filter: string): Promise<void> {
    return this.#seen.drop(({ topic }) => matches(filter, topic));
  }

  #search(
    listing: Listing<TopicBranch>,
    visit: VisitTopics,
    prefix: string,
    filter: string,
  ): Promise<void> {
    const wild = /[+#]/.test(filter);
    const fault = wild ? filterFault(filter) : undefined;
    if (fault !== undefined) throw new HttpError(400, fault);
    return visit((seen) => {
      const found = wild ? matches(filter, seen.topic) : listing.matches(seen);
      if (found && seen.topic.startsWith(prefix)) {
        listing.keep(new TopicBranch(seen.topic).add(seen, this.#seen.now));
      }
    });
  }

  async #level(listing: Listing<TopicBranch>, visit: VisitTopics, prefix: string): Promise<void> {
    const { clock } = this.broker.context;
    const branches = new Map<string, TopicBranch>();
    await visit((seen) => {
      if (!seen.topic.startsWith(prefix)) return;
      const topic = seen.topic.slice(0, levelEnd(seen.topic, prefix.length));
      const branch = branches.getOrInsertComputed(topic, () => new TopicBranch(topic));
      branch.add(seen, this.#seen.now);
    });
    await visitAll(branches.values(), clock, (branch) => listing.keep(branch));
  }

  /** If an earlier load failed, throws its error once; the next call then starts a new load. */
  async #beginReading(): Promise<void> {
    const state = this.#stored;
    if (typeof state === "object") {
      this.#stored = "unread";
      throw state;
    }
    if (state !== "unread") return;
    this.#stored = "reading";
    const reading = this.#loader.all().then(
      () => this.#stored = "read",
      (error) => this.#stored = error,
    );
    await endsWithin(reading, TIMEOUT_MS, this.broker.context.timers);
  }
}
