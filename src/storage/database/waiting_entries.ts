/**
 * The backpressure limits for publishes that wait to be written. The broker stops reading from
 * publishers at either limit, and resumes when both values have fallen to half.
 */
export const MOST_WAITING_ENTRIES = 16_384;
export const MOST_WAITING_BYTES = 32 * 1024 * 1024;

/**
 * Counts the publish entries that are submitted but not yet settled, and applies backpressure at
 * the limits.
 */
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

  /**
   * Removes an entry from the count. Call it before the entry's `settled` callback, so that the
   * publisher can submit again from there.
   */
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
