import type { Column } from "../../config/ingest/table.ts";
import type { StoreSpec } from "./record_store.ts";
import type { IngestTable } from "./ingest.ts";

/** What a start asks of a database. */
export interface OpeningRequest {
  readonly stores: readonly StoreSpec[];
  readonly amqp: boolean;
  readonly ingest: readonly IngestTable[];
  readonly reserveBytes: number;
  /** True if this process has the database open, so that its contents need no second reading. */
  readonly isOpen: boolean;
}

/** A view of a database that takes no lock and changes nothing. A broker may be using the database. */
export interface StoredData extends AsyncDisposable {
  /** The last time at which a broker is known to have run, in Unix milliseconds. */
  readonly ranUntil: number;
  /** The statement must be valid in SQLite and in PostgreSQL. Its parameters are `$1`, `$2` and so on. */
  select(sql: string, ...values: (string | number | bigint)[]): Promise<unknown[][]>;
  /** Like `select`, but reads in pieces, and yields nothing if there is no such table. */
  rows(table: string, sql: string): AsyncIterable<unknown[]>;
  tables(): Promise<string[]>;
  /** Returns an empty list if there is no such table. */
  columns(table: string): Promise<string[]>;
  ingestTables(except?: readonly string[]): Promise<string[]>;
  /** Returns false for an ingest table that a user has created, copied or renamed. */
  isMadeByBroker(table: string): Promise<boolean>;
  /** Returns the users' views and other objects that need an ingest table, its view or its rollups. */
  dependents(table: string, rollups: readonly string[]): Promise<string[]>;
  /** Returns the broker's columns of an ingest table, with undefined for one that cannot be told. */
  definedColumns(table: string): Promise<(Column | undefined)[]>;
  /** Returns the stored columns that a start would drop or compute anew. */
  outdatedColumns(table: IngestTable): Promise<string[]>;
  /** Returns true if the database takes two names for the same table. */
  isSameName(one: string, other: string): boolean;
  /** @throws the error that the start would fail with */
  dryRun(request: OpeningRequest): Promise<void>;
  /** Returns the start's words for an error, or an `Unreadable` if a start may not have it. */
  explain(error: unknown): Error;
}

/** Says why this process cannot read some data. The broker may be able to. */
export class Unreadable extends Error {}

/** No server of a provider has answered, so a second try would only wait again. */
export class Unanswered extends Unreadable {}
