import { slice } from "../../topics/partition.ts";
import type { Session } from "../session/session.ts";
import type { Member } from "./member.ts";

/** The topics of an ordered group fall into so many slices, and a slice has one member at a time. */
const SLICES = 256;

const HIGHEST_RANK = 2 ** 31 - 1;

/**
 * The members of one group, and which of them gets a message. They take turns in the order of their
 * client ids. In an ordered group a slice belongs to the connected member that ranks highest for it
 * (rendezvous hashing), so one that comes or goes moves no slices but its own.
 */
export class Members {
  readonly #bySession = new Map<Session, Member>();
  #all: readonly Member[] = [];
  /** Whose turn was last. */
  #last = "";
  /** The place in `#all` after it. */
  #next = 0;
  /** By slice, as far as it was asked since `changed`. */
  #owners: (Member | undefined)[] = [];

  constructor(readonly ordered: boolean) {}

  /** By client id. */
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

  /** A member has connected, or lost its connection. */
  changed(): void {
    this.#owners = [];
    this.#next = this.#after(this.#last);
  }

  sliceOf(topic: string): number {
    return this.ordered ? slice(topic, SLICES) : 0;
  }

  /**
   * Who gets a message of the slice now; undefined when it has to wait. `suits`: the member could ever
   * take it. `hasRoom`: it can take it now.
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

  /** The place of the first member whose client id sorts after `clientId`. */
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
