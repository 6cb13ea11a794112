/**
 * Knows the files on which SQLite holds locks for this process. Closing any descriptor of such a file
 * drops them all, and the next program that opens the database then deletes its write-ahead log. So
 * ask here before opening a path that a user has named. Only the main thread has the list.
 */

const locked = new Set<string>();

export function markLocked(path: string): Disposable {
  const key = keyOf(path, Deno.statSync(path));
  locked.add(key);
  return { [Symbol.dispose]: () => void locked.delete(key) };
}

export function isLocked(path: string, info?: Deno.FileInfo): boolean {
  try {
    return locked.size > 0 && locked.has(keyOf(path, info ?? Deno.statSync(path)));
  } catch {
    // Opening the path will report the error.
    return false;
  }
}

/**
 * Returns `path` if it is safe to open.
 * @throws InvalidData otherwise
 */
export function unlessLocked(path: string): string {
  if (isLocked(path)) throw new Deno.errors.InvalidData("it is in use by this broker's storage");
  return path;
}

/** The runtime rounds very large inode numbers, so those of two files could seem equal. */
function keyOf(path: string, { dev, ino }: Deno.FileInfo): string {
  return ino && Number.isSafeInteger(ino) ? `${dev}:${ino}` : Deno.realPathSync(path);
}
