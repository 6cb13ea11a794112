import type { NoteFinder } from "./note.ts";
import { deletingActionsNotes, withoutScopesNotes } from "./operator_scopes.ts";
import { closingPageNotes, newPageNotes, unprintedLinkNotes } from "./page_access.ts";

/** One for each kind of note, in the order in which they are printed. */
export const NOTE_FINDERS: readonly NoteFinder[] = [
  unprintedLinkNotes,
  closingPageNotes,
  newPageNotes,
  deletingActionsNotes,
  // It comes last, because 0.9.0 does not start with the line that it gives.
  withoutScopesNotes,
];
