import { DatabaseSync, type DatabaseSyncOptions } from "node:sqlite";
import { ANSWER_MS } from "./wait.ts";

/** Opens a SQLite file as another program does: it waits while a broker holds a lock. */
export function openDatabase(path: string, options: DatabaseSyncOptions = {}): DatabaseSync {
  return new DatabaseSync(path, { timeout: ANSWER_MS, ...options });
}
