/** Slots are declared as modules load, so all are known before the first session. */
let declared = 0;

interface HasSlots {
  readonly slots: unknown[];
}

export function emptySlots(): unknown[] {
  return new Array(declared).fill(undefined);
}

/**
 * A place in every session for something that a folder above this one keeps for it. It does what a
 * WeakMap by session would, without a hash lookup for every delivery of a fan-out.
 */
export class SessionSlot<T> {
  readonly #index = declared++;

  of(session: HasSlots): T | undefined {
    return session.slots[this.#index] as T | undefined;
  }

  set(session: HasSlots, value: T | undefined): void {
    session.slots[this.#index] = value;
  }
}
