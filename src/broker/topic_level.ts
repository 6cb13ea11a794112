import { createHash } from "node:crypto";
import { utf8Length } from "../storage/record.ts";
import { DEAD_LETTER_LEVEL } from "../topics/dead_letter.ts";
import { CONTROL_CHARACTER } from "./control_characters.ts";

/**
 * The longest topic level that spells out a client id. Every id of the default
 * `limits.max_client_id_length` fits, even if each of its 256 bytes is escaped.
 */
const LONGEST_LEVEL_BYTES = 768;

// deno-lint-ignore no-control-regex
const ESCAPED = /[%/+#\x00-\x1f]/g;

const CONTROL_CHARACTERS = new RegExp(CONTROL_CHARACTER, "gu");

/**
 * Turns a name into one topic level. Different names give different levels, because `%` is escaped
 * too and `%s` is no escape.
 * @param strict true to escape every character that `control_characters: refuse` refuses
 */
export function topicLevelOf(name: string, strict = false): string {
  // A topic with this level would belong to the dead letters of a queue.
  if (name === DEAD_LETTER_LEVEL) return escaped(name[0]) + name.slice(1);
  let level = name.replace(ESCAPED, escaped);
  if (strict) level = level.replace(CONTROL_CHARACTERS, encodeURIComponent);
  if (utf8Length(level) <= LONGEST_LEVEL_BYTES) return level;
  return `%sha256-${createHash("sha256").update(name).digest("hex")}`;
}

/** Returns the `topic` of one of the broker's own alerts. */
export function ownTopicOf({ kind, subject }: { kind: string; subject: string }): string {
  return `${kind}/${topicLevelOf(subject, true)}`;
}

function escaped(character: string): string {
  return "%" + character.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0");
}
