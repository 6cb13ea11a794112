import { Fifo } from "../collections/fifo.ts";

/** Runs at most a given number of tasks at a time, in the order of the calls. */
export class Slots {
  readonly #waiting = new Fifo<() => void>();

  constructor(private free: number) {}

  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.free > 0) this.free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      if (this.#waiting.length > 0) this.#waiting.shift()!();
      else this.free++;
    }
  }
}
