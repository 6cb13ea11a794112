/** Every SQLite database is opened here, which `make check` enforces. */
import { basename, dirname, join, resolve } from "node:path/posix";
import { DatabaseSync, type DatabaseSyncOptions } from "node:sqlite";
import { behindLinks } from "../../../platform/files.ts";

/**
 * Deno refuses a path with a symbolic link anywhere in it. SQLite would follow the links itself, so
 * following them here moves none of its files.
 *
 * @param path is never a `file:` URI. Errors name it, and not the place where its links lead.
 */
export function openDatabase(path: string, options: DatabaseSyncOptions = {}): DatabaseSync {
  // Deno applies `..` before it follows a link.
  const named = resolve(path);
  const real = withoutLinks(named);
  try {
    return new DatabaseSync(real, options);
  } catch (error) {
    if (error instanceof Error) error.message = error.message.replace(real, () => named);
    throw error;
  }
}

export function openInMemory(): DatabaseSync {
  return new DatabaseSync(":memory:");
}

/** It opens no file, because closing one would release this process's locks on it. */
function withoutLinks(path: string): string {
  const file = behindLinks(path);
  return ifResolved(() => Deno.realPathSync(path)) ??
    ifResolved(() => join(Deno.realPathSync(dirname(file)), basename(file))) ?? path;
}

function ifResolved(find: () => string): string | undefined {
  try {
    return find();
  } catch {
    // The file may not exist yet, or its real path may not be UTF-8. Opening it reports any other cause.
    return undefined;
  }
}
