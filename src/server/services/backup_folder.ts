/** Lists a `backup_dir` whose disk may be missing or hang, and notices when it returns. */
import { readdir, stat } from "node:fs/promises";
import type { SqliteProviderConfiguration } from "../../config/configuration.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { behindLinks, unlessMissing } from "../../platform/files.ts";
import { measureDisk } from "../../platform/free_space.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import { largestBackedUp, roomOf } from "../../storage/backup/capacity.ts";
import { backupsAmong } from "../../storage/backup/names.ts";

const ANSWER_MS = 60_000;
const MEASURE_MS = 5_000;
const LOOK_EVERY_MS = 15_000;

export class BackupFolder {
  /** Each further listing would leave one more thread waiting for a hung disk. */
  #listing: Promise<string[]> | undefined;
  #measuring: Promise<number> | undefined;
  #isAway = false;
  #timer: Timer | undefined;

  constructor(private readonly path: string, private readonly timers: Timers) {}

  /** @throws the operating system's error, or Error if the disk does not answer */
  async list(): Promise<string[]> {
    const names = this.#listing ??= readdir(this.path).finally(() => this.#listing = undefined);
    try {
      if (!await endsWithin(names, ANSWER_MS)) throw new Error(`${this.path} does not answer`);
    } catch (error) {
      this.#isAway = true;
      throw error;
    }
    this.#isAway = false;
    return await names;
  }

  /** Like `list`, but its error says what to do about a missing folder. */
  demand(): Promise<string[]> {
    return this.list().catch((cause) => {
      if (cause.code !== "ENOENT") throw cause;
      throw new Error(`${this.path} is not there; mount its disk, or make the folder`, { cause });
    });
  }

  /**
   * Returns the size of the largest database whose backups fit, or undefined if the disk does not tell.
   * The backup itself reports a folder that is missing or hangs.
   * @param sharers how many databases may want the same free space
   */
  async capacity(
    provider: SqliteProviderConfiguration,
    sharers: number,
  ): Promise<number | undefined> {
    const measuring = this.#measuring ??= this.#measure(provider, sharers)
      .finally(() => this.#measuring = undefined);
    const answer = measuring.catch(() => undefined);
    return await endsWithin(answer, MEASURE_MS) ? await answer : undefined;
  }

  async #measure(provider: SqliteProviderConfiguration, sharers: number): Promise<number> {
    const { name, filePath, backupKeep: keep, backupMayFail } = provider;
    const sizeOf = async (path: string) => roomOf(await stat(path).catch(unlessMissing));
    const { size, available } = await measureDisk(this.path);
    let backupBytes = 0;
    for (const backup of backupsAmong(await readdir(this.path), name).slice(-keep)) {
      backupBytes += await sizeOf(`${this.path}/${backup.name}`);
    }
    const file = await stat(filePath);
    const shared = file.dev === (await stat(this.path)).dev
      ? { fileBytes: file.size, logBytes: await sizeOf(`${behindLinks(filePath)}-wal`) }
      : undefined;
    const keepsFree = backupMayFail === true && shared !== undefined;
    const disk = { size, available: available / sharers, backupBytes, shared, keepsFree };
    return largestBackedUp(disk, keep);
  }

  /** Calls `returned` once, when the folder can be listed after it could not. */
  watch(returned: () => void): void {
    const timer = this.#timer = this.timers.after(LOOK_EVERY_MS, async () => {
      const wasAway = this.#isAway;
      const isThere = await this.list().then(() => true, () => false);
      if (timer !== this.#timer) return;
      if (wasAway && isThere) returned();
      else this.watch(returned);
    });
  }

  stopWatching(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
