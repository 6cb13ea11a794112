import { Serial } from "../../platform/async/serial.ts";

/** The part of a declaration or a binding that begins with a write to storage. */
export class DeferredWrite<T> {
  constructor(readonly run: () => Promise<T>) {}
}

/** A declaration or a binding. Objects are named by their kind and name, as in `queue orders`. */
export interface Addition<T> {
  /** The object that it may create or change. */
  readonly object: string;
  /** The source of a binding. */
  readonly needs?: string;
  /** Does all of it, or returns the write that it needs. That may be discarded, and this called again. */
  attempt(): T | DeferredWrite<T>;
}

/** Stands for the changes that can reach any object, such as deletions. */
const ANY = "";

/**
 * Runs the changes of a virtual host one at a time, because some wait for storage. An addition that needs
 * no write overtakes the additions of other objects, so that a stalled write keeps no consumer from starting.
 */
export class Turns {
  readonly #inOrder = new Serial();
  /** The number of unfinished changes of each object. */
  readonly #open = new Map<string, number>();
  #unfinished = 0;

  /** @param freePlaces how many more objects the limits allow. Each unfinished change may need one. */
  constructor(private readonly freePlaces: () => number) {}

  /** If no change is in progress, `change` starts at once. */
  run<T>(change: () => T | Promise<T>, object = ANY): Promise<T> {
    this.#count(object, 1);
    const outcome = this.#inOrder.run(change);
    const done = () => this.#count(object, -1);
    outcome.then(done, done);
    return outcome;
  }

  async add<T>(addition: Addition<T>): Promise<T> {
    if (this.#mayOvertake(addition)) {
      const outcome = addition.attempt();
      if (!(outcome instanceof DeferredWrite)) return outcome;
    }
    return await this.run(() => {
      const outcome = addition.attempt();
      return outcome instanceof DeferredWrite ? outcome.run() : outcome;
    }, addition.object);
  }

  ended(): Promise<unknown> {
    return this.#inOrder.ended();
  }

  #mayOvertake({ object, needs = object }: Addition<unknown>): boolean {
    if (this.#inOrder.idle || this.freePlaces() <= this.#unfinished) return false;
    return ![ANY, object, needs].some((each) => this.#open.has(each));
  }

  #count(object: string, more: number): void {
    this.#unfinished += more;
    const count = (this.#open.get(object) ?? 0) + more;
    if (count === 0) this.#open.delete(object);
    else this.#open.set(object, count);
  }
}
