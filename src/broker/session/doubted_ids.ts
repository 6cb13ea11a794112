import type { Timer } from "../../platform/time/timers.ts";
import type { Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { type ConnectionEnd, RestoredReleases } from "./restored_releases.ts";
import type { Session } from "./session.ts";
import { LAST_USUAL_ID, packetIdOf, SPARE_BLOCK_IDS } from "./window.ts";

/** After so many connections in a row that ended without an answer, a client gets no more of these PUBRELs. */
const MOST_REFUSALS = 2;
/** Messages wait so long for the answer to a PUBREL. */
const ANSWER_MS = 5_000;
/** At least so many identifiers are released ahead of their use, beyond those that fill the window. */
const IDS_AHEAD = 32;
/**
 * A client most likely holds the identifiers of the offsets from its first message on. Many deliver what
 * they hold at its PUBREL, however old it is by then. So the turn begins this far beyond, and they come last.
 */
const LIKELY_HELD_IDS = 8_192;
/**
 * libmosquitto announces this Receive Maximum unless it is told another. It counts the identifiers that
 * it holds against that, and gives up at the first message too many. So a client with this value gets
 * the PUBRELs before any message, and enough of them to pass all that a power cut can lose.
 */
const LIBMOSQUITTO = { receiveMaximum: 20, idsAhead: 512 };

/** The spare identifiers that this epoch uses. */
interface SpareBlock {
  readonly firstId: number;
  /** True if the session's client cannot hold one of them. */
  readonly isFresh: boolean;
}

/**
 * Gives out the QoS 2 packet identifiers of a session whose client may hold some that the broker has
 * forgotten. It begins with a fresh block. Then it takes the usual identifiers in turn, each only
 * after the client has answered a PUBREL for it. So that PUBCOMP never meets a delivery.
 *
 * ```
 * turn:  0            used        answered        asked           LAST_USUAL_ID
 *        | given out  | free      | PUBREL sent   | may be held   |
 * ```
 *
 * Some clients disconnect at a PUBREL that they do not know, and some ignore it. Both get the block
 * again and again instead.
 */
export class DoubtedIds {
  /** The identifier of turn 0. */
  #first: number | undefined;
  #used = 0;
  #answered = 0;
  #asked = 0;
  #usedOfBlock = 0;
  /** These were in flight when their turn came, so they got no PUBREL and stay unused. */
  readonly #passed = new Set<number>();
  readonly restored: RestoredReleases;

  // These belong to the current connection.
  readonly #unanswered = new Set<number>();
  #timer: Timer | undefined;
  #client: "untried" | "answers" | "silent" = "untried";

  constructor(
    private readonly session: Session,
    private readonly block: SpareBlock,
    private readonly context: Context,
  ) {
    // An identifier of the block comes again, so its PUBREL is never given up.
    const released = session.outbox.window.entries().filter(({ state, packetId }) =>
      state === "released" &&
      (packetId < block.firstId || packetId >= block.firstId + SPARE_BLOCK_IDS)
    );
    this.restored = new RestoredReleases(released, session, context);
  }

  get #isRefused(): boolean {
    return this.session.lifetime.refusedReleases >= MOST_REFUSALS;
  }

  get #countsHeldIds(): boolean {
    return this.session.outbox.window.receiveMaximum === LIBMOSQUITTO.receiveMaximum;
  }

  /**
   * Returns true if `take` has an identifier. Otherwise it sees to one, and wakes the outbox then.
   * @param offset that of the message which needs it
   */
  prepare(offset: Offset): boolean {
    this.#first ??= packetIdOf(Math.floor(offset) + (this.#countsHeldIds ? 0 : LIKELY_HELD_IDS));
    if (this.#isRefused || this.#freeId() !== undefined) return true;
    if (this.#client === "answers" || this.#isQuiet) this.#askAhead();
    if (this.#client !== "silent") this.#awaitAnswer();
    return false;
  }

  /**
   * A client that disconnects may forget its open exchanges, and then refuse their PUBRELs too. Restored
   * ones do not count, because they can be given up, and a client may ignore them for good.
   */
  get #isQuiet(): boolean {
    return !this.session.outbox.window.some((entry) =>
      entry.qos === 2 && entry.state !== "withheld" && !this.restored.has(entry)
    );
  }

  /** Returns undefined if the block is in flight to a client that takes no PUBREL for others. */
  take(): number | undefined {
    const id = this.#freeId();
    if (id === undefined) return undefined;
    if (id > LAST_USUAL_ID) this.#usedOfBlock++;
    else this.#used++;
    if (this.#client === "answers") this.#askAhead();
    return id;
  }

  #freeId(): number | undefined {
    const { block: { firstId, isFresh }, session: { outbox: { window } } } = this;
    if (!isFresh || this.#countsHeldIds || this.#usedOfBlock >= SPARE_BLOCK_IDS) {
      // After one whole turn, all are released.
      const end = this.#answered < LAST_USUAL_ID ? this.#answered : this.#used + LAST_USUAL_ID;
      for (; this.#used < end; this.#used++) {
        const id = this.#idOf(this.#used);
        if (!this.#passed.has(id) && window.get(id) === undefined) return id;
      }
      if (!this.#isRefused && this.#client !== "silent") return undefined;
    }
    for (let tries = 0; tries < SPARE_BLOCK_IDS; tries++, this.#usedOfBlock++) {
      const id = firstId + this.#usedOfBlock % SPARE_BLOCK_IDS;
      if (window.get(id) === undefined) return id;
    }
  }

  #idOf(turn: number): number {
    return 1 + ((this.#first ?? 1) - 1 + turn) % LAST_USUAL_ID;
  }

  #askAhead(): void {
    const { window } = this.session.outbox;
    const ahead = window.size + (this.#countsHeldIds ? LIBMOSQUITTO.idsAhead : IDS_AHEAD);
    if (this.#asked - this.#used >= ahead) return;
    // The wait for open exchanges is over, and the client gets its whole time to answer.
    if (this.#unanswered.size === 0) this.#stopWaiting();
    for (const end = Math.min(this.#used + 2 * ahead, LAST_USUAL_ID); this.#asked < end;) {
      const id = this.#idOf(this.#asked++);
      if (window.get(id) !== undefined) this.#passed.add(id);
      else {
        this.#unanswered.add(id);
        this.session.link!.release(id);
      }
    }
    this.#advance();
  }

  #advance(): void {
    while (this.#answered < this.#asked && !this.#unanswered.has(this.#idOf(this.#answered))) {
      this.#answered++;
    }
  }

  #awaitAnswer(): void {
    this.#timer ??= this.context.timers.after(ANSWER_MS, () => {
      this.#timer = undefined;
      if (this.#unanswered.size > 0) this.#client = "silent";
      // The client keeps its exchanges open until it has more messages.
      else this.#askAhead();
      this.session.outbox.roomMade();
    });
  }

  #stopWaiting(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  onPubcomp(packetId: number): void {
    if (!this.#unanswered.delete(packetId)) return;
    this.#client = "answers";
    this.session.lifetime.refusedReleases = 0;
    this.#advance();
    this.#stopWaiting();
    this.session.outbox.roomMade();
  }

  detach(end: ConnectionEnd): void {
    const { lifetime, clientId } = this.session;
    this.restored.detach(end);
    if (this.restored.isGivenUp) lifetime.refusedReleases = MOST_REFUSALS;
    else if (end !== "by the broker" && this.#client !== "answers" && this.#unanswered.size > 0) {
      if (++lifetime.refusedReleases === MOST_REFUSALS) {
        this.context.log.warn(
          "a client does not answer PUBRELs that it does not know, and gets no more",
          { client: clientId },
        );
      }
    }
    this.#stopWaiting();
    this.#unanswered.clear();
    this.#asked = this.#answered;
    this.#client = "untried";
  }
}
