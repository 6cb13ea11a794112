/** The SQL that both databases derive from the fields of a message. */
import { isNullable, RECORD_FIELDS, type StoredField } from "./message_fields.ts";

const FIRST_FLAG = RECORD_FIELDS.find(({ type }) => type === "flag");

/**
 * Returns the SELECT list of a `MessageRow` after its offset. A field that is not among `fields` is
 * read as empty.
 * @param payload an expression to read in place of the payload
 */
export function messageColumns(fields: readonly StoredField[], payload = "payload"): string {
  return selected(fields).map((sql) => sql === "payload" ? payload : sql).join(", ");
}

function selected(fields: readonly StoredField[]): string[] {
  return RECORD_FIELDS.flatMap((field) => {
    if (field.type === "flag") return field === FIRST_FLAG ? flagsSql(fields) : [];
    const column = fields.includes(field) ? field.column : "NULL";
    // A time does not fit a Number, and two halves are faster to read than all integers as BigInts.
    return field.type === "time" ? [`${column} >> 32`, `${column} & 4294967295`] : column;
  });
}

/** The parentheses are needed because all bit operators have the same precedence in SQLite. */
function flagsSql(fields: readonly StoredField[]): string {
  return fields.filter((field) => field.type === "flag")
    .map(({ column, shift }) => shift === 0 ? column : `(${column} << ${shift})`)
    .join(" | ") || "0";
}

const ROW = ["offset", ...selected(RECORD_FIELDS)];

/** The places in a `MessageRow` that hold a text or null. */
export const NULLABLE_COLUMNS = RECORD_FIELDS.filter(isNullable).map(({ column }) =>
  ROW.indexOf(column)
);

/** The place of the first cell that a statement selects after the message. */
export const AFTER_MESSAGE = ROW.length;

/**
 * Returns the assignments that erase a record. The caller sets the topic.
 * @param noBytes the database's literal for an empty payload
 */
export function erasureSql(noBytes: string): string {
  const empty = {
    text: "''",
    "optional text": "NULL",
    json: "NULL",
    bytes: noBytes,
    time: 0,
    flag: 0,
  };
  return RECORD_FIELDS.filter(({ name, survivesErasure }) => !survivesErasure && name !== "topic")
    .map(({ column, type }) => `${column} = ${empty[type]}`).join(", ");
}

/** Returns one SQLite parameter for each column. */
export function placeholders(columns: readonly unknown[]): string {
  return columns.map(() => "?").join(", ");
}
