import { endsWithin } from "./async/waiting.ts";

/** Counted from the signal, so that a reload that hangs delays only the first logins. */
const LONGEST_WAIT_MS = 2_000;

/** Lets a login that follows SIGHUP wait for the files that the signal reloads. */
class PendingReload {
  /** The reload that has been asked for and has not begun. Several signals can share it. */
  #next: PromiseWithResolvers<void> | undefined;
  #over: Promise<void> | undefined;

  /** Undefined if there is nothing to wait for. */
  get over(): Promise<void> | undefined {
    return this.#over;
  }

  asked(): void {
    this.#next ??= Promise.withResolvers();
    const over = endsWithin(this.#next.promise, LONGEST_WAIT_MS).then(() => {
      if (this.#over === over) this.#over = undefined;
    });
    this.#over = over;
  }

  /** Returns the function to call once this reload is in force or has failed. */
  begin(): () => void {
    const begun = this.#next;
    this.#next = undefined;
    return () => begun?.resolve();
  }
}

export const pendingReload = new PendingReload();
