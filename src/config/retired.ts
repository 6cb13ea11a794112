/**
 * The keys that no longer exist. A value that says what the broker does anyway is accepted, so that
 * the file still starts, and any other is refused. Nothing else may depend on this table.
 */
import type { MapEntry } from "./yaml/document.ts";

interface RetiredKey {
  /** The path in the schema, with `*` for a name that the user chooses. */
  readonly path: string;
  /** In lower case. */
  readonly accepted: readonly string[];
  /** What the broker does now. */
  readonly now: string;
}

/** Stands for the top level of the ACL file in a path. */
export const ACL_FILE = "acl_file";

export const RETIRED_KEYS: readonly RetiredKey[] = [
  {
    path: "defaults",
    accepted: ["2027"],
    now: "every broker has the same defaults",
  },
  {
    path: "broker.session.resume_at_floor",
    accepted: ["true"],
    now: "a session whose unread records were deleted stays, and continues at the oldest record",
  },
  {
    path: "broker.session.replay_added_filters",
    accepted: ["true"],
    now: "a filter that a new reader adds in its first 30 seconds begins where that reader began",
  },
  {
    path: "broker.session.skip_per_filter",
    accepted: ["true"],
    now: "Retain Handling 2 skips only the stored records of its own filter",
  },
  {
    path: "ingest.include_amqp",
    accepted: ["true"],
    now: "tables also store what AMQP clients publish on their topics",
  },
  {
    path: "bridges.*.strict_sparkplug_order",
    accepted: ["true"],
    now: "a bridge always keeps the order of Sparkplug messages across their topics",
  },
  {
    path: `${ACL_FILE}.implicit_amqp_rights`,
    accepted: ["refuse"],
    now: "an AMQP user gets only what a rule grants, such as the wide " +
      '{amqp: "*", allow: [configure, write, read]}',
  },
  // `true` asked for servers with version 1 certificates, and `false` for the proof of their keys.
  ...["bridges.*", "broker.auth.http", "broker.auth.jwt", "broker.storage.providers.*"].map((
    section,
  ) => ({
    path: `${section}.allow_unproved_server`,
    accepted: ["true", "false"],
    now: "every server proves that it holds its key, also with a version 1 certificate in TLS 1.3",
  })),
];

/** @param section the schema path of the key's section, which is empty at the top level */
export function retiredKey(section: string, name: string): RetiredKey | undefined {
  const path = section === "" ? name : `${section}.${name}`;
  return RETIRED_KEYS.find((each) => each.path === path);
}

/** Returns the error for a retired key's value, or undefined if the value is accepted. */
export function retiredFault({ accepted, now }: RetiredKey, { value }: MapEntry) {
  if (value.form === "scalar" && accepted.includes(value.text.toLowerCase())) return undefined;
  return `no longer exists: ${now}; remove it`;
}
