import { adjustForClockStep, type Clock } from "../../../platform/time/clock.ts";
import { isOwnStore } from "../../channels/channel_data.ts";
import type { DeletedTimes } from "../../contract.ts";
import {
  DELETED_TIMES,
  DeletedRecords,
  deletedTimesIn,
  type DeletedTimesRow,
} from "../../notes/deleted_times.ts";
import { FIRST_OFFSET, type Message, type Offset, ownedMessage } from "../../record.ts";
import type { ChannelSnapshot } from "../state.ts";

/**
 * The notes of `notes/deleted_times.ts` in a memory provider. They take nothing of `max_bytes`, and
 * are saved as a store of values.
 */
export class MemoryDeletedTimes {
  /** Undefined as long as there is no snapshot to write or to replace. */
  #notes: Map<string, Message> | undefined;

  constructor(private readonly clock: Clock) {}

  of(log: string, floor: Offset): DeletedTimes | undefined {
    return deletedTimesIn(log, this.#row(log, floor));
  }

  /** Returns undefined for the broker's own logs, which nobody searches by time. */
  begin(log: string, areHandled = false): DeletedRecords | undefined {
    return isOwnStore(log)
      ? undefined
      : new DeletedRecords(log, { now: this.clock.wall(), areHandled });
  }

  keep(log: string, deleted: DeletedRecords, before: Offset, floor: Offset): void {
    const note = deleted.note(this.#row(log, before), floor);
    if (note !== undefined) (this.#notes ??= new Map()).set(log, note);
  }

  drop(log: string): void {
    this.#notes?.delete(log);
  }

  #row(log: string, floor: Offset): DeletedTimesRow {
    const note = this.#notes?.get(log);
    return [floor, note && { ...note, timestamp: adjustForClockStep(note.timestamp) }];
  }

  copy(): ChannelSnapshot[] {
    if (this.#notes === undefined) return [];
    return [{
      name: DELETED_TIMES.store,
      kind: "latest",
      floor: FIRST_OFFSET,
      next: FIRST_OFFSET + this.#notes.size,
      records: [...this.#notes.values()].map((message, i) => ({
        offset: FIRST_OFFSET + i,
        message,
      })),
      jobs: [],
      positions: [],
      holds: [],
    }];
  }

  restore({ records }: ChannelSnapshot): void {
    this.#notes = new Map(records.map(({ message }) => [message.topic, ownedMessage(message)]));
  }
}
