import type { Context } from "../broker/context.ts";
import type { Copies, Copying, Protocol } from "../broker/publishing/copies.ts";
import { atFirstReceipt } from "../broker/publishing/origin_times.ts";
import type { IngestConfiguration } from "../config/configuration.ts";
import type { Provider } from "../storage/contract.ts";
import type { IngestRow, IngestStore } from "../storage/ingest.ts";
import { type Message, recordSize } from "../storage/record.ts";
import { SubscriptionTree } from "../topics/tree.ts";
import { errorText } from "../platform/log.ts";
import { binaryDocument } from "../storage/tables/document.ts";
import { Decoders, type PayloadDecoder } from "./payloads/decoders.ts";
import { TableQueries } from "./queries.ts";
import { IngestRetention } from "./retention.ts";
import { TableCounts } from "./table_counts.ts";
import { IngestMaintenance } from "./maintenance.ts";

interface TableRoute {
  /**
   * The position of this route in `ingest.routes`, the configured list that maps topic filters to
   * SQL tables. If a message matches several routes to the same table, the earliest route decides
   * how the payload is decoded.
   */
  readonly order: number;
  readonly table: number;
  readonly decode: PayloadDecoder | undefined;
  /** True if a row's time is the time at which the first broker received the message. */
  readonly originTime: boolean;
}

const encoder = new TextEncoder();

/**
 * Stores published messages as rows of SQL tables, in addition to their normal delivery. Configured
 * routes map topic filters to tables. A message is never rejected because of its payload.
 */
export class Ingest implements Copying {
  readonly tables: TableCounts[];
  readonly store: IngestStore;
  readonly maintenance: IngestMaintenance;
  readonly queries: TableQueries;
  readonly #decoders: Decoders;
  #retention: IngestRetention;
  #routes = new SubscriptionTree<TableRoute, number>();

  constructor(
    private readonly configuration: IngestConfiguration,
    private readonly provider: Provider,
    private readonly context: Context,
    temporaryFolder?: string,
  ) {
    const { tables } = configuration;
    this.store = provider.ingest();
    this.tables = tables.map((table) =>
      new TableCounts(table, context.log, this.store.longestIndexed)
    );
    this.maintenance = new IngestMaintenance(configuration, this.store, context);
    this.queries = new TableQueries(
      this.store,
      this.maintenance.rollups,
      context.clock,
      temporaryFolder,
    );
    this.#retention = this.#retentionOf(tables);
    this.#decoders = new Decoders(this.store);
  }

  #retentionOf(tables: IngestConfiguration["tables"]): IngestRetention {
    this.queries.retentionPeriodsMs = tables.map((table) => table.retentionPeriodMs);
    const mayTrim = (table: number) => this.maintenance.mayTrim(table);
    return new IngestRetention(tables, this.store, this.context, mayTrim);
  }

  async #routesOf({ routes }: IngestConfiguration): Promise<SubscriptionTree<TableRoute, number>> {
    const tree = new SubscriptionTree<TableRoute, number>();
    for (const [order, { filter, payload, receivedAt, table: name }] of routes.entries()) {
      const table = this.store.tables.findIndex((each) => each.name === name);
      const decode = await this.#decoders.of(payload, table);
      tree.add(filter, order, { order, table, decode, originTime: receivedAt === "origin" });
    }
    return tree;
  }

  /**
   * Prepares the routes and retention periods of a reload. The provider must have all tables of
   * `next` already. Returns the function that puts the changes into effect.
   */
  async prepare(next: IngestConfiguration): Promise<() => void> {
    const routes = await this.#routesOf(next);
    // Rows name their table by its index, so the tables keep the order that the provider has.
    const tables = this.store.tables.map((table) =>
      next.tables.find(({ name }) => name === table.name) ??
        { ...table, retentionPeriodMs: undefined }
    );
    return () => {
      for (const table of tables.slice(this.tables.length)) {
        this.tables.push(new TableCounts(table, this.context.log, this.store.longestIndexed));
      }
      this.#routes = routes;
      this.maintenance.reconfigure({ ...next, tables });
      this.#retention.stop();
      this.#retention = this.#retentionOf(tables);
      this.#retention.start();
    };
  }

  /** Loads the payload decoders of the routes. Call it before the first publish. */
  async loadRoutes(): Promise<void> {
    this.#routes = await this.#routesOf(this.configuration);
  }

  /**
   * Starts the background work on the tables: building indexes, updating rollups (tables of
   * aggregates) and deleting expired rows.
   */
  start(): void {
    this.maintenance.start();
    this.#retention.start();
  }

  stop(): void {
    this.maintenance.stop();
    this.#retention.stop();
  }

  takes(topic: string, origin: Protocol): boolean {
    if (origin === "amqp" && !this.configuration.includeAmqp) return false;
    let routed = false;
    this.#routes.match(topic, () => void (routed = true));
    return routed;
  }

  /**
   * Returns the rows to store for a published message: one row for each table whose topic filter
   * matches. Returns undefined if no filter matches, or if the message only deletes a retained
   * message.
   */
  copies(message: Message, origin: Protocol): Copies | undefined {
    if (origin === "amqp" && !this.configuration.includeAmqp) return undefined;
    if (message.retain && message.payload.byteLength === 0) return undefined;
    let routes: TableRoute[] | undefined;
    this.#routes.match(message.topic, (route) => void (routes ??= []).push(route));
    if (routes === undefined) return undefined;
    if (routes.length > 1) routes.sort((a, b) => a.order - b.order);
    const copies = new IngestedCopies(this.provider, this.store, message, this.tables);
    for (const route of routes) copies.enter(route);
    return copies;
  }
}

/** The rows that one published message adds to the SQL tables. */
class IngestedCopies implements Copies {
  readonly permanent = true;
  readonly rows: IngestRow[] = [];
  bytes = 0;

  constructor(
    readonly provider: Provider,
    private readonly store: IngestStore,
    private readonly message: Message,
    private readonly tables: readonly TableCounts[],
  ) {}

  enter({ table, decode, originTime }: TableRoute): void {
    const { store } = this;
    if (this.rows.some((row) => row.table === table)) return;
    const timed = originTime ? atFirstReceipt(this.message) : this.message;
    const message = decode === undefined
      ? timed
      : { ...timed, payload: encoder.encode(this.#decoded(table, decode)) };
    this.rows.push({ kind: "ingest", store, table, message, offset: 0 });
    this.bytes += recordSize(message);
  }

  #decoded(table: number, decode: PayloadDecoder): string {
    const { payload, topic } = this.message;
    try {
      return decode(payload, topic);
    } catch (error) {
      this.tables[table].misfit("doc", topic, errorText(error), payload);
      return binaryDocument(payload);
    }
  }

  accepted(): void {
    for (const { table, message } of this.rows) this.tables[table].accepted(message);
  }

  /**
   * Does nothing. If the broker refuses a publish, the SQL rows that were already committed for it
   * in a separate database stay there. A retry by the publisher can then create duplicate rows.
   */
  refused(): void {}
}
