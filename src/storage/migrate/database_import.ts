import { dirname } from "node:path/posix";
import type { DatabaseSync, StatementSync } from "node:sqlite";
import { removeIfThere, syncDirectory } from "../../platform/files.ts";
import type {
  ChannelImage,
  Position,
  StorageImage,
  StorageImport,
  StoreKind,
} from "../contract.ts";
import { createPrivate, ProviderLock } from "../lock.ts";
import { type Message, type Offset, recordSize } from "../record.ts";
import { openForWriting, pragma } from "../sqlite/workers/connection.ts";
import { headersText, propertiesText } from "../database/message_text.ts";
import { createSchema, MESSAGE_COLUMNS } from "../sqlite/workers/schema.ts";
import { SessionWrites } from "../sqlite/workers/writes/sessions.ts";
import { StoredChannels } from "../sqlite/workers/writes/stored_channels.ts";
import { atomically } from "../sqlite/workers/upgrade.ts";
import { BESIDE_DATABASE, freeForDatabase } from "./places.ts";
import type { MigrationStamp } from "./report.ts";
import { rangesText } from "../acknowledged_ranges.ts";

/** SQLite runs a checkpoint between transactions once the write-ahead log has this many pages. */
const CHECKPOINT_PAGES = 16_384;

type ImportValue = string | number | bigint | null | Uint8Array;

/**
 * Locks `path` while `use` imports into a new database there. The database is removed unless the
 * import was finished. An undefined `pageSize` means the default. Throws a StorageFailure if `path`
 * exists already, or a broker holds the lock.
 */
export async function withDatabaseImport<T>(
  path: string,
  stamp: MigrationStamp,
  use: (target: StorageImport) => Promise<T>,
  pageSize?: number,
): Promise<T> {
  const lock = ProviderLock.takeFor(`${path}.lock`, path);
  const target = new DatabaseImport(path, stamp, pageSize);
  try {
    freeForDatabase(path);
    return await use(target);
  } finally {
    target.discard();
    lock.abandon();
  }
}

class DatabaseImport implements StorageImport {
  /** Undefined before the first write and after the import has finished. */
  #file: NewDatabase | undefined;
  #written = false;

  constructor(
    private readonly path: string,
    private readonly stamp: MigrationStamp,
    private readonly pageSize: number | undefined,
  ) {}

  // deno-lint-ignore require-await
  async write(image: StorageImage): Promise<void> {
    this.#file ??= NewDatabase.create(this.path, this.stamp, this.pageSize);
    this.#file.put(image);
    this.#written = true;
  }

  // deno-lint-ignore require-await
  async finish(): Promise<void> {
    if (!this.#written) return this.discard();
    const file = this.#file;
    this.#file = undefined;
    file?.finish();
  }

  discard(): void {
    this.#file?.discard();
    this.#file = undefined;
  }
}

class NewDatabase {
  #sessions: SessionWrites;
  #insertHold: StatementSync;
  #findChannel: StatementSync;
  #insertChannel: StatementSync;
  #insertRecord: StatementSync;
  #insertValue: StatementSync;
  #insertJob: StatementSync;
  #insertPosition: StatementSync;

