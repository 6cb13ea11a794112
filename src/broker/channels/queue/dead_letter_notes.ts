/** The two stored lists that say what has become of a queue's dead letters. */
import type { AppendStore, Provider } from "../../../storage/contract.ts";
import { type MessageRecordRow, storeRows } from "../../../storage/notes/rows.ts";
import { CLOSED_DEAD_LETTERS, PURGED_DEAD_LETTERS } from "../../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../../storage/notes/store.ts";
import type { OffsetRanges } from "../../../storage/logs/offset_ranges.ts";

const KINDS = { closed: CLOSED_DEAD_LETTERS, purged: PURGED_DEAD_LETTERS };

type LetterList = keyof typeof KINDS;

export class DeadLetterNotes {
  /** The store of the operators' notes must be open before the first read or write. */
  constructor(private readonly provider: Provider, private readonly log: AppendStore) {}

  /**
   * A list that reaches beyond the log is deleted and ignored.
   * @throws StorageFailure
   */
  async read(list: LetterList): Promise<OffsetRanges> {
    const notes = new NoteStore(this.provider, KINDS[list]);
    const found = await notes.find(`${list}/${this.log.channel}`);
    if (found?.note === undefined) return [];
    if (found.note.every(([, end]) => end <= this.log.next())) return found.note;
    await notes.remove([found]);
    return [];
  }

  /** @throws StorageFailure */
  async remove(list: LetterList): Promise<void> {
    const notes = new NoteStore(this.provider, KINDS[list]);
    const found = await notes.find(`${list}/${this.log.channel}`);
    if (found !== undefined) await notes.remove([found]);
  }

  /**
   * Stores the list of handled letters and `jobs` in one transaction.
   * @param usesReserve true if a full database may use its reserved space
   * @throws StorageFailure
   */
  write(
    closed: OffsetRanges,
    jobs: readonly MessageRecordRow[],
    usesReserve = false,
  ): Promise<void> {
    const row = new NoteStore(this.provider, KINDS.closed).row(
      `closed/${this.log.channel}`,
      closed,
    );
    const note = { ...row, usesReserve };
    const stored = storeRows(this.provider, [...jobs, note]);
    this.provider.hurry?.();
    return stored;
  }
}
