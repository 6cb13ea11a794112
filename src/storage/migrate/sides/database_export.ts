import type { DatabaseSync, StatementSync } from "node:sqlite";
import { removeIfThere } from "../../../platform/files.ts";
import type { ChannelCounters } from "../../channels/channel_data.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Hold,
  type Job,
  type Listed,
  type Position,
  type StorageExport,
  type StorageImage,
  type StoreKind,
} from "../../contract.ts";
import { ALL_ROWS_STORED, STOP_NUMBERS } from "../../database/start/stop_numbers.ts";
import { SQLITE_NOTADB, sqliteCode } from "../../sqlite/errors/result_codes.ts";
import { FIRST_OFFSET, type Offset, type StoredRecord } from "../../record.ts";
import { withoutSessionCursors } from "../../sessions/readers.ts";
import { type ChannelsFile, channelsFiles, LOG_FILE } from "../../snapshot/files/file_names.ts";
import { STORE_KINDS } from "../../snapshot/encoding/format.ts";
import { openToInspect } from "../../sqlite/workers/connection/connection.ts";
import { arraysOf, iterate } from "../../sqlite/workers/connection/statements.ts";
import {
  type MessageRow,
  packRows,
  payloadLength,
  unpackRecords,
} from "../../database/requests/packing.ts";
import {
  SCHEMA_VERSION,
  schemaFault,
  schemaVersion,
  TABLE_NAMES,
} from "../../sqlite/workers/schema/schema.ts";
import { storedSessions } from "../../sqlite/workers/reads/session_reads.ts";
import { pageSizeNote } from "../steps/page_size_note.ts";
import { BESIDE_DATABASE, lookAt, refusal } from "../steps/places.ts";
import { COUNTER_TABLES, SESSION_TABLES, upgradedTables } from "./upgraded_tables.ts";
import { tablesHaveUserData } from "../steps/user_data.ts";
import { demandWholeLog } from "../steps/whole_logs.ts";
import { readRanges } from "../../sessions/acknowledged_ranges.ts";
import { advisedText } from "../../sqlite/errors/damage.ts";
import {
  failedMessages,
  failureInMigration,
  refuseFailedSessions,
} from "../../sqlite/checksums/tables.ts";
import {
  fieldsOfTable,
  fieldsToRead,
  TABLE_OF_KIND,
} from "../../database/columns/message_fields.ts";
import { AFTER_MESSAGE, messageColumns } from "../../database/columns/message_sql.ts";
import { columnsOfTable } from "../../sqlite/workers/schema/upgrade.ts";
import { POSITIONS_WITH_PROGRESS } from "../../database/columns/progress_column.ts";
import { withProgress } from "../../sessions/progress_text.ts";
import { withProgressUpTo } from "../../sessions/progress_bounds.ts";

const BATCH_ROWS = 256;
const BATCH_BYTES = 1024 * 1024;

const U32_MAX = 0xffff_ffff;

type ExportedJobRow = [...MessageRow, attempts: number, first: string, last: string];
type HoldRow = [...MessageRow, packetId: number, heldAt: string];

/**
 * Exports a consistent view of a stopped broker's SQLite database. It does not checkpoint, upgrade
 * or otherwise change the database. If SQLite creates `-wal` or `-shm` files for reading, they are
 * removed afterwards.
 */
export class DatabaseExport implements StorageExport {
  /** For each channel that has one, a message that fails its checksum. */
  #failed: Map<unknown, string> | undefined;
  /** The channels in use, grouped by the snapshot file that each would be written to. */
  readonly files: readonly ChannelsFile[];
  readonly names: readonly string[];
  readonly #channels = new Map<string, ChannelCounters>();
  /** Where `channels` and `positions` are read: the file, or an upgraded copy if it is older. */
  readonly #current: DatabaseSync;

