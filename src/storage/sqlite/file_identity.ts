/** A file that the writer thread has open. */
export interface OpenedFile {
  readonly path: string;
  /** The device and the inode of the file. */
  readonly identity: string;
}

export function identityOf({ dev, ino }: Deno.FileInfo): string {
  return `${dev}:${ino}`;
}

/**
 * Checks that each of `files` is still at its path.
 * @throws Error if a file is missing or was replaced
 */
export function demandSameFiles(files: readonly OpenedFile[]): void {
  for (const { path, identity } of files) {
    if (identityOf(Deno.statSync(path)) === identity) continue;
    throw new Error(`another file stands at ${path} than the one that is open`);
  }
}
