import type { CommitNote, NoteMark, NoteWrite } from "../../contract.ts";
import type { PublishAnswer } from "../requests/messages.ts";

interface NoteOfGroup {
  readonly marks: NoteMark[];
  /** For each mark, the first row of its entry in the batch. */
  readonly rows: number[];
  write?: NoteWrite | undefined;
  row?: number;
}

/** The notes that are stored at the end of one batch of publishes. */
export class GroupNotes {
  readonly #notes = new Map<CommitNote, NoteOfGroup>();

  /** @param row the place of the entry's first row in the batch */
  add(marks: readonly NoteMark[], row: number): void {
    for (const mark of marks) {
      const own = this.#notes.getOrInsertComputed(mark.note, () => ({ marks: [], rows: [] }));
      own.marks.push(mark);
      own.rows.push(row);
    }
  }

  /** @param pack adds a row to the batch, and returns its place */
  begin(pack: (row: NoteWrite["row"]) => number): void {
    for (const [note, own] of this.#notes) {
      own.write = note.begin(own.marks);
      if (own.write !== undefined) own.row = pack(own.write.row);
    }
  }

  /** @param answer undefined if the writer has ended */
  end(answer: PublishAnswer | undefined): void {
    const isStored = (row: number) =>
      answer !== undefined && answer.failure === undefined && !answer.failures?.has(row);
    for (const { marks, rows, write, row } of this.#notes.values()) {
      write?.end(marks.filter((_, at) => isStored(rows[at])), isStored(row!));
    }
  }
}