  private constructor(
    private readonly database: DatabaseSync,
    private readonly created: readonly string[],
  ) {
    const empty = this.#count("sqlite_schema") === 0;
    const older = !empty && schemaVersion(database) < SCHEMA_VERSION;
    this.#current = older ? upgradedTables(database, COUNTER_TABLES) : database;
    if (!empty) this.#readCounters();
    const stores = [...this.#channels.values()].map(({ name, kind }) => ({ channel: name, kind }));
    this.files = channelsFiles(stores).filter(({ stores }) =>
      stores.some(({ channel }) => this.#inUse(this.#channels.get(channel)!))
    );
    this.names = this.files.map(({ file }) => file);
  }

  /** Undefined for the default page size. */
  get pageSizeNote(): string | undefined {
    return pageSizeNote(this.database);
  }

  /** True if there are sessions, and the last run did not end with all their in-flight rows stored. */
  get mayLackRows(): boolean {
    if (!this.names.includes(LOG_FILE) || this.#count("sessions") === 0) return false;
    return this.#current.prepare("SELECT 1 FROM positions WHERE channel = ? AND reader LIKE ?")
      .get(STOP_NUMBERS, `% ${ALL_ROWS_STORED}`) === undefined;
  }

  /** Throws a StorageFailure if the file is unreadable or has an unsupported schema version. */
  static open(path: string): DatabaseExport {
    const created = BESIDE_DATABASE.map((suffix) => path + suffix)
      .filter((beside) => lookAt(beside) === undefined);
    let database: DatabaseSync | undefined;
    try {
      database = openToInspect(path);
      const fault = schemaFault(database);
      if (fault !== undefined && fault !== "new") throw new Error(fault);
      database.prepare("BEGIN").run();
      return new DatabaseExport(database, created);
    } catch (error) {
      database?.close();
      for (const beside of created) removeIfThere(beside);
      const why = sqliteCode(error) === SQLITE_NOTADB
        ? "is not a SQLite database"
        : advisedText(error);
      throw refusal(`${path}: ${why}`, error);
    }
  }

  close(): void {
    if (this.#current !== this.database) this.#current.close();
    this.database.close();
    for (const beside of this.created) removeIfThere(beside);
  }

  // deno-lint-ignore require-await
  async read(name: string): Promise<StorageImage> {
    const { stores } = this.files.find(({ file }) => file === name)!;
    const channels = stores.map(({ channel }) => this.#image(this.#channels.get(channel)!));
    if (name !== LOG_FILE) return { channels, sessions: [], groups: [] };
    return { channels: channels.map(withoutSessionCursors), ...this.#sessions() };
  }

  /**
   * An older schema is upgraded in a copy. A damaged session can make that fail, so the session
   * tables are upgraded separately, and the channels can still be exported.
   */
  #sessions(): Pick<StorageImage, "sessions" | "groups"> {
    refuseFailedSessions(this.database);
    if (this.#current === this.database) return storedSessions(this.database);
    using upgraded = upgradedTables(this.database, SESSION_TABLES);
    return storedSessions(upgraded);
  }

  #readCounters(): void {
    const select = this.#current.prepare("SELECT * FROM channels ORDER BY name");
    // Read BigInts, so that an offset above 2^53-1 fails only the export of its own channel.
    select.setReadBigInts(true);
    for (const row of select.all()) {
      const name = row.name as string;
      const kind = row.kind as StoreKind;
      this.#channels.set(name, { name, kind, next: Number(row.next), floor: Number(row.floor) });
    }
  }

  /** Must agree with `isUnused` in `transfer.ts`, or the manifest would list the wrong files. */
  #inUse({ name, next }: ChannelCounters): boolean {
    // A memory provider would not delete stop numbers when it runs.
    if (name === STOP_NUMBERS) return false;
    if (name === BROADCAST_LOG ? this.#count("share_groups") > 0 : next !== FIRST_OFFSET) {
      return true;
    }
    return [...Object.values(TABLE_OF_KIND), "positions", "held_publishes"].some((table) =>
      this.#countOf(table, name) > 0
    );
  }

  /** The channels with data but no row in `channels`. Without counters they cannot be exported. */
  strays(): string[] {
    const strays = new Set<string>();
    if (this.#count("sqlite_schema") === 0) return [];
    for (const table of [...Object.values(TABLE_OF_KIND), "positions"]) {
      const rows = this.database.prepare(
        `SELECT DISTINCT channel FROM ${table} WHERE channel NOT IN (SELECT name FROM channels)`,
      ).all();
      for (const { channel } of rows) strays.add(channel as string);
    }
    return [...strays];
  }

  /**
   * Lists what a memory provider cannot hold (AMQP data, ingest tables and the operator's tables),
   * with one text per table, such as "3 rows of readings".
   */
  leftBehind(): string[] {
    const left: string[] = [];
    const say = (count: number, one: string, several: string) => {
      if (count > 0) left.push(count === 1 ? `one ${one}` : `${count} ${several}`);
    };
    for (const name of this.#otherTables()) {
      say(this.#count(`"${name.replaceAll('"', '""')}"`), `row of ${name}`, `rows of ${name}`);
    }
    return left;
  }

  leavesUserData(): Promise<boolean> {
    return tablesHaveUserData(this.#otherTables(), (sql) => this.database.prepare(sql).all());
  }

  #otherTables(): string[] {
    return this.database.prepare(
      "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY name",
    ).all().map(({ name }) => name as string).filter((name) => !TABLE_NAMES.includes(name));
  }

  /** The messages are read lazily, so iterating may also throw for inconsistent offsets. */
  #image(channel: ChannelCounters): ChannelImage {
    const { name, kind, next, floor } = channel;
    if (!(kind in TABLE_OF_KIND)) throw new Error(`channel ${name} is of no known type, ${kind}`);
    if (floor < 1 || floor > next || !Number.isSafeInteger(next)) {
      throw new Error(`channel ${name} has floor ${floor} and next offset ${next}`);
    }
    for (const other of STORE_KINDS) {
      if (other === kind || this.#countOf(TABLE_OF_KIND[other], name) === 0) continue;
      throw new Error(`channel ${name} is of type ${kind} and has rows in ${TABLE_OF_KIND[other]}`);
    }
    this.#failed ??= new Map(
      failedMessages(this.database).map((
        { table, owner, name },
      ) => [table === "amqp_msg" ? undefined : owner, name]),
    );
    if (this.#failed.has(name)) throw failureInMigration(this.#failed.get(name)!);
    const nothing: Listed<never> = [];
    const entries = listed(this.#countOf(TABLE_OF_KIND[kind], name), () => this.#entries(channel));
    return {
      name,
      kind,
      next,
      floor,
      records: kind === "queue" ? nothing : entries as Listed<StoredRecord>,
      jobs: kind === "queue" ? entries as Listed<Job> : nothing,
      positions: kind === "append" ? this.#positions(channel) : [],
      holds: listed(this.#countOf("held_publishes", name), () => this.#holds(name)),
    };
  }

  *#entries(channel: ChannelCounters): Generator<StoredRecord | Job> {
    const { name, next, floor } = channel;
    let last = 0;
    let found = 0;
    for (const batch of batches(this.#rows(channel))) {
      found += batch.length;
      const history = batch as unknown as ExportedJobRow[];
      const decoded = decode(name, batch);
      for (let i = 0; i < decoded.length; i++) {
        const record = decoded[i];
        const { offset, message } = record;
        if (offset <= last || offset < floor || offset >= next || message.qos > 2) {
          throw new Error(
            `channel ${name} has an entry at offset ${offset} of QoS ${message.qos}, ` +
              `with floor ${floor} and next offset ${next}`,
          );
        }
        last = offset;
        if (channel.kind !== "queue") yield record;
        else {
          const attempts = history[i][AFTER_MESSAGE] as number;
          yield {
            ...record,
            attempts: u32(attempts, `attempts of job ${offset} of channel ${name}`),
            firstDelivered: BigInt(history[i][AFTER_MESSAGE + 1] as string),
            lastDelivered: BigInt(history[i][AFTER_MESSAGE + 2] as string),
          };
        }
      }
    }
    if (channel.kind === "append") demandWholeLog(name, next - floor, found);
  }

  *#rows({ name, kind }: ChannelCounters): Iterable<MessageRow> {
    const message = this.#messageIn(TABLE_OF_KIND[kind]);
    const rows = (sql: string) => iterate<MessageRow>(this.database, sql, [name], "arrays");
    if (kind === "append") {
      yield* rows(
        `SELECT offset, ${message} FROM records WHERE channel = ? ORDER BY offset`,
      );
    } else if (kind === "queue") {
      yield* rows(
        `SELECT offset, ${message}, attempts, CAST(first_delivered AS TEXT), ` +
          "CAST(last_delivered AS TEXT) FROM queue_items WHERE channel = ? ORDER BY offset",
      );
    } else {
      // Sort only the topics. Sorting whole rows would copy all the channel's payloads to a
      // temporary file.
      const topics = iterate(
        this.database,
        "SELECT topic FROM latest_values WHERE channel = ? ORDER BY offset",
        [name],
      );
      const value: StatementSync = arraysOf(
        this.database,
        `SELECT offset, ${message} FROM latest_values WHERE channel = ? AND topic = ?`,
      );
      for (const { topic } of topics) {
        yield value.get(name, topic as string) as unknown as MessageRow;
      }
    }
  }

  *#holds(channel: string): Generator<Hold> {
    const rows = iterate<HoldRow>(
      this.database,
      `SELECT 0, ${this.#messageIn("held_publishes")}, packet, CAST(held_at AS TEXT) ` +
        "FROM held_publishes WHERE channel = ? ORDER BY client, packet",
      [channel],
      "arrays",
    );
    for (const row of rows) {
      const [{ message }] = decode(channel, [row as unknown as MessageRow]);
      const [packetId, heldAt] = row.slice(AFTER_MESSAGE) as [number, string];
      yield { clientId: message.clientId, packetId, heldAt: BigInt(heldAt), message };
    }
  }

  #positions({ name, next }: ChannelCounters): Position[] {
    const rows = this.#current.prepare(
      "SELECT reader, offset, expiry, CAST(last_seen AS TEXT) AS last_seen, beyond, filter_progress " +
        `FROM ${POSITIONS_WITH_PROGRESS} WHERE channel = ? ORDER BY reader`,
    ).all(name);
    return rows.map((row) => {
      const reader = row.reader as string;
      const offset = row.offset as Offset;
      if (offset < 1 || offset > next) {
        throw new Error(`channel ${name} has the position of ${reader} at ${offset} of ${next}`);
      }
      const position = {
        reader,
        offset,
        expiry: u32(row.expiry as number, `expiry of ${reader} in channel ${name}`),
        lastSeen: BigInt(row.last_seen as string),
        ...readRanges(row.beyond),
      };
      return withProgressUpTo(withProgress(position, row.filter_progress), next);
    });
  }

  #messageIn(table: string): string {
    return messageColumns(fieldsToRead(fieldsOfTable(table), columnsOfTable(this.database, table)));
  }

  #count(table: string): number {
    return this.database.prepare(`SELECT count(*) AS n FROM ${table}`).get()!.n as number;
  }

  #countOf(table: string, channel: string): number {
    return this.database.prepare(`SELECT count(*) AS n FROM ${table} WHERE channel = ?`)
      .get(channel)!.n as number;
  }
}

function listed<T>(length: number, walk: () => Iterator<T>): Listed<T> {
  return { length, [Symbol.iterator]: walk };
}

function* batches(rows: Iterable<MessageRow>): Generator<MessageRow[]> {
  let batch: MessageRow[] = [];
  let bytes = 0;
  for (const row of rows) {
    batch.push(row);
    bytes += payloadLength(row);
    if (batch.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

function decode(channel: string, rows: readonly MessageRow[]): StoredRecord[] {
  try {
    return unpackRecords(packRows(rows));
  } catch (error) {
    throw new Error(
      `channel ${channel} has damaged headers or properties between offsets ${rows[0][0]} and ` +
        `${rows[rows.length - 1][0]}: ${(error as Error).message}`,
      { cause: error },
    );
  }
}

function u32(value: number, what: string): number {
  if (Number.isInteger(value) && value >= 0 && value <= U32_MAX) return value;
  throw new Error(`${what} is ${value}, which nothing here ever stores`);
}
