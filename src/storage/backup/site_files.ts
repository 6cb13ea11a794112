/**
 * Writes and reads the folder beside a backup that holds the files which the broker loaded. It has
 * plain copies and a manifest, and needs no links, modes or names that FAT lacks. Everything blocks.
 */
import { createHash } from "node:crypto";
import { basename, dirname } from "node:path/posix";
import { readNamedFile, syncDirectory } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { visible } from "../../platform/text/visible.ts";
import { count, fields, listOf, type Shaped, text, where } from "../notes/shapes.ts";
import { PARTIAL } from "../opening/unfinished.ts";
import { FILES } from "./names.ts";

const MANIFEST = "manifest.json";

const FORMAT = 1;

export class NewerManifest extends Error {}

export interface SiteFile {
  /**
   * `configuration` for the main file, `include` for another that was read with it, `edits` for the
   * page's file, and otherwise the first key that names the file, such as `broker.mqtt.acl_file`.
   */
  readonly role: string;
  /** Where the broker read it. It is absolute, and its links are not resolved. */
  readonly path: string;
  readonly bytes: Uint8Array;
}

const hasFormat = fields({ format: count });

const isManifest = fields({
  format: count,
  files: listOf(fields({
    name: where(text, (name) => /^\d+-[\w.-]*$/.test(name)),
    role: text,
    path: where(text, (path) => path.startsWith("/")),
    sha256: text,
  })),
  sha256: text,
});

export type SiteManifest = Shaped<typeof isManifest>;

/** Returns the name or path of the folder that belongs to a backup's name or path. */
export function filesFolderOf(backup: string): string {
  return backup.replace(/(\.db)?$/, FILES);
}

export function manifestOf(files: readonly SiteFile[]): SiteManifest {
  const entries = files.map(({ role, path, bytes }, i) => ({
    // FAT ignores case, drops a last dot, and refuses many characters.
    name: `${i + 1}-${basename(path).slice(-100).replace(/[^\w.-]|\.$/g, "_")}`,
    role,
    path,
    sha256: sha256Of(bytes),
  }));
  return { format: FORMAT, files: entries, sha256: sha256OfEntries(entries) };
}

/** A garbled role or path would otherwise bring a sound copy back as the wrong file. */
function sha256OfEntries(entries: SiteManifest["files"]): string {
  return sha256Of(JSON.stringify(entries.map(({ role, path }) => [role, path])));
}

function sha256Of(bytes: Uint8Array | string): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** The new `folder` appears whole or not at all. A kill can leave it with the suffix `PARTIAL`. */
export function writeSiteFiles(folder: string, files: readonly SiteFile[]): void {
  const partial = folder + PARTIAL;
  const manifest = manifestOf(files);
  Deno.mkdirSync(partial, { mode: 0o700 });
  let made = partial;
  try {
    manifest.files.forEach(({ name }, i) => writePrivate(`${partial}/${name}`, files[i].bytes));
    const json = JSON.stringify(manifest, undefined, 2) + "\n";
    writePrivate(`${partial}/${MANIFEST}`, new TextEncoder().encode(json));
    syncDirectory(partial);
    Deno.renameSync(partial, folder);
    made = folder;
    // Older files are deleted next, and a FUSE driver for FAT can empty a folder that it renames.
    readSiteFiles(folder);
  } catch (error) {
    Deno.removeSync(made, { recursive: true });
    throw error;
  }
  syncDirectory(dirname(folder));
}

function writePrivate(path: string, bytes: Uint8Array): void {
  using file = Deno.openSync(path, { createNew: true, write: true, mode: 0o600 });
  for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
  file.syncSync();
}

/**
 * Refuses links, and reads nothing outside `folder`. The paths that it returns are only what the
 * manifest claims.
 *
 * @throws Error that names the file which is missing, unreadable or damaged
 */
export function readSiteFiles(folder: string): SiteFile[] {
  if (!Deno.lstatSync(folder).isDirectory) throw new Error(`${folder} is no folder`);
  return readManifest(`${folder}/${MANIFEST}`).files.map(({ name, role, path, sha256 }) => {
    const bytes = readPlain(`${folder}/${name}`);
    if (sha256Of(bytes) !== sha256) throw new Error(`${folder}/${name} fails its checksum`);
    return { role, path, bytes };
  });
}

function readManifest(path: string): SiteManifest {
  const bytes = readPlain(path);
  let read: unknown;
  try {
    read = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch (error) {
    throw new Error(`${path} is not JSON in UTF-8: ${visible(errorText(error))}`, { cause: error });
  }
  if (hasFormat(read) && read.format > FORMAT) {
    throw new NewerManifest(`${path} has format ${read.format}, which needs a newer saguin`);
  }
  if (!isManifest(read)) throw new Error(`${path} is damaged: a value is missing or garbled`);
  if (sha256OfEntries(read.files) !== read.sha256) throw new Error(`${path} fails its checksum`);
  return read;
}

function readPlain(path: string): Uint8Array {
  if (!Deno.lstatSync(path).isFile) throw new Error(`${path} is no plain file`);
  return readNamedFile(path);
}
