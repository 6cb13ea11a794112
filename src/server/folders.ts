/** A configuration check only reports the folders that are missing. A start creates them. */
import { basename, dirname } from "node:path/posix";
import { providersInUse } from "../config/providers_in_use.ts";
import type { Configuration } from "../config/configuration.ts";
import { DEFAULT_DATA_FOLDER } from "../config/table/storage.ts";
import { reason } from "../config/walk.ts";
import { syncDirectory } from "../platform/files.ts";
import type { Log } from "../platform/log/log.ts";

/** Other users must be able to reach a Unix socket or pid file, whose own mode controls access. */
const REACHABLE = 0o755;
const PRIVATE = 0o700;

interface Needed {
  /** The key and value that require this folder. Error messages begin with this text. */
  readonly by: string;
  readonly folder: string;
  readonly mode: number;
}

/**
 * One folder may be needed both for a Unix socket and for a private database. Its permissions are
 * set only when it is created, so the folders that other users must enter come first.
 */
function* neededBy(configuration: Configuration): Generator<Needed> {
  const { pidFile, mqtt, operations, http, storage } = configuration;
  const around = (key: string, file: string, mode: number) => ({
    by: `${key} ${file}`,
    folder: dirname(file),
    mode,
  });
  if (pidFile !== undefined) yield around("broker.pid_file", pidFile, REACHABLE);
  for (
    const listener of [...mqtt.listeners, ...operations?.listeners ?? [], ...http?.listeners ?? []]
  ) {
    if (listener.kind !== "unix" || listener.socket.startsWith("@")) continue;
    yield around(`${listener.path}.path`, listener.socket, REACHABLE);
  }
  const used = providersInUse(configuration);
  for (const [name, provider] of storage.providers) {
    if (!used.has(name)) continue;
    const key = `broker.storage.providers.${name}`;
    if (provider.type === "sqlite") {
      const shared = ((provider.fileMode ?? 0) & ~PRIVATE) !== 0;
      yield around(`${key}.file_path`, provider.filePath, shared ? REACHABLE : PRIVATE);
      // Its disk may hang, or be absent and leave an empty mount point.
      const folder = provider.backupMayFail ? undefined : provider.backupDir;
      if (folder !== undefined) yield { by: `${key}.backup_dir ${folder}`, folder, mode: PRIVATE };
    } else if (provider.type === "memory" && provider.snapshotDir !== undefined) {
      const folder = provider.snapshotDir;
      yield { by: `${key}.snapshot_dir ${folder}`, folder, mode: PRIVATE };
    }
  }
}

/**
 * Returns the folders that are missing on the path to `folder`, outermost first.
 * @throws Error if a file or a dangling symbolic link is in the way. A dangling link often means
 *   that a disk is not mounted
 */
function missingUpTo(folder: string): string[] {
  const found = lookAt(folder, Deno.statSync);
  if (found?.isDirectory) return [];
  if (found !== undefined) throw new Error(`${folder} is no folder`);
  if (lookAt(folder, Deno.lstatSync) !== undefined) {
    throw new Error(`${folder} is a link to ${Deno.readLinkSync(folder)}, which is not there`);
  }
  return [...missingUpTo(dirname(folder)), folder];
}

function lookAt(path: string, stat: typeof Deno.statSync): Deno.FileInfo | undefined {
  try {
    return stat(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) {
      return undefined;
    }
    throw error;
  }
}

function cannotMake({ by, folder }: Needed, error: unknown): string {
  return `${by} needs the folder ${folder}, which cannot be made: ${reason(error)}`;
}

export function missingFolders(configuration: Configuration): string[] {
  return [...neededBy(configuration)].flatMap((needed) => {
    const { by, folder } = needed;
    try {
      const missing = missingUpTo(folder).length;
      // The default data folder is always missing before the first start, which is no mistake.
      if (missing === 0 || (missing === 1 && basename(folder) === DEFAULT_DATA_FOLDER)) return [];
      return `${by} needs the folder ${folder}, which is not there; a start makes it if it may`;
    } catch (error) {
      return cannotMake(needed, error);
    }
  });
}

/** Returns a sentence for each folder that this process can neither write nor make. */
export function unwritableFolders(configuration: Configuration): string[] {
  return [...neededBy(configuration)].flatMap(({ by, folder }) => {
    try {
      const [outermost] = missingUpTo(folder);
      demandWritable(outermost === undefined ? folder : dirname(outermost));
      return [];
    } catch (error) {
      return `${by} needs the folder ${folder}, which cannot be written: ${reason(error)}`;
    }
  });
}

/** It makes and removes an empty file, because Deno's `access` ignores groups and read-only mounts. */
export function demandWritable(folder: string): void {
  Deno.removeSync(Deno.makeTempFileSync({ dir: folder, prefix: ".saguin-check-" }));
}

export function isMadeAtStart(folder: string, configuration: Configuration): boolean {
  return neededBy(configuration).some((needed) => `${needed.folder}/`.startsWith(`${folder}/`));
}

/** @throws the start's error if something is in the way of a folder */
export function demandFolders(configuration: Configuration): void {
  for (const needed of neededBy(configuration)) {
    try {
      missingUpTo(needed.folder);
    } catch (error) {
      throw new Error(cannotMake(needed, error), { cause: error });
    }
  }
}

/** Creates missing folders at start, and remembers them so that a failed start can remove them. */
export class MadeFolders {
  readonly #made: string[] = [];

  /** @throws Error naming the key and the folder */
  make(configuration: Configuration, log: Log): void {
    for (const needed of neededBy(configuration)) {
      try {
        for (const folder of missingUpTo(needed.folder)) {
          const mode = folder === needed.folder ? needed.mode : REACHABLE;
          Deno.mkdirSync(folder, { mode, recursive: true });
          this.#made.push(folder);
          // Sync the parent, so that a power cut cannot lose the folder together with a database
          // inside it.
          syncDirectory(dirname(folder));
          log.info("made a folder that was missing", { folder, for: needed.by });
        }
      } catch (error) {
        throw new Error(cannotMake(needed, error), { cause: error });
      }
    }
  }

  /** Removes the folders that this start created, if they are still empty. */
  abandon(): void {
    for (const folder of this.#made.splice(0).reverse()) {
      if ([...Deno.readDirSync(folder)].length === 0) Deno.removeSync(folder);
    }
  }
}