  private constructor(private readonly path: string, private readonly database: DatabaseSync) {
    pragma(database, `wal_autocheckpoint=${CHECKPOINT_PAGES}`);
    const insert = (table: string, columns: string, verb = "INSERT") => {
      const slots = columns.split(",").map(() => "?").join(", ");
      return database.prepare(`${verb} INTO ${table} (${columns}) VALUES (${slots})`);
    };
    this.#findChannel = database.prepare("SELECT 1 FROM channels WHERE name = ?");
    this.#insertChannel = insert("channels", "name, kind, next, floor, bytes");
    this.#insertRecord = insert(
      "records",
      `channel, offset, topic, ${MESSAGE_COLUMNS}, group_copy, only_for`,
    );
    this.#insertValue = insert(
      "latest_values",
      `channel, topic, offset, ${MESSAGE_COLUMNS}`,
      "REPLACE",
    );
    this.#insertJob = insert(
      "queue_items",
      `channel, offset, attempts, first_delivered, last_delivered, topic, ${MESSAGE_COLUMNS}`,
    );
    this.#insertPosition = insert(
      "positions",
      "channel, reader, offset, expiry, last_seen, beyond",
      "REPLACE",
    );
    this.#insertHold = insert(
      "held_publishes",
      `channel, packet, held_at, topic, ${MESSAGE_COLUMNS}`,
    );
    this.#sessions = new SessionWrites(database, new StoredChannels(database), {
      savePosition: (channel, position) => this.#putPosition(channel, position),
      // An import never deletes a session.
      dropPosition: () => false,
    });
  }

  /** Removes the file if creating its schema fails. */
  static create(path: string, { revision, now }: MigrationStamp, pageSize?: number): NewDatabase {
    if (!createPrivate(path)) throw new Error(`${path} was created by somebody else meanwhile`);
    let database: DatabaseSync | undefined;
    try {
      database = openForWriting(path, pageSize);
      createSchema(database, revision, now);
      return new NewDatabase(path, database);
    } catch (error) {
      database?.close();
      removeDatabase(path);
      throw error;
    }
  }

  put(image: StorageImage): void {
    atomically(this.database, () => {
      for (const channel of image.channels) this.#putChannel(channel);
      this.#sessions.import(image);
    });
  }

  #putChannel(channel: ChannelImage): void {
    const { name, kind, next, floor, records, jobs, positions, holds } = channel;
    if (this.#findChannel.get(name) !== undefined) {
      throw new Error(`channel ${name} has come from another file already`);
    }
    let bytes = 0;
    for (const { offset, message } of records) {
      if (kind === "append") bytes += recordSize(message);
      this.#putEntry(kind, name, offset, message);
    }
    for (const { offset, message, attempts, firstDelivered, lastDelivered } of jobs) {
      const history = [name, offset, attempts, firstDelivered, lastDelivered];
      this.#insertJob.run(...history, message.topic, ...columns(message));
    }
    for (const position of positions) this.#putPosition(name, position);
    for (const { clientId, packetId, heldAt, message } of holds) {
      this.#insertHold.run(
        name,
        packetId,
        heldAt,
        message.topic,
        ...columns({ ...message, clientId }),
      );
    }
    this.#insertChannel.run(name, kind, next, floor, bytes);
  }

  #putPosition(
    channel: string,
    { reader, offset, expiry, lastSeen, acknowledgedRanges }: Position,
  ): void {
    this.#insertPosition.run(
      channel,
      reader,
      offset,
      expiry,
      lastSeen,
      rangesText(acknowledgedRanges),
    );
  }

  #putEntry(kind: StoreKind, channel: string, offset: Offset, message: Message): void {
    const { topic } = message;
    if (kind === "latest") this.#insertValue.run(channel, topic, offset, ...columns(message));
    else {
      const { groupCopy, onlyFor } = message;
      const owed = [groupCopy ? 1 : 0, onlyFor || null];
      this.#insertRecord.run(channel, offset, topic, ...columns(message), ...owed);
    }
  }

  finish(): void {
    try {
      pragma(this.database, "wal_checkpoint(TRUNCATE)");
    } finally {
      this.database.close();
    }
    syncDirectory(dirname(this.path));
  }

  /** Deletes the file, because even an empty one would block the next attempt. */
  discard(): void {
    this.database.close();
    removeDatabase(this.path);
  }
}

/** The order is that of `MESSAGE_COLUMNS`. */
export function columns(message: Message): ImportValue[] {
  return [
    message.messageId,
    message.timestamp,
    headersText(message.headers) || null,
    propertiesText(message.properties) || null,
    message.payload,
    message.retain ? 1 : 0,
    message.bridge || null,
    message.clientId || null,
    message.qos,
  ];
}

function removeDatabase(path: string): void {
  for (const suffix of ["", ...BESIDE_DATABASE]) removeIfThere(path + suffix);
}
