/** The work that began between two calls of `PendingWork.finished`. */
class Batch {
  #unfinished = 0;
  /** Called when all work of this batch has finished. */
  onFinished: (() => void) | undefined;

  get empty(): boolean {
    return this.#unfinished === 0;
  }

  add(): void {
    this.#unfinished++;
  }

  readonly finishOne = () => {
    if (--this.#unfinished === 0) this.onFinished?.();
  };
}

/**
 * Tracks asynchronous work that runs side by side, so that a caller can wait for what has begun so far.
 * Later work does not prolong that wait: under steady load there may never be a moment without any.
 */
export class PendingWork {
  #current = new Batch();
  /** Resolves when all earlier batches have finished; undefined once they have. */
  #earlier: Promise<void> | undefined;

  /**
   * Tracks `work` until it resolves or rejects. If it rejects, `failed` is called with the error.
   */
  add(work: Promise<unknown>, failed: (error: unknown) => void): void {
    const batch = this.#current;
    batch.add();
    work.then(batch.finishOne, (error) => {
      batch.finishOne();
      failed(error);
    });
  }

  /** Resolves when all work that was added before this call has finished; undefined if it has. */
  finished(): Promise<void> | undefined {
    const batch = this.#current;
    if (batch.empty) return this.#earlier;
    this.#current = new Batch();
    const own = new Promise<void>((resolve) => batch.onFinished = resolve);
    const all: Promise<void> = Promise.all([this.#earlier, own]).then(() => {
      if (this.#earlier === all) this.#earlier = undefined;
    });
    return this.#earlier = all;
  }
}
