import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { ChannelImage, StorageImage, StorageImport, StoreKind } from "../../contract.ts";
import { type Message, type Offset, recordSize } from "../../record.ts";
import { SessionWrites } from "../../sqlite/workers/writes/session_writes.ts";
import { StoredChannels } from "../../sqlite/workers/writes/stored_channels.ts";
import { atomically } from "../../sqlite/workers/schema/upgrade.ts";
import type { DatabaseDraft } from "./database_draft.ts";
import type { MigrationStamp } from "../steps/report.ts";
import { insertWithChecksum } from "../../sqlite/checksums/tables.ts";
import {
  columnNames,
  COMMON_FIELDS,
  messageCells,
  RECORD_FIELDS,
} from "../../database/columns/message_fields.ts";
import { PositionRows } from "../../sqlite/workers/writes/position_rows.ts";

const RECORD = columnNames(RECORD_FIELDS).join(", ");
const MESSAGE = columnNames(COMMON_FIELDS).join(", ");

export class DatabaseImport implements StorageImport {
  /** Undefined before the first write. */
  #file: NewDatabase | undefined;
  #written = false;

  /** An undefined `pageSize` means the default. */
  constructor(
    private readonly draft: DatabaseDraft,
    private readonly stamp: MigrationStamp,
    private readonly pageSize?: number,
  ) {}

  // deno-lint-ignore require-await
  async write(image: StorageImage): Promise<void> {
    this.#file ??= new NewDatabase(this.draft.open(this.stamp, this.pageSize));
    this.#file.put(image);
    this.#written = true;
  }

  // deno-lint-ignore require-await
  async finish(): Promise<void> {
    if (this.#written) this.draft.install();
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
  #positions: PositionRows;

  constructor(private readonly database: DatabaseSync) {
    const insert = (table: string, columns: string, verb = "INSERT") => {
      return database.prepare(
        `${verb} ${insertWithChecksum(database, table, columns.split(", "))}`,
      );
    };
    this.#findChannel = database.prepare("SELECT 1 FROM channels WHERE name = ?");
    this.#insertChannel = insert("channels", "name, kind, next, floor, bytes");
    this.#insertRecord = insert("records", `channel, offset, ${RECORD}`);
    this.#insertValue = insert("latest_values", `channel, offset, ${MESSAGE}`, "REPLACE");
    this.#insertJob = insert(
      "queue_items",
      `channel, offset, attempts, first_delivered, last_delivered, ${MESSAGE}`,
    );
    this.#positions = new PositionRows(database);
    this.#insertHold = insert("held_publishes", `channel, packet, held_at, ${MESSAGE}`);
    this.#sessions = new SessionWrites(database, new StoredChannels(database), this.#positions);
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
      this.#insertJob.run(...history, ...messageCells(COMMON_FIELDS, message));
    }
    for (const position of positions) this.#positions.savePosition(name, position);
    for (const { clientId, packetId, heldAt, message } of holds) {
      this.#insertHold.run(
        name,
        packetId,
        heldAt,
        ...messageCells(COMMON_FIELDS, { ...message, clientId }),
      );
    }
    this.#insertChannel.run(name, kind, next, floor, bytes);
  }

  #putEntry(kind: StoreKind, channel: string, offset: Offset, message: Message): void {
    if (kind === "latest") {
      this.#insertValue.run(channel, offset, ...messageCells(COMMON_FIELDS, message));
    } else this.#insertRecord.run(channel, offset, ...messageCells(RECORD_FIELDS, message));
  }
}
