/** Reads a provider's database without its lock, so it also works beside a running broker. */
import type { ProviderConfiguration } from "../config/configuration.ts";
import { RETAINED } from "./contract.ts";
import { USER_NOTES } from "./notes.ts";
import { openLeavingNoFile, sizeOf } from "./sqlite/workers/connection.ts";
import { refuseEmptied } from "./sqlite/log_file.ts";
import { behindLinks } from "../platform/files.ts";

type DatabaseConfiguration = Exclude<ProviderConfiguration, { type: "memory" }>;

type Select = (sql: string) => Promise<unknown[][]>;

/**
 * Returns undefined if no broker has created the database yet.
 * @throws Error if the database cannot be read
 */
export async function inspect<T>(
  provider: DatabaseConfiguration,
  read: (select: Select) => Promise<T>,
): Promise<T | undefined> {
  if (provider.type === "sqlite") {
    refuseEmptied(behindLinks(provider.filePath));
    if (sizeOf(provider.filePath) === 0) return undefined;
    const database = openLeavingNoFile(provider.filePath);
    try {
      return await read((sql) => Promise.resolve(database.prepare(sql).all().map(Object.values)));
    } finally {
      database.close();
    }
  }
  const { findServer } = await import("./postgresql/connection.ts");
  const { hasTables } = await import("./postgresql/schema.ts");
  const connection = await findServer(provider, { anyRole: true, prepare: false, settings: {} });
  try {
    if (!await hasTables(connection)) return undefined;
    return await read(async (sql) => (await connection.run([[sql]]))[0]);
  } finally {
    await connection.end();
  }
}

const TABLE_NAMES = {
  sqlite: "SELECT name FROM sqlite_schema WHERE type = 'table'",
  postgresql: "SELECT tablename::text FROM pg_tables WHERE schemaname = current_schema()",
};

/** The tables that have rows in a database to which no client has written. */
const BOOKKEEPING = /^(meta$|channels$|positions$|amqp_exchange$|saguin_|sqlite_)/;

/** Of the broker's own values, only these two kinds come from its users. */
const USERS_VALUES = `WHERE channel NOT LIKE '$%' OR channel IN ('${RETAINED}', '${USER_NOTES}')`;

/**
 * Returns true if the database has a message, a row, a session, an AMQP queue or a user.
 * @throws Error if the database cannot be read
 */
export async function holdsData(provider: DatabaseConfiguration): Promise<boolean> {
  const found = await inspect(provider, async (select) => {
    for (const [name] of await select(TABLE_NAMES[provider.type]) as string[][]) {
      if (BOOKKEEPING.test(name)) continue;
      const where = name === "latest_values" ? USERS_VALUES : "";
      const rows = await select(`SELECT 1 FROM "${name.replaceAll('"', '""')}" ${where} LIMIT 1`);
      if (rows.length > 0) return true;
    }
  });
  return found === true;
}
