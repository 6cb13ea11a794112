/** Tells whether the database's copy of the page's file waits to be put back. */

/**
 * A save during the wait begins a new file, which must not pass for the old one. The mark is in the
 * file, so that it needs no write to the database. Its id tells it from the mark of an earlier loss.
 */
export const MARK = "# This file was begun while an earlier one was missing. Keep this line: ";
const MARK_LINE = new RegExp(String.raw`^${MARK}(\w+)\r?\n?`, "m");

/** Returns the id of a file's mark, "" for a missing file, and undefined for an ordinary one. */
export function markIn(text: string): string | undefined {
  return text === "" ? "" : MARK_LINE.exec(text)?.[1];
}

export function waitsBeside(copy: { readonly text: string }, mark: string | undefined): boolean {
  return mark === "" || mark !== undefined && !copy.text.includes(mark);
}

export function withoutMark(text: string): string {
  return text.replace(MARK_LINE, "");
}
