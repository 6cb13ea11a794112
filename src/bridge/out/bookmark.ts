import type { AckDrain, Flushable } from "../../broker/drain.ts";
import type { Offset } from "../../storage/record.ts";

/** Stores where a source stands: with the acknowledgements of sessions, or at once. */
export class Bookmark implements Flushable {
  #writing: Promise<void> | undefined;

  constructor(
    readonly label: string,
    public stored: Offset,
    private readonly position: () => Offset,
    private readonly write: (offset: Offset) => Promise<void>,
    private readonly drain: AckDrain,
  ) {}

  get dirty(): boolean {
    return this.position() !== this.stored;
  }

  /** The position may have moved. */
  touch(): void {
    this.drain.add(this);
  }

  /** The source waits for the write. The drain repeats one that fails, and reports it. */
  hurry(): void {
    if (this.#writing === undefined) this.flush().catch(() => this.touch());
  }

  async flush(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
    const offset = this.position();
    if (offset === this.stored) return;
    try {
      await (this.#writing = this.write(offset));
      this.stored = offset;
    } finally {
      this.#writing = undefined;
      this.tried(offset);
    }
  }

  /** Hears of the end of every write, good or bad. */
  tried: (offset: Offset) => void = () => {};
}
