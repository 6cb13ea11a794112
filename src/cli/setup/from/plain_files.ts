/** Reads a source without following its links, since root would read whatever they point to. */
import { dirname } from "node:path/posix";
import { ifThere, readNamedFile } from "../../../platform/files.ts";

export function entryAt(path: string): Deno.FileInfo | undefined {
  return ifThere(() => Deno.lstatSync(path));
}

export function isBelow(folder: string, path: string): boolean {
  return path.startsWith(folder.replace(/\/?$/, "/"));
}

/** Returns an absolute path and the folders above it but for the root, outermost first. */
export function stepsTo(path: string): string[] {
  return path === "/" ? [] : [...stepsTo(dirname(path)), path];
}

export function refuseLinks(path: string): void {
  const link = stepsTo(path).find((step) => entryAt(step)?.isSymlink);
  if (link !== undefined) throw new Error(`${link} is a link, which the setup does not follow`);
}

/** @throws if something else than a file is there, or a link leads to it */
export function hasPlainFile(path: string): boolean {
  refuseLinks(path);
  const entry = entryAt(path);
  if (entry?.isFile === false) throw new Error(`${path} is no plain file`);
  return entry !== undefined;
}

export function readPlainFile(path: string): Uint8Array {
  if (!hasPlainFile(path)) throw new Deno.errors.NotFound(`${path} is missing`);
  return readNamedFile(path);
}

export function removeWhole(path: string): void {
  if (entryAt(path) !== undefined) Deno.removeSync(path, { recursive: true });
}
