/** Finds the kind of any stored note, for the checks and the salvage. */
import * as ofBridges from "./bridge_kinds.ts";
import * as ofBroker from "./broker_kinds.ts";
import { isLostNote, type NoteKind, parseNote, type StoredValueText } from "./kind.ts";
import * as ofTables from "./table_kinds.ts";

/** It takes all that the three files of kinds export, so that a new one cannot be forgotten here. */
export const NOTE_KINDS = [ofBridges, ofBroker, ofTables].flatMap((file) => Object.values(file))
  .filter((exported) => typeof exported === "object") as readonly NoteKind<unknown>[];

const BY_STORE = Map.groupBy(NOTE_KINDS, ({ store }) => store);

const NOTE_STORES: readonly string[] = [...BY_STORE.keys()];

export const SELECT_NOTES = "SELECT channel, topic, payload FROM latest_values " +
  `WHERE channel IN (${NOTE_STORES.map((store) => `'${store}'`).join(", ")})`;

/** Returns undefined for any other value, and for a note that this release does not know. */
export function kindOfNote(store: string, topic: string): NoteKind<unknown> | undefined {
  return BY_STORE.get(store)?.find(({ topics }) => topics.test(topic));
}

/** Returns the kind of a stored value if it is a garbled note. */
export function garbledKind(store: string, value: StoredValueText): NoteKind<unknown> | undefined {
  const kind = kindOfNote(store, value.topic);
  if (kind === undefined) return undefined;
  const isMarker = value.payload.length === 0 && kind.guards !== "rights" ||
    isLostNote(value) && kind.guards === "unsent";
  return isMarker || parseNote(kind, value) !== undefined ? undefined : kind;
}
