import { Fifo } from "../../platform/collections/fifo.ts";

/** Several publishes in a row may run at the same time, but they finish in the order of arrival. */
export interface PublishStep {
  readonly kind: "publish";
  /** True once it is known whether the publish succeeded or failed. */
  readonly ready: boolean;
  start(): void;
  finish(): void;
}

/** Any other method. If it returns a promise, later work waits for that promise. */
interface MethodStep {
  readonly kind: "method";
  run(): void | Promise<void>;
}

/**
 * The work queue of one AMQP channel, which processes requests in order. Several publishes in a row
 * can wait for storage at the same time. Every other method runs alone, after all earlier requests
 * have finished.
 */
export class ChannelSteps {
  readonly #waiting = new Fifo<PublishStep | MethodStep>();
  #started = 0;
  #running = false;
  #proceeding = false;
  #failed = false;
  #onFailure: (() => void)[] | undefined;
  /** Called when a method has to wait for the publishes before it. */
  methodWaits: (() => void) | undefined;

  /** `failed` is called if a request throws. Later requests are then not processed. */
  constructor(private readonly failed: (error: unknown) => void) {}

  get idle(): boolean {
    return this.#waiting.length === 0 && !this.#running;
  }

  /**
   * Adds a publish that the caller started directly and that could not finish at once, so that
   * later requests finish after it. The work queue must still be empty.
   */
  addStarted(step: PublishStep): void {
    this.#waiting.push(step);
    this.#started++;
  }

  add(step: PublishStep | MethodStep): void {
    this.#waiting.push(step);
    this.proceed();
  }

  /** Resolves when the requests so far have finished, or when a failure has ended all processing. */
  ended(): Promise<void> | undefined {
    if (this.idle || this.#failed) return undefined;
    return new Promise((run) => {
      (this.#onFailure ??= []).push(run);
      this.add({ kind: "method", run });
    });
  }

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
      if (!first.ready) {
        if (waiting.length > this.#started) this.methodWaits?.();
        return false;
      }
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
    for (const end of this.#onFailure ?? []) end();
  }
}
