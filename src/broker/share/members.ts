import { slice } from "../../topics/partition.ts";
import type { Session } from "../session/session.ts";
import type { Member } from "./member.ts";

/**
 * The number of slices into which an ordered group hashes its topics. Each slice is served by one
 * member at a time.
 */
const SLICES = 256;

const HIGHEST_RANK = 2 ** 31 - 1;

/**
 * Holds the members of a shared group, and chooses which one gets a message. Normally they are
 * served round-robin in the order of their client ids. In an ordered group, each slice of topics
 * goes to the connected member that ranks highest for it (rendezvous hashing), so a member that
 * joins or leaves moves only its own slices.
 */
export class Members {
  readonly #bySession = new Map<Session, Member>();
  #all: readonly Member[] = [];
  /** The client id of the member that got the last message. */
  #last = "";
  /** The index in `#all` of the member to try next. */
  #next = 0;
  /** Caches the member that serves each slice. `changed` clears the cache. */
  #owners: (Member | undefined)[] = [];

  constructor(readonly ordered: boolean) {}

  /** All members, sorted by client id. */
  get all(): readonly Member[] {
    return this.#all;
  }

  of(session: Session): Member | undefined {
    return this.#bySession.get(session);
  }

  add(member: Member): void {
    this.#bySession.set(member.session, member);
    this.#all = this.#all.toSpliced(this.#after(member.session.clientId), 0, member);
    this.changed();
  }

  remove(member: Member): void {
    this.#bySession.delete(member.session);
    this.#all = this.#all.filter((each) => each !== member);
    this.changed();
  }

  /** Resets the cached choices after a member has joined, left, connected or disconnected. */
  changed(): void {
    this.#owners = [];
    this.#next = this.#after(this.#last);
  }

  sliceOf(topic: string): number {
    return this.ordered ? slice(topic, SLICES) : 0;
  }

  /**
   * Returns the member that gets a message of the slice `index`, or undefined if the message must
   * wait.
   * @param suits returns true if the member can accept this message at all
   * @param hasRoom returns true if the member has capacity for it now
   */
  choose(
    index: number,
    suits: (member: Member) => boolean,
    hasRoom: (member: Member) => boolean,
  ): Member | undefined {
    if (this.ordered) {
      let owner = this.#owners[index] ??= this.#highest(index, () => true);
      if (owner !== undefined && !suits(owner)) owner = this.#highest(index, suits);
      return owner?.ready && hasRoom(owner) ? owner : undefined;
    }
    const all = this.#all;
    for (let i = 0; i < all.length; i++) {
      const place = (this.#next + i) % all.length;
      const member = all[place];
      if (!member.ready || !hasRoom(member) || !suits(member)) continue;
      this.#last = member.session.clientId;
      this.#next = place + 1;
      return member;
    }
    return undefined;
  }

  /** Returns the index of the first member whose client id sorts after `clientId`. */
  #after(clientId: string): number {
    let [low, high] = [0, this.#all.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#all[middle].session.clientId <= clientId) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #highest(index: number, suits: (member: Member) => boolean): Member | undefined {
    let best: Member | undefined;
    let bestRank = -1;
    for (const member of this.#all) {
      if (!member.session.outbox.connected) continue;
      const rank = slice(`${index} ${member.session.clientId}`, HIGHEST_RANK);
      if (rank <= bestRank || !suits(member)) continue;
      best = member;
      bestRank = rank;
    }
    return best;
  }
}
