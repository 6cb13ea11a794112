import { bisect } from "../../platform/collections/bisect.ts";
import type { Message, QoS } from "../../storage/record.ts";
import { slice } from "../../topics/partition.ts";
import { orderKeyOf } from "../../topics/presence_order.ts";
import { isOnlyForNow } from "../session/delivery.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import type { Member } from "./member.ts";
import { arrivesAtOnce } from "../session/sending.ts";

/** The number of topic partitions in an ordered group. */
const SLICES = 256;

const HIGHEST_RANK = 2 ** 31 - 1;

/**
 * Holds the members of a shared subscription group, and chooses which member gets a message.
 * Normally the members are served round-robin.
 *
 * An ordered group must send all messages of a topic to the same member. It hashes the topics into
 * partitions, and assigns these to connected members by rendezvous hashing. When a member joins or
 * leaves, only that member's partitions move.
 */
export class Members {
  readonly #bySession = new Map<Session, Member>();
  #all: readonly Member[] = [];
  #last = "";
  #next = 0;
  /** A cache of the member that serves each partition, in an ordered group. */
  #owners: (Member | undefined)[] = [];

  /**
   * The last QoS 2 delivery to each session that ends with its connection. It is kept by session,
   * because a delivery outlasts an UNSUBSCRIBE.
   */
  readonly #lastAtQos2 = new WeakMap<Session, Pick<WindowEntry, "packetId" | "order">>();

  constructor(readonly ordered: boolean) {}

  /**
   * Returns true while a member must complete a QoS 2 delivery before it gets the next. Such a
   * message may not go to another member (MQTT-4.8.2-5), so a session that ends with its connection
   * gets one at a time. The wait lasts until PUBCOMP, because many clients handle a message at PUBREL.
   */
  awaitsPubcomp({ session }: Member): boolean {
    const last = this.#lastAtQos2.get(session);
    return last !== undefined && session.outbox.window.get(last.packetId)?.order === last.order;
  }

  /** Must be called for each QoS 2 delivery to a member. */
  sentAtQos2({ session, kept }: Member, { packetId, order }: WindowEntry): void {
    if (!kept) this.#lastAtQos2.set(session, { packetId, order });
  }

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

  /** Call it after a member has joined, left, connected or disconnected. */
  changed(): void {
    this.#owners = [];
    this.#next = this.#after(this.#last);
  }

  sliceOf(topic: string): number {
    return this.ordered ? slice(orderKeyOf(topic), SLICES) : 0;
  }

  /**
   * Returns undefined if no member can take the message now. `index` is the topic's partition,
   * which only an ordered group uses.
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

  /** Returns true if `message` is only for now, and a member could take it without a wait. */
  takeAtOnce(message: Message): boolean {
    if (!isOnlyForNow(message)) return false;
    const suits = (member: Member) => member.mayReceive(message);
    const owner = this.ordered ? this.#highest(this.sliceOf(message.topic), suits) : undefined;
    return (owner === undefined ? this.#all : [owner]).some((member) => {
      const qos = Math.min(member.qos, message.qos) as QoS;
      return member.ready && suits(member) && arrivesAtOnce(member.session, message, qos) &&
        !(qos === 2 && this.awaitsPubcomp(member));
    });
  }

  /**
   * Asks a login back end about every member that it has not decided, and returns true if there is
   * one. A message that all of them are denied can then be left out, without waiting for members
   * that are away.
   */
  askRights(message: Message): boolean {
    let awaits = false;
    for (const member of this.#all) awaits = member.askRight(message) === "undecided" || awaits;
    return awaits;
  }

  #after(clientId: string): number {
    return bisect(0, this.#all.length, (i) => this.#all[i].session.clientId <= clientId);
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
