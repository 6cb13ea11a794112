import type { NoteFinder } from "./note.ts";

/** One for each kind of note, in the order in which they are printed. */
export const NOTE_FINDERS: readonly NoteFinder[] = [];
