import { createHash } from "node:crypto";
import { adjustForClockStep, toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { OMITTED_RETAINED, TAKES_RETAINED } from "../../storage/notes/table_kinds.ts";
import type { Message } from "../../storage/record.ts";
import { ROWS_A_WRITE } from "../maintenance/removal.ts";

export type MessageReceipt = Pick<Message, "topic" | "timestamp">;

/**
 * Remembers which tables take retained messages, and which of those they must leave out.
 * Every method can throw a StorageFailure.
 */
export class RetainedNotes {
  /** To open an absent store would create it, so reads leave it alone. */
  #hasStore: boolean;

  constructor(private readonly provider: Provider) {
    this.#hasStore = provider.unopened?.includes(TAKES_RETAINED.store) === true;
  }

  async isTaking(table: string): Promise<boolean> {
    if (!this.#hasStore) return false;
    const notes = await NoteStore.open(this.provider, TAKES_RETAINED);
    return await notes.read(`retained/${table}`) ?? false;
  }

  async noteTaking(table: string): Promise<void> {
    const notes = await NoteStore.open(this.provider, TAKES_RETAINED);
    await notes.writeWithReserve(`retained/${table}`, true, 0n);
  }

  /** A note has the timestamp of its message, so a clock step moves both. */
  async noteOmitted(table: string, messages: readonly MessageReceipt[]): Promise<void> {
    for (let i = 0; i < messages.length; i += ROWS_A_WRITE) {
      const notes = await NoteStore.open(this.provider, OMITTED_RETAINED);
      this.#hasStore = true;
      const rows = messages.slice(i, i + ROWS_A_WRITE).map(({ topic, timestamp }) =>
        notes.row(keyOf(table, topic), true, adjustForClockStep(timestamp))
      );
      await storeRows(this.provider, rows);
    }
  }

  async withoutOmitted(table: string, messages: Message[]): Promise<Message[]> {
    if (!this.#hasStore || messages.length === 0) return messages;
    const notes = await NoteStore.open(this.provider, OMITTED_RETAINED);
    const any = await notes.values.scan(`omitted/${table}/+`, 0, false).next(1);
    if (any.length === 0) return messages;
    const timeOf = (stamp: bigint) => toMilliseconds(adjustForClockStep(stamp));
    const kept = [];
    for (const message of messages) {
      const found = await notes.find(keyOf(table, message.topic));
      if (!found || timeOf(found.timestamp) !== timeOf(message.timestamp)) kept.push(message);
    }
    return kept;
  }
}

/** The note of a deleted device must not keep its name. */
function keyOf(table: string, topic: string): string {
  return `omitted/${table}/${createHash("sha256").update(topic).digest("hex").slice(0, 32)}`;
}
