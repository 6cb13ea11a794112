import { amqpRightsNotes } from "./amqp_rights.ts";
import {
  anonymousBindingNotes,
  anonymousListenerNotes,
  anonymousRoleNotes,
} from "./anonymous_clients.ts";
import { databasePasswordNotes } from "./database_password.ts";
import { defaultAddressNotes } from "./default_address.ts";
import { emptyRolesNotes } from "./empty_roles.ts";
import { goAuthResponseNotes } from "./go_auth_response.ts";
import { importedGuestNotes } from "./imported_guest.ts";
import type { NoteFinder } from "./note.ts";
import { deletingActionsNotes, withoutScopesNotes } from "./operator_scopes.ts";
import { closingPageNotes, newPageNotes, unprintedLinkNotes } from "./page_access.ts";
import { sharedSessionNotes } from "./shared_sessions.ts";
import { tokenAudienceNotes } from "./token_audience.ts";

/** One for each kind of note, in the order in which they are printed. */
export const NOTE_FINDERS: readonly NoteFinder[] = [
  defaultAddressNotes,
  anonymousListenerNotes,
  anonymousRoleNotes,
  anonymousBindingNotes,
  importedGuestNotes,
  amqpRightsNotes,
  emptyRolesNotes,
  tokenAudienceNotes,
  goAuthResponseNotes,
  sharedSessionNotes,
  databasePasswordNotes,
  unprintedLinkNotes,
  closingPageNotes,
  newPageNotes,
  deletingActionsNotes,
  // It comes last, because 0.9.0 does not start with the line that it gives.
  withoutScopesNotes,
];
