export interface OpenedFile {
  readonly path: string;
  /** The device and the inode of the file. */
  readonly identity: string;
}

export function identityOf({ dev, ino }: Deno.FileInfo): string {
  return `${dev}:${ino}`;
}

export function whyReplaced(
  { path, identity }: OpenedFile,
  found: Deno.FileInfo,
): string | undefined {
  if (identityOf(found) === identity) return undefined;
  return `another file stands at ${path} than the one that is open`;
}

/** @throws Error if a file is missing or was replaced */
export function demandSameFiles(files: readonly OpenedFile[]): void {
  for (const file of files) {
    const why = whyReplaced(file, Deno.statSync(file.path));
    if (why !== undefined) throw new Error(why);
  }
}
