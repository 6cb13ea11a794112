/** Answers `messages/suggestion`. It samples the topic and its siblings, and chooses the table. */
import { Buffer } from "node:buffer";
import type { Configuration } from "../../config/configuration.ts";
import { type RouteKeys, tableWithRoutes } from "../../config/edits/route_keys.ts";
import { ownTables } from "../../config/edits/saved.ts";
import type { ValueKey } from "../../config/ingest/single_values.ts";
import { routesByTable, routesIn, type Settings } from "../../config/settings.ts";
import { HttpError } from "../../listeners/http/message.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { matches } from "../../topics/filter.ts";
import type { OperationsCore } from "../core.ts";
import { visitAll } from "../v1/listing.ts";
import { isStatusTopic } from "./choice.ts";
import type { EarlierMessage } from "./earlier_messages.ts";
import { formerTable, readStored } from "./former_table.ts";
import { type GrownTable, grownTable } from "./grown_table.ts";
import { formOf, type MessageForm, NearestForm, type PayloadStart } from "./message_form.ts";
import type { ReceivedPayload } from "./payload_layout.ts";
import { periodMsOf, removedRoutes } from "./removed_routes.ts";
import type { SeenTopic, SeenTopics } from "./seen.ts";
import { filterLevels, isNeighbour, isOfShelly, type Siblings, siblingsOf } from "./siblings.ts";
import { SingleValueTable } from "./single_value_table.ts";
import { isStatusFilterOf, StatusFilter } from "./status_filter.ts";
import type { WantedField } from "./suggested_columns.ts";
import {
  DAY_MS,
  diskUse,
  linesToPaste,
  ROLLUP_DAYS,
  ROW_DAYS,
  suggestRoute,
  tableProviderOf,
  type TopicTraffic,
} from "./suggestion.ts";

/** The number of topics among which a topic's siblings are sought, and of those that are sampled. */
const MOST_NEIGHBOURS = 2_000;
const SAMPLE_TOPICS = 100;
const SIBLING_BYTES = 16 * 1024;

function isWhole({ payload, bytes }: SeenTopic): boolean {
  return bytes > 0 && bytes <= SIBLING_BYTES && payload.length === bytes;
}

export class SuggestionRequest {
  readonly #topic: string;
  readonly #now: number;

  constructor(
    private readonly broker: OperationsCore,
    private readonly seen: SeenTopics,
    private readonly query: URLSearchParams,
    private readonly settings: Settings,
    private readonly storage: Configuration["storage"],
    private readonly reads: (topic: string) => boolean,
  ) {
    this.#topic = query.get("topic")!;
    this.#now = toMilliseconds(broker.context.clock.wall());
  }

