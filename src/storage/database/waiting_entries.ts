/** Bounds on what waits: past either, publishers are not read; at half they are again. */
export const MOST_WAITING_ENTRIES = 16_384;
export const MOST_WAITING_BYTES = 32 * 1024 * 1024;

/** The publish entries that were submitted and not yet settled, against their bounds. */
export class WaitingEntries {
  entries = 0;
  bytes = 0;
  accepting = true;
  readonly #resumes: (() => void)[] = [];

  add(bytes: number): void {
    this.entries++;
    this.bytes += bytes;
    if (this.entries >= MOST_WAITING_ENTRIES || this.bytes >= MOST_WAITING_BYTES) {
      this.accepting = false;
    }
  }

  /** Called before the entry hears of its outcome, so that its publisher may submit again. */
  settled(bytes: number): void {
    this.entries--;
    this.bytes -= bytes;
    if (this.accepting) return;
    if (this.entries > MOST_WAITING_ENTRIES / 2 || this.bytes > MOST_WAITING_BYTES / 2) return;
    this.accepting = true;
    for (const resume of this.#resumes.splice(0)) queueMicrotask(resume);
  }

  onceAccepting(resume: () => void): void {
    if (this.accepting) queueMicrotask(resume);
    else this.#resumes.push(resume);
  }
}
