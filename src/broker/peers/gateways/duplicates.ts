import type { StreamClaim } from "../progress_format.ts";

/** One sign can be an accident, such as a CONNECT that the network has delayed. */
const PROOF = { signs: 3, gapMs: 300_000 };

type ClaimedProgress = Pick<StreamClaim, "id" | "top">;

/**
 * Collects the signs that two machines use one client id. Takeovers, their pace and their addresses
 * are no such signs, because one gateway on a bad link also replaces its own connections. Times are
 * monotonic.
 */
export class DuplicateSigns {
  #count = 0;
  #lastAt = 0;
  #current: ClaimedProgress | undefined;
  /** The last claim of each of the last three connections, the newest first. */
  #earlier: readonly ClaimedProgress[] = [];

  areProof(now: number): boolean {
    return this.#count >= PROOF.signs && now - this.#lastAt < PROOF.gapMs;
  }

  add(signs: number, now: number): void {
    if (signs === 0) return;
    this.#count = signs + (now - this.#lastAt < PROOF.gapMs ? this.#count : 0);
    this.#lastAt = now;
  }

  /** One bridge may try several streams on a connection, so only its last claim counts. */
  claimed({ id, top, resumes }: StreamClaim): void {
    if (!resumes) this.#current = { id, top };
  }

  /** It is a sign if two streams take turns, or two copies of one of which the second stays behind. */
  disconnected(now: number): void {
    const claim = this.#current;
    if (claim === undefined) return;
    const earlier = this.#earlier;
    this.#current = undefined;
    this.#earlier = [claim, ...earlier.slice(0, 2)];
    if (earlier.length < 3) return;
    const [last, second, third] = earlier;
    const takesTurns = claim.id === last.id
      ? Math.max(claim.top, second.top) < Math.min(last.top, third.top)
      : claim.id === second.id || claim.id === third.id;
    if (takesTurns) this.add(1, now);
  }
}

/**
 * Tells a copy that runs beside its original from a real recovery. That is refused too, but only
 * until the dead connection has missed its Keep Alive. Times are monotonic.
 */
export class RefusedCopy {
  isProved = false;
  /** The connection that the copy was last refused for, and since when. */
  #living: { readonly link: WeakRef<object>; readonly since: number } | undefined;
  #lastAt = 0;

  refused(link: object, keepAliveMs: number, now: number): void {
    if (this.#living?.link.deref() !== link) this.#living = { link: new WeakRef(link), since: now };
    this.isProved ||= now - this.#living!.since > 2 * keepAliveMs;
    this.#lastAt = now;
  }

  hasGone(now: number): boolean {
    return now - this.#lastAt >= PROOF.gapMs;
  }
}
