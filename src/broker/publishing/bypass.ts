/** The way past storage that a bridge offers for a message which its default buffer cannot store. */
import type { Provider } from "../../storage/contract.ts";
import type { Copies } from "./copies.ts";
import type { PublishCallback } from "./pipeline.ts";

/** Takes one message from memory to one receiver. The `refused` of its copies withdraws it. */
export interface Bypass {
  /** The same object for all attempts of a publish. */
  readonly receiver: object;
  /** True if the receiver can be reached, and no backlog waits for it. */
  readonly isOpen: boolean;
  /**
   * Keeps the message's place before later ones, or returns false if it cannot go.
   * @param isAwaited false if the publisher learns nothing of the outcome
   */
  enter(isAwaited: boolean): boolean;
  /** Follows `enter`. Resolves to true once the receiver has the message, and never rejects. */
  send(): Promise<boolean>;
  /** Returns a function, which keeps no payload in memory, that says when a new attempt may succeed. */
  watch(): () => boolean;
}

/** Returns the bypasses of the copies in `home`, or undefined if a copy there has to be stored. */
export function bypassesIn(copies: readonly Copies[], home: Provider): Bypass[] | undefined {
  const needed = copies.filter(({ provider, rows, unstored, incidental }) =>
    provider === home && rows.length > 0 && !unstored && !incidental
  );
  const bypasses = needed.flatMap(({ bypass }) => bypass ?? []);
  return needed.length > 0 && bypasses.length === needed.length ? bypasses : undefined;
}

/** Resolves to true if all receivers have the message. A later attempt leaves out those that do. */
export async function sendAll(
  bypasses: readonly Bypass[],
  { reached }: PublishCallback,
): Promise<boolean> {
  const results = await Promise.all(bypasses.map(async (bypass) => {
    const isTaken = await bypass.send();
    if (isTaken) reached?.add(bypass.receiver);
    return isTaken;
  }));
  return results.every(Boolean);
}

/**
 * Call it after a refusal. A client that got no answer would otherwise wait for the repair of storage,
 * although the bridge can take its message as soon as the link is back.
 */
export function resendOnceOpen(
  bypasses: readonly Bypass[],
  home: Provider,
  { withheld }: PublishCallback,
): void {
  withheld?.resendWhen(home, allTrue(bypasses.map((bypass) => bypass.watch())));
}

function allTrue(conditions: readonly (() => boolean)[]): () => boolean {
  return () => conditions.every((holds) => holds());
}
