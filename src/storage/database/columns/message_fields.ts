/**
 * Describes how SQLite and PostgreSQL store each field of a message. Their lists of columns are
 * derived from this, except for the schemas, whose released text never changes.
 *
 * Hot paths write the fields out. `tests/storage/fields/` compares them with this description.
 */
import type { Message } from "../../record.ts";
import { headersText, propertiesText } from "./message_text.ts";

export type MessageCell = string | number | bigint | Uint8Array | null;

type FieldForm<Value> =
  /** An optional text and JSON are NULL when they are empty. */
  | { readonly type: "text" | "optional text" | "time" | "bytes" }
  | { readonly type: "json"; text(value: Value): string }
  /** A flag has its own column, but travels with the other flags in one number. */
  | { readonly type: "flag"; readonly shift: number; readonly mask: number };

type FieldDescription<Value> = FieldForm<Value> & {
  readonly column: string;
  /** SQLite's checksum covers it. */
  readonly inChecksum?: true;
  /** The placeholder of an erased record still has it. */
  readonly survivesErasure?: true;
  /** Only the broadcast log uses it, so values, jobs and holds have no such column. */
  readonly broadcastOnly?: true;
  /** An upgrade step adds its column, so older databases lack it. */
  readonly addedByUpgrade?: true;
};

/** The order is that of `MessageRow`, and of the arguments of `messageChecksum`. */
const DESCRIPTIONS: { readonly [Name in keyof Message]-?: FieldDescription<Message[Name]> } = {
  topic: { column: "topic", type: "text", inChecksum: true },
  messageId: { column: "message_id", type: "text", inChecksum: true },
  timestamp: { column: "timestamp", type: "time", survivesErasure: true },
  headers: { column: "headers", type: "json", text: headersText, inChecksum: true },
  properties: { column: "props", type: "json", text: propertiesText, inChecksum: true },
  payload: { column: "payload", type: "bytes", inChecksum: true },
  retain: { column: "retain", type: "flag", shift: 0, mask: 1, survivesErasure: true },
  qos: { column: "qos", type: "flag", shift: 1, mask: 3, survivesErasure: true },
  groupCopy: {
    column: "group_copy",
    type: "flag",
    shift: 3,
    mask: 1,
    survivesErasure: true,
    broadcastOnly: true,
  },
  bridge: { column: "bridge", type: "optional text" },
  clientId: { column: "client", type: "optional text" },
  onlyFor: {
    column: "only_for",
    type: "optional text",
    inChecksum: true,
    survivesErasure: true,
    broadcastOnly: true,
  },
};

export type StoredField = FieldDescription<unknown> & { readonly name: keyof Message };

/** The table `records` has all fields. */
export const RECORD_FIELDS: readonly StoredField[] = Object.entries(DESCRIPTIONS)
  .map(([name, description]) => ({ ...description, name: name as keyof Message }));

/** The fields that values, jobs and holds have too. */
export const COMMON_FIELDS = RECORD_FIELDS.filter((field) => !field.broadcastOnly);

export const TABLE_OF_KIND = { append: "records", latest: "latest_values", queue: "queue_items" };

export function fieldsOfTable(table: string): readonly StoredField[] {
  return table === "records" ? RECORD_FIELDS : COMMON_FIELDS;
}

/**
 * Returns the fields to read from a table that may not be upgraded. A column of the first schema is
 * never left out, because its absence is damage and must fail the read.
 */
export function fieldsToRead(
  fields: readonly StoredField[],
  columns: readonly string[],
): StoredField[] {
  return fields.filter(({ addedByUpgrade, column }) => !addedByUpgrade || columns.includes(column));
}

export function isNullable({ type }: StoredField): boolean {
  return type === "optional text" || type === "json";
}

export function columnNames(fields: readonly StoredField[]): string[] {
  return fields.map(({ column }) => column);
}

/** Returns what the columns of these fields hold for a message. */
export function messageCells(fields: readonly StoredField[], message: Message): MessageCell[] {
  return fields.map((field) => {
    const value = message[field.name];
    if (field.type === "flag") return Number(value);
    const cell = field.type === "json" ? field.text(value) : value as MessageCell;
    return cell === "" && isNullable(field) ? null : cell;
  });
}
