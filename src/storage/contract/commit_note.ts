import type { RecordRow } from "./publish.ts";

/**
 * A note that says which publishes a database has. It is composed when a commit is formed, so that
 * it names the publishes of that commit, and none of a later one.
 */
export interface CommitNote {
  /**
   * Is not called again before the returned write has ended.
   * @param marks those of the commit's entries that name this note
   */
  begin(marks: readonly NoteMark[]): NoteWrite | undefined;
}

/** Stands for one publish in a note. */
export interface NoteMark {
  readonly note: CommitNote;
}

export interface NoteWrite {
  readonly row: Extract<RecordRow, { kind: "set" }>;
  /**
   * Called when the commit has ended, before its entries settle.
   * @param stored the marks of the entries that were stored
   * @param noted false if the row was not stored, as when the database has failed any entry
   */
  end(stored: readonly NoteMark[], noted: boolean): void;
}
