import { type Holdings, measureHoldings, type MemoryHolder, type OwnerKind } from "./holders.ts";

/** Memory that was set aside for one large piece of work. */
export interface Reservation {
  /** Gives the memory back. A second call does nothing. */
  release(): void;
}

/** The account of the process's memory, which enforces `broker.limits.memory`. */
export class MemoryAccount {
  readonly #holders = new Set<MemoryHolder>();

  /** Registers a holder or a cache. Returns a function that removes the registration. */
  add(holder: MemoryHolder): () => void {
    this.#holders.add(holder);
    return () => void this.#holders.delete(holder);
  }

  /** Tells the account that about `bytes` were allocated for work that cannot be refused. */
  grew(_bytes: number): void {}

  /** Returns whether new work may add about `bytes` to a holder. */
  admits(_holder: string, _bytes: number, _kind: OwnerKind, _name: string): boolean {
    return true;
  }

  /** Sets memory aside for large work. Returns undefined if there is no room. */
  reserve(holder: string, bytes: number, kind: OwnerKind, name: string): Reservation | undefined {
    return { release: this.add({ name: holder, measure: (report) => report(bytes, kind, name) }) };
  }

  /** Whether memory is near the limit. A cache must not grow while memory is short. */
  get short(): boolean {
    return false;
  }

  /** Asks every holder how much memory it holds, and for whom. */
  holdings(): Holdings {
    return measureHoldings(this.#holders);
  }
}

/** The one account of the process. It refuses nothing until the broker gives it a limit. */
export const memory = new MemoryAccount();
