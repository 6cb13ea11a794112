/**
 * Holds the site's files for `backup_files`, as the last start, reload or save accepted them. So an
 * edit that was never loaded is in no backup. One that only waits for a restart is, because to come
 * back from a backup is a start.
 */
import { editsFileOf } from "../config/edits/saved.ts";
import type { ConfigurationPair } from "../config/in_force.ts";
import { NamedFiles } from "../config/named_files.ts";
import { resolve } from "../config/resolve/resolve.ts";
import type { Settings } from "../config/settings.ts";
import type { Listener } from "../listeners/listener.ts";
import { inSlices } from "../platform/async/steps.ts";
import { awaitFiles } from "../platform/file_timeouts.ts";
import { readNamedFile } from "../platform/files.ts";
import { errorText } from "../platform/log/log.ts";
import { fromStartFolder } from "../platform/start_folder.ts";
import type { SiteFile } from "../storage/backup/site_files.ts";
import { readReferencedFiles } from "./referenced_files.ts";

export class LoadedFiles {
  /** Why the files are older than the last reload. */
  fault: string | undefined;
  readonly #main: string;
  #settings: Settings;
  #referenced: Settings["referenced"];

  constructor(started: ConfigurationPair, private readonly listeners: readonly Listener[]) {
    this.#main = started.configuration.file;
    this.#settings = started.settings;
    this.#referenced = started.settings.referenced;
  }

  /** A reload skips the files that only a start needs, so all are checked here as a start would. */
  async reloaded(settings: Settings): Promise<void> {
    try {
      const configuration = resolve(settings, this.#main);
      await awaitFiles(configuration.files.paths);
      const how = { keepsBytes: true, run: inSlices };
      const read = await readReferencedFiles({ configuration, settings }, readNamedFile, how);
      if (read.findings !== "") throw new Error(read.findings.trim().replace(/\n */g, " "));
      this.#settings = settings;
      this.#referenced = settings.referenced;
      this.fault = undefined;
    } catch (error) {
      this.fault = "it has older files, because a start would refuse those of the last reload; " +
        `correct them and reload: ${settings.secrets.hide(errorText(error))}`;
    }
  }

  /** What was saved may not fit an older configuration. */
  saved(settings: Settings): void {
    if (this.fault === undefined) this.#settings = settings;
  }

  list(): SiteFile[] {
    const named = new NamedFiles(this.#settings);
    const roles = new Map([[this.#main, "configuration"], [editsFileOf(this.#settings), "edits"]]);
    const renewed = new Map(this.listeners.flatMap(({ watchedPair }) => [...watchedPair ?? []]));
    const all = new Map([...this.#settings.sources, ...this.#referenced]);
    return Array.from(all, ([path, bytes]) => ({
      role: roles.get(path) ?? named.keyOf(path) ?? "include",
      path: fromStartFolder(path),
      bytes: renewed.has(path) ? new TextEncoder().encode(renewed.get(path)) : bytes,
    }));
  }
}
