/** Reads AMQP names and routing keys. The driver stores a whole text, but reads only up to a NUL. */
import type { DatabaseSync } from "node:sqlite";
import { VHOST_PREFIX } from "../../../contract/amqp.ts";

/** The empty name, in any virtual host. No client can ask for a queue by it. */
const NAMELESS = new RegExp(`^(${RegExp.escape(VHOST_PREFIX)}[^/]+/)?$`);

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Returns SQL that selects a column as bytes if it has a NUL. Pass the value to `wholeText`. */
export function whole(column: string): string {
  return `iif(${hasNul(column)}, CAST(${column} AS BLOB), ${column})`;
}

export function wholeText<Value>(value: Value | Uint8Array): Value | string {
  return value instanceof Uint8Array ? decoder.decode(value) : value;
}

function hasNul(column: string): string {
  return `instr(CAST(${column} AS BLOB), x'00')`;
}

/**
 * Earlier versions stored names with a NUL, and served them cut after a restart. This makes the cut
 * name the stored one. If that name is taken, the object keeps its whole name, so both can be reached.
 */
export function cutStoredNames(database: DatabaseSync): void {
  for (const table of ["amqp_queue", "amqp_exchange"]) {
    // Of several queues with one cut name, the newest was served.
    const rows = database.prepare(
      `SELECT name AS cut, CAST(name AS BLOB) AS bytes FROM ${table} WHERE ${hasNul("name")}
       ORDER BY rowid DESC`,
    ).all();
    for (const { cut, bytes } of rows) {
      if (NAMELESS.test(String(cut))) continue;
      const rename = (table: string, column: string) =>
        database.prepare(`UPDATE OR IGNORE ${table} SET ${column} = ? WHERE ${column} = ?`)
          .run(cut, wholeText(bytes)).changes > 0;
      if (!rename(table, "name") || table === "amqp_queue") continue;
      rename("amqp_bind", "exchange");
      rename("saguin_amqp_exchange_bind", "exchange");
      rename("saguin_amqp_exchange_bind", "destination");
    }
  }
}
