import { dirname } from "node:path/posix";
import type { Configuration } from "../../config/configuration.ts";
import { type FreeSpace, measureDisk } from "../../platform/free_space.ts";

/**
 * Caches the free space on each provider's disk. A call never waits for a disk: it returns the
 * previous result and starts a refresh.
 */
export class Disks {
  readonly #known = new Map<string, FreeSpace>();
  readonly #asked = new Set<string>();

  constructor(private readonly configuration: Configuration) {}

  /** Undefined if the provider has no local folder, or if no measurement has succeeded. */
  of(provider: string): FreeSpace | undefined {
    const folder = this.folderOf(provider);
    if (folder === undefined) return undefined;
    if (!this.#asked.has(folder)) {
      this.#asked.add(folder);
      measureDisk(folder).then(
        (disk) => this.#known.set(folder, disk),
        () => this.#known.delete(folder),
      ).finally(() => this.#asked.delete(folder));
    }
    return this.#known.get(folder);
  }

  folderOf(provider: string): string | undefined {
    const settings = this.configuration.storage.providers.get(provider);
    if (settings?.type === "sqlite") return dirname(settings.filePath);
    return settings?.type === "memory" ? settings.snapshotDir : undefined;
  }
}
