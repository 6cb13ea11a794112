import { Fifo } from "../../platform/fifo.ts";

/**
 * A publish in a channel's work queue. It starts as soon as only publishes are ahead of it, and it
 * finishes in order.
 */
export interface PublishStep {
  readonly kind: "publish";
  /**
   * True once the outcome of the publish is known. `ChannelSteps.proceed` is called when this
   * changes.
   */
  readonly ready: boolean;
  start(): void;
  finish(): void;
}

/**
 * A method other than a publish. It runs when all earlier steps have finished. If it returns a
 * promise, later steps wait for that promise.
 */
export interface MethodStep {
  readonly kind: "method";
  run(): void | Promise<void>;
}

/**
 * Runs the work of one channel in order. While a publish waits for storage, the next publish is
 * read and started. Any other method waits for the publishes ahead of it.
 *
 * ```
 * publish publish publish  method  publish ...
 * '- started: #started -'  '- waits for them; later steps do not start
 * ```
 */
export class ChannelSteps {
  readonly #waiting = new Fifo<PublishStep | MethodStep>();
  #started = 0;
  #running = false;
  #proceeding = false;
  #failed = false;

  /** @param failed is called if a step throws. Later steps do not run. */
  constructor(private readonly failed: (error: unknown) => void) {}

  get length(): number {
    return this.#waiting.length + (this.#running ? 1 : 0);
  }

  /** True if no step is waiting, so that new work can run directly without being queued. */
  get idle(): boolean {
    return this.#waiting.length === 0 && !this.#running;
  }

  /** Adds a publish that the caller has already started while the queue was `idle`. */
  addStarted(step: PublishStep): void {
    this.#waiting.push(step);
    this.#started++;
  }

  add(step: PublishStep | MethodStep): void {
    this.#waiting.push(step);
    this.proceed();
  }

  /** Starts and finishes as many steps as possible. */
  proceed(): void {
    if (this.#proceeding || this.#running || this.#failed) return;
    this.#proceeding = true;
    try {
      while (!this.#running && this.#proceedOnce());
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#proceeding = false;
    }
  }

  #proceedOnce(): boolean {
    const waiting = this.#waiting;
    for (let next = waiting.at(this.#started); next?.kind === "publish";) {
      this.#started++;
      next.start();
      next = waiting.at(this.#started);
    }
    const first = waiting.peek();
    if (first === undefined) return false;
    if (first.kind === "publish") {
      if (!first.ready) return false;
      waiting.shift();
      this.#started--;
      first.finish();
      return true;
    }
    waiting.shift();
    const work = first.run();
    if (work !== undefined) this.#wait(work);
    return true;
  }

  #wait(work: Promise<void>): void {
    this.#running = true;
    work.then(() => {
      this.#running = false;
      this.proceed();
    }, (error) => this.#fail(error));
  }

  #fail(error: unknown): void {
    this.#failed = true;
    this.failed(error);
  }
}
