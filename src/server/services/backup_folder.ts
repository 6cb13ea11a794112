/** Lists a `backup_dir` whose disk may be missing or hang, and notices when it returns. */
import { readdir } from "node:fs/promises";
import { endsWithin } from "../../platform/async/waiting.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";

const ANSWER_MS = 60_000;
const LOOK_EVERY_MS = 15_000;

export class BackupFolder {
  /** Each further listing would leave one more thread waiting for a hung disk. */
  #listing: Promise<string[]> | undefined;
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
