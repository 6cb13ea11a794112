/**
 * Tells whether the brokers in this process still work on something that could become a delivery. A
 * PINGRESP does not tell: it overtakes every delivery that waits for a store.
 */
import { pumpQueue } from "../../src/broker/session/pump_queue.ts";

const open = new Set<StoreActivity>();

/** Counts the calls to the stores of one broker that have not been answered yet. */
export class StoreActivity {
  #pending = 0;
  #started = 0;

  constructor() {
    open.add(this);
  }

  /** Is false when no broker runs in this process. */
  static get watching(): boolean {
    return open.size > 0;
  }

  /** Is true while a store call is unanswered or a session waits for its turn to send. */
  static get busy(): boolean {
    return pumpQueue.due || [...open].some((activity) => activity.#pending > 0);
  }

  get idle(): boolean {
    return this.#pending === 0;
  }

  /** Grows with every store call. */
  static get calls(): number {
    return [...open].reduce((sum, activity) => sum + activity.#started, 0);
  }

  /** Counts every asynchronous method of a store, and the pages of the scans that it returns. */
  watchStore(store: object): void {
    const methods = store as Record<string, (...args: unknown[]) => unknown>;
    for (const name of methodNames(store)) {
      const original = methods[name].bind(store);
      methods[name] = (...args) => {
        const result = original(...args);
        if (result instanceof Promise) {
          const answered = this.#begin();
          result.then(answered, answered);
        } else if (name === "scan" || name === "topics") this.watchStore(result as object);
        return result;
      };
    }
  }

  /** Counts every publish from its submission until its publisher has been told. */
  watchPublishes<Entry extends { settled(...args: never[]): void }>(
    provider: { submit(entry: Entry): void },
  ): void {
    const submit = provider.submit.bind(provider);
    provider.submit = (entry) => {
      const answered = this.#begin();
      const { settled } = entry;
      entry.settled = (...args) => {
        // An entry may be submitted again, to another provider.
        entry.settled = settled;
        answered();
        settled.apply(entry, args);
      };
      submit(entry);
    };
  }

  close(): void {
    open.delete(this);
  }

  #begin(): () => void {
    this.#started++;
    this.#pending++;
    return () => void this.#pending--;
  }
}

function methodNames(object: object): Set<string> {
  const names = new Set<string>();
  for (let level = object; level !== Object.prototype; level = Object.getPrototypeOf(level)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(level))) {
      if (typeof value === "function" && name !== "constructor") names.add(name);
    }
  }
  return names;
}