  get #database() {
    return this.storage.providers.get(tableProviderOf(this.settings));
  }

  /** Visits the topics of the tree that `wanted` picks and that the caller may see. */
  #visit(wanted: (topic: string) => boolean, visit: (seen: SeenTopic) => void): Promise<void> {
    return visitAll(this.seen.topics.values(), this.broker.context.clock, (seen) => {
      if (wanted(seen.topic) && this.reads(seen.topic)) visit(seen);
    });
  }

  async #others(wanted: (topic: string) => boolean, most = Infinity): Promise<SeenTopic[]> {
    const found: SeenTopic[] = [];
    await this.#visit((topic) => found.length < most && wanted(topic), (seen) => found.push(seen));
    return found;
  }

  async #form(messages: readonly PayloadStart[]): Promise<MessageForm> {
    const topic = this.#topic;
    const { query } = this;
    // A program that knows no choices gets one table for a quantity of all Shellies.
    if (isOfShelly(topic) && !query.has("choices") && !query.has("filter")) return "other";
    // A payload that was cut is no sample, but still tells the form.
    const seen = this.seen.topics.get(topic);
    const form = formOf(topic, seen ? [...messages, seen] : messages);
    if (form !== undefined) return form;
    const nearest = new NearestForm(topic);
    const [first] = topic.split("/");
    await this.#visit((other) => other.startsWith(first), (other) => nearest.add(other));
    return nearest.form ?? (seen ? "payload" : "other");
  }

  /** @param newest the topic's newest messages, newest first */
  async answer(
    newest: readonly Omit<ReceivedPayload & PayloadStart, "topic">[],
    field?: WantedField,
  ): Promise<object> {
    const topic = this.#topic;
    const { now } = this.seen;
    const provider = this.broker.providers.get(tableProviderOf(this.settings));
    const stored = await provider?.tableNames?.() ?? [];
    const isRetained = (await this.broker.retained.get(topic))?.message.qos === 0;
    // A channel has the recent messages itself, and a repeated one would look like a device's id.
    const earlier = this.seen.earlier(topic).filter(({ payload, isNewKind }) =>
      this.broker.routes.holder(topic)?.kind !== "append" ||
      isNewKind && newest.every((each) => Buffer.compare(each.payload, payload) !== 0)
    );
    const own = [
      ...newest.map((message) => ({ ...message, topic })),
      ...earlier.map((message) => this.#received(message)),
    ];
    const form = await this.#form(own);
    if (form === "other") {
      const filled = own.filter(({ payload }) => payload.length > 0);
      return await this.#forSeveralKeys(filled, stored, isRetained, field);
    }
    const filter = this.query.get("filter") || undefined;
    const table = new SingleValueTable(topic, form, filter, await this.#statusFilter(form, filter));
    if (filter !== undefined && !table.filters.includes(filter)) {
      throw new HttpError(400, "filter is not among the choices for this topic");
    }
    await this.#visit((other) => table.covers(other), (seen) => table.add(seen, now));
    const unrouted = new Set(stored).difference(routesByTable(routesIn(this.settings)));
    const former = await formerTable(this.#database, unrouted, table, this.#now);
    return table.suggest(this.settings, stored, isRetained, former);
  }

  async #statusFilter(key: ValueKey, chosen: string | undefined): Promise<string | undefined> {
    const topic = this.#topic;
    if (!isStatusTopic(topic)) return undefined;
    if (chosen !== undefined && isStatusFilterOf(topic, chosen)) return chosen;
    const guess = new StatusFilter(topic, key);
    await this.#visit((other) => guess.mayTake(other), (seen) => guess.add(seen));
    return guess.filter;
  }

  #received({ topic, payload, at }: EarlierMessage): ReceivedPayload {
    return { topic, payload, atMs: this.#now - 1_000 * (this.seen.now - at) };
  }

  #trafficOf(topics: readonly SeenTopic[]): TopicTraffic[] {
    const { now } = this.seen;
    return topics.map((seen) => (
      { topic: seen.topic, bytes: seen.bytes, perSecond: seen.perSecond(now) }
    ));
  }

  async #siblings(own: readonly ReceivedPayload[]): Promise<Siblings> {
    const topic = this.#topic;
    const levels = topic.split("/");
    const near = await this.#others((other) => isNeighbour(levels, other), MOST_NEIGHBOURS);
    const neighbours = near.filter(isWhole);
    const first = own[0] ?? { topic, payload: new Uint8Array() };
    const siblings = siblingsOf(first, neighbours);
    if (!this.query.has("choices")) return siblings;
    // Devices that have their table must not widen the filter, or they would get a second one.
    const filters = [...ownTables(this.settings).values()].flat()
      .filter((route) => !route.flag("store_cleared")).map((route) => route.text("filter")!);
    const isStored = ({ topic }: SeenTopic) =>
      matches(siblings.filter, topic) && filters.some((filter) => matches(filter, topic));
    const rest = neighbours.filter((each) => !isStored(each));
    return rest.length === neighbours.length ? siblings : siblingsOf(first, rest);
  }

  async #forSeveralKeys(
    own: ReceivedPayload[],
    stored: string[],
    isRetained: boolean,
    field?: WantedField,
  ) {
    const topic = this.#topic;
    const { query, settings } = this;
    const isAlone = query.get("filter") === topic;
    const siblings = isAlone
      ? { filter: filterLevels(topic).join("/") }
      : await this.#siblings(own);
    const covered = await this.#others((other) => matches(siblings.filter, other));
    const others = covered.values().filter((seen) => seen.topic !== topic && isWhole(seen));
    const all = [...own, ...others.take(SAMPLE_TOPICS).map((seen) => this.#received(seen))];
    const by = query.has("by") ? query.getAll("by").filter((name) => name !== "") : undefined;
    const traffic = this.#trafficOf(covered);
    const fresh = suggestRoute(siblings, all, traffic, settings, stored, isRetained, by, field);
    if (by?.some((path) => !fresh.fields.some(({ name }) => name === path))) {
      throw new HttpError(400, "by is not among the fields of this topic");
    }
    // A program that knows no choices adds the lines to a file, so it needs a new table.
    if (!query.has("choices")) return fresh;
    const wish = { samples: own, needsColumn: isAlone, field, by };
    const firstOf = (routes: readonly { route: RouteKeys; isNewTopic?: boolean }[] = []) =>
      routes.values().map(({ route, isNewTopic }) =>
        grownTable(route, { ...wish, isNewTopic }, stored)
      ).find(Boolean);
    const running = firstOf(this.#savedRoutes().map((route) => ({ route })));
    const routed = [...routesByTable(routesIn(settings)).keys()];
    const table = running ?? firstOf(
      await readStored(
        stored.length > 0 ? this.#database : undefined,
        (data) => removedRoutes(data, routed, topic, fresh.route, this.#now),
      ),
    );
    if (table === undefined) return fresh;
    return {
      ...fresh,
      ...linesToPaste(table.route, settings, isRetained),
      ...await this.#sizeOf(table, own, isAlone && running !== undefined),
      ...running ? { table_in: "edits_file" } : { comes_back: true },
      route: table.route,
      filter: table.route.filter,
      added: table.added,
      left_out: table.leftOut,
      by: table.items.map(({ name }) => name),
      fields: fresh.fields.map((each) => (
        { ...each, chosen: table.items.some(({ from }) => from === each.name) }
      )),
    };
  }

  /** Returns the running routes of the page's file that take the topic, each with its table's keys. */
  #savedRoutes(): RouteKeys[] {
    return [...ownTables(this.settings).values()].flatMap((blocks) => {
      const i = blocks.findIndex((route) => matches(route.text("filter")!, this.#topic));
      if (i < 0) return [];
      const { shared, routes } = tableWithRoutes(blocks);
      return { ...routes[i], ...shared };
    });
  }

  /** @param onlyAdded true to count only the figures of the topic's further values */
  async #sizeOf(
    { route, found, addedValues }: GrownTable,
    own: ReceivedPayload[],
    onlyAdded: boolean,
  ) {
    const covered = await this.#others((other) => matches(route.filter, other));
    const rollup = route.rollups?.[0];
    const values = onlyAdded ? addedValues : rollup?.values ?? [];
    const counted = covered.filter(({ topic }) => !onlyAdded || topic === this.#topic);
    const use = diskUse({ ...found, values }, own, this.#trafficOf(counted));
    const days = (ms: number | undefined, usual: number) => ms ? Math.ceil(ms / DAY_MS) : usual;
    const rowDays = days(periodMsOf(route), ROW_DAYS);
    const rollupDays = rollup ? days(periodMsOf(rollup), ROLLUP_DAYS) : 0;
    return {
      topics: covered.length,
      row_days: rowDays,
      rollup_days: rollupDays,
      messages_per_day: use.messages_per_day,
      table_bytes: onlyAdded ? 0 : Math.round(use.table_bytes * rowDays / ROW_DAYS),
      rollup_bytes: Math.round(use.rollup_bytes * rollupDays / ROLLUP_DAYS),
    };
  }
}
