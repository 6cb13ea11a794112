import { Serial } from "../../platform/async/serial.ts";

/** A declaration or a binding. Objects are named by their kind and name, as in `queue orders`. */
export interface Addition {
  /** The object that it may create or change. */
  readonly object: string;
  /** The source of a binding. */
  readonly needs?: string;
  mayWrite(): boolean;
}

/** Stands for the changes that can reach any object, such as deletions. */
const ANY = "";

/**
 * Runs the changes of a virtual host one at a time, because some wait for storage. An addition that needs
 * no write overtakes the additions of other objects, so that a stalled write keeps no consumer from starting.
 */
export class Turns {
  readonly #inOrder = new Serial();
  readonly #overtaking = new Serial();
  #overtakers = 0;
  /** The number of unfinished changes of each object. */
  readonly #open = new Map<string, number>();

  /** @param freePlaces how many more objects the limits allow. The stalled change may need one. */
  constructor(private readonly freePlaces: () => number) {}

  /** If no change is in progress, `change` starts at once. */
  run<T>(change: () => T | Promise<T>, addition?: Addition): Promise<T> {
    if (addition !== undefined && this.#mayOvertake(addition)) {
      this.#overtakers++;
      return this.#overtaking.run(change).finally(() => this.#overtakers--);
    }
    const object = addition?.object ?? ANY;
    this.#count(object, 1);
    const outcome = this.#inOrder.run(() =>
      this.#overtaking.idle ? change() : this.#overtaking.ended().then(change)
    );
    const done = () => this.#count(object, -1);
    outcome.then(done, done);
    return outcome;
  }

  ended(): Promise<unknown> {
    return Promise.all([this.#inOrder.ended(), this.#overtaking.ended()]);
  }

  #mayOvertake({ object, needs = object, mayWrite }: Addition): boolean {
    if (this.#inOrder.idle || this.freePlaces() < this.#overtakers + 2) return false;
    return ![ANY, object, needs].some((each) => this.#open.has(each)) && !mayWrite();
  }

  #count(object: string, more: number): void {
    const count = (this.#open.get(object) ?? 0) + more;
    if (count === 0) this.#open.delete(object);
    else this.#open.set(object, count);
  }
}
