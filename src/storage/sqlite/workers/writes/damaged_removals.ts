/**
 * Goes on with a deletion of records that has failed on a damaged page. All logs share their pages,
 * and SQLite cannot delete a row on or beside a damaged one. Such a row stays in the file, and the
 * log's floor moves past it.
 */
import type { DatabaseSync } from "node:sqlite";
import type { Removed } from "../../../contract.ts";
import type { Write } from "../../../database/requests/messages.ts";
import type { Offset } from "../../../record.ts";
import { unlessDamaged } from "../../errors/damage.ts";
import { cached } from "../connection/statements.ts";
import type { StoredChannel } from "./stored_channels.ts";
import { DATED, dueRecords, type OldRecord, oldRecordOf, type Writes } from "./writes.ts";

const RECORD = `SELECT ${DATED} FROM records WHERE channel = ? AND offset = ?`;

export type Removal = Extract<Write, { op: "trimRecords" | "removeRecords" }>;

export class DamagedRemoval {
  readonly #total = { removed: 0, freed: 0 };

  /** @param transact commits `work`, or rolls it back and throws */
  constructor(
    private readonly database: DatabaseSync,
    private readonly writes: Writes,
    private readonly channel: StoredChannel,
    private readonly transact: (work: () => Removed) => Removed,
  ) {}

  /** @throws if a record can neither be deleted nor passed, because an older one has to stay */
  run(write: Removal): Removed & { more: boolean } {
    const { offsets, more } = write.op === "trimRecords"
      ? dueRecords(this.#oldest(), this.channel.bytes, write)
      : { offsets: write.offsets.toSorted((a, b) => a - b), more: false };
    this.#remove(offsets);
    return { ...this.#total, more };
  }

  #remove(offsets: readonly Offset[]): void {
    const { writes, channel } = this;
    unlessDamaged(() => this.#commit(() => writes.removeRecords(channel, offsets)), (error) => {
      if (offsets.length > 1) {
        this.#remove(offsets.slice(0, offsets.length >> 1));
        return this.#remove(offsets.slice(offsets.length >> 1));
      }
      const [oldest] = this.#oldest();
      if (oldest?.offset !== offsets[0]) throw error;
      this.#commit(() => writes.passRecord(channel, oldest));
    });
  }

  #commit(work: () => Removed): void {
    const { removed, freed } = this.transact(work);
    this.#total.removed += removed;
    this.#total.freed += freed;
  }

  /** An unreadable record has the average size, and the timestamp of a later record. */
  *#oldest(): Generator<OldRecord> {
    const { floor, next, bytes } = this.channel;
    const average = Math.floor(bytes / (next - floor));
    for (let offset = floor; offset < next; offset++) {
      const record = unlessDamaged(
        () => this.#read(offset),
        () => ({ offset, size: average, timestamp: this.#timestampAfter(offset) }),
      );
      if (record !== undefined) yield record;
    }
  }

  #timestampAfter(offset: Offset): bigint {
    for (let leap = 1; offset + leap < this.channel.next; leap *= 2) {
      const later = unlessDamaged(() => this.#read(offset + leap), () => undefined);
      if (later !== undefined) return later.timestamp;
    }
    return 0n;
  }

  #read(offset: Offset): OldRecord | undefined {
    const row = cached(this.database, RECORD).get(this.channel.name, offset);
    return row && oldRecordOf(row);
  }
}
