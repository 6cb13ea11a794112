import { Reason, type Refusal } from "../refusals/reason.ts";
import { JointWrite, SINGLY_AFTER_FAILURE } from "../publishing/joint_write.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { RecentNumbers } from "./recent_numbers.ts";

export interface SequenceNumbers {
  readonly own: number;
  /**
   * The sequence number of the previous message on the same topic, or 0 if all earlier messages of
   * the topic are acknowledged. All Sparkplug topics count as one here.
   */
  readonly after: number;
}

type RefusalCallback = (refusal: Refusal | undefined) => void;

export const OUT_OF_TURN: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "the record before it on its topic was not stored",
};

/** A message that is not yet stored or refused. */
interface OpenTurn extends SequenceNumbers {
  readonly topic: string | undefined;
  readonly way: string | undefined;
  readonly answer: RefusalCallback;
  readonly store: (answer: RefusalCallback, joint?: JointWrite) => void;
  readonly followers: OpenTurn[];
  /** The message before it in the same joint write, until that one is decided. */
  joinedTo?: OpenTurn | undefined;
  /** Its own result, if that came before the result of `joinedTo`. */
  early?: { readonly refusal: Refusal | undefined };
}

/**
 * Keeps the messages that arrive over one bridge connection in order for each topic. The bridge
 * sends them without waiting for acknowledgements, and each one names its predecessor. A message is
 * never stored without its predecessor. If the predecessor is refused, the message is refused too.
 *
 * The messages that have waited for one commit are stored in the next, as one joint write.
 */
export class TopicOrder {
  /** A message whose predecessor has been forgotten is refused, and the bridge resends it. */
  readonly #stored = new RecentNumbers();
  /** By sequence number. The connection's in-flight limit bounds the size of the map. */
  readonly #open = new TurnoverMap<number, OpenTurn>();
  /** How many more messages are stored singly. */
  #singly = 0;

  /** @param way see `PeerPublisher.wayOf` */
  take(
    { own, after }: SequenceNumbers,
    way: string | undefined,
    answer: RefusalCallback,
    store: OpenTurn["store"],
    topic?: string,
  ): void {
    const turn = { own, after, topic, way, answer, store, followers: [] };
    const before = this.#open.get(after);
    this.#open.set(own, turn);
    if (before === undefined) this.#proceed(turn, after === 0 || this.#stored.has(after));
    else before.followers.push(turn);
  }

  #proceed(first: OpenTurn, isInTurn: boolean): void {
    if (!isInTurn) return this.#decided(first, OUT_OF_TURN);
    if (this.#singly > 0) this.#singly--;
    if (this.#singly > 0 || joinable(first) === undefined) return this.#store(first);
    const joint = new JointWrite(() => this.#singly = SINGLY_AFTER_FAILURE);
    let turn = first;
    // Among Sparkplug messages, those of some topics may need no write. They must not end this one.
    const needsNone = ({ topic, early }: OpenTurn) =>
      topic !== first.topic && early !== undefined && early.refusal === undefined && joint.hasRoom;
    while (joint.add(() => this.#store(turn, joint)) || needsNone(turn)) {
      const next = joinable(turn);
      if (next === undefined) break;
      next.joinedTo = turn;
      turn = next;
    }
    joint.submit();
  }

  #store(turn: OpenTurn, joint?: JointWrite): void {
    turn.store((refusal) => {
      if (turn.joinedTo === undefined) this.#decided(turn, refusal);
      else turn.early = { refusal };
    }, joint);
  }

  #decided(turn: OpenTurn, refusal: Refusal | undefined): void {
    this.#open.delete(turn.own);
    if (refusal === undefined) this.#stored.add(turn.own);
    turn.answer(refusal);
    for (const follower of turn.followers) {
      const { joinedTo, early } = follower;
      follower.joinedTo = undefined;
      // The record is delivered right after its answer, so the next record waits for a microtask.
      if (joinedTo === undefined) queueMicrotask(() => this.#proceed(follower, !refusal));
      else if (early !== undefined) {
        queueMicrotask(() => this.#decided(follower, refusal ? OUT_OF_TURN : early.refusal));
      }
    }
  }
}

/** Returns the message that waits behind `turn`, if the two can share a write. */
function joinable({ way, followers: [next] }: OpenTurn): OpenTurn | undefined {
  return way !== undefined && next?.way === way ? next : undefined;
}
