/**
 * Keeps the newer value when both ends of a bridge with `direction: both` update one topic at the
 * same time.
 *
 * For example, this broker stores value A and sends it to the remote bridge. An older value B from
 * the bridge is already on its way here. B must not overwrite A, so this broker compares their
 * timestamps.
 *
 * Timestamps are compared only until the bridge acknowledges A. A value that arrives after that
 * always counts as newer than A. So a wrong clock cannot cause a reaction to A to be dropped.
 */
import type { Provider } from "../../storage/contract.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { Copies } from "../publishing/copies.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import { firstReceivedMs } from "../first_receipt.ts";

/** The most bytes that the unacknowledged changes of all bridge connections may use together. */
const MOST_BYTES = 4 * 1024 * 1024;
const CHANGE_BYTES = 200;

const NEWER_UNSTORED: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "a newer value of its topic was not stored",
};

type OlderAnswer = (refusal: Refusal | undefined) => void;

/** A new value or a deletion at this broker that a remote bridge has not acknowledged yet. */
export class UnseenChange {
  /** True if the bridge has sent a newer value of the same topic. */
  replaced = false;
  #result: { readonly refusal: Refusal | undefined } | undefined;
  readonly #waiting: OlderAnswer[] = [];

  /** @param ms the Unix time at which the first broker received the change */
  constructor(readonly topic: string, readonly messageId: string, readonly ms: number) {}

  /**
   * Calls `answer` once this change is stored or refused. If it was stored, the bridge's older
   * PUBLISH must not become the topic's value. If it was refused, `answer` gets a refusal, and the
   * bridge must send its PUBLISH again.
   */
  answerOlder(answer: OlderAnswer): void {
    if (this.#result === undefined) this.#waiting.push(answer);
    else answer(this.#result.refusal);
  }

  decide(stored: boolean): void {
    const { refusal } = this.#result = { refusal: stored ? undefined : NEWER_UNSTORED };
    for (const answer of this.#waiting.splice(0)) answer(refusal);
  }
}

/** Tracks the changes on two-way topics that one bridge connection has not acknowledged. */
export class TwoWayLink {
  /** How far this broker's clock is ahead of the bridge's clock, in ms. The bridge measures this. */
  aheadMs = 0;
  /** The newest unacknowledged change of each topic, oldest first. */
  readonly #unseen = new Map<string, UnseenChange>();
  /** The changes that are in flight to the bridge, by packet identifier. */
  readonly #sent = new Map<number, UnseenChange>();

  /** @param total the bytes that the changes of all bridge connections use */
  constructor(
    readonly session: Session,
    readonly link: ClientLink,
    readonly filters: readonly string[],
    private readonly total: { bytes: number },
  ) {}

  /** If space is short, old changes are forgotten. */
  add(change: UnseenChange): void {
    this.forget(this.#unseen.get(change.topic));
    this.#unseen.set(change.topic, change);
    this.total.bytes += CHANGE_BYTES + change.topic.length;
    if (this.total.bytes <= MOST_BYTES) return;
    // Forget many changes at once, because a Map is slow to find its first entry after removals.
    const older = this.#unseen.values().take(Math.ceil(this.#unseen.size / 2));
    for (const each of older) this.forget(each);
    if (this.total.bytes > MOST_BYTES) this.forget(change);
  }

  forget(change: UnseenChange | undefined): void {
    if (change === undefined || this.#unseen.get(change.topic) !== change) return;
    this.#unseen.delete(change.topic);
    this.total.bytes -= CHANGE_BYTES + change.topic.length;
  }

  forgetAll(): void {
    for (const change of this.#unseen.values()) this.forget(change);
  }

  /**
   * Returns this broker's unacknowledged update of `topic` if it is newer than the bridge's value.
   * Otherwise the update is marked as replaced. `receivedMs` is on the bridge's clock.
   */
  newerThan(topic: string, receivedMs: number): UnseenChange | undefined {
    const change = this.#unseen.get(topic);
    // A replaced change is no longer the topic's value, and the bridge may never acknowledge it.
    if (change === undefined || change.replaced) return undefined;
    if (change.ms > receivedMs + this.aheadMs) return change;
    change.replaced = true;
    return undefined;
  }

  /**
   * Returns true if a newer value of the topic has meanwhile come from the bridge, which must then
   * drop `message`. `packetId` is 0 if the bridge will not acknowledge it.
   */
  sending(message: BorrowedMessage, packetId: number): boolean {
    const change = this.#unseen.get(message.topic);
    if (change === undefined) return false;
    if (message.messageId === change.messageId) {
      if (packetId === 0) this.forget(change);
      else this.#sent.set(packetId, change);
    }
    return change.replaced && firstReceivedMs(message) <= change.ms;
  }

  acknowledged(packetId: number): void {
    this.forget(this.#sent.get(packetId));
    this.#sent.delete(packetId);
  }
}

/** The connections of remote saguin bridges that have rules with `direction: both`. */
export class TwoWayLinks {
  readonly #byClient = new Map<string, TwoWayLink>();
  readonly #byFilter = new SubscriptionTree<TwoWayLink, TwoWayLink>();
  readonly #total = { bytes: 0 };

  get isEmpty(): boolean {
    return this.#byClient.size === 0;
  }

  of(clientId: string): TwoWayLink | undefined {
    return this.#byClient.get(clientId);
  }

  /**
   * Starts to track which topic updates a remote bridge has not acknowledged yet.
   * @param asked the topic filters to track, from the bridge's rules with `direction: both`. A
   *   filter is ignored unless the bridge has subscribed to it. So a bridge cannot use `asked` to
   *   get around the limits on subscriptions.
   */
  open(session: Session, link: ClientLink, asked: readonly string[]): void {
    if (session.link !== link) return;
    this.close(session, this.of(session.clientId)?.link);
    const filters = [...new Set(asked)].filter((filter) => session.subscriptions.has(filter));
    const opened = new TwoWayLink(session, link, filters, this.#total);
    this.#byClient.set(session.clientId, opened);
    for (const filter of filters) this.#byFilter.add(filter, opened, opened);
  }

  close({ clientId }: Session, link: ClientLink | undefined): void {
    const closed = this.of(clientId);
    if (closed === undefined || closed.link !== link) return;
    this.#byClient.delete(clientId);
    for (const filter of closed.filters) this.#byFilter.remove(filter, closed);
    closed.forgetAll();
  }

  /**
   * Called when a publish sets or deletes a topic's value. Returns undefined if no two-way bridge
   * will receive the publish.
   */
  changed(message: BorrowedMessage, provider: Provider): Copies | undefined {
    const changes: [TwoWayLink, UnseenChange][] = [];
    this.#byFilter.match(message.topic, (link) => {
      if (link.session.grant(message) === undefined) return;
      const change = new UnseenChange(message.topic, message.messageId, firstReceivedMs(message));
      link.add(change);
      changes.push([link, change]);
    });
    if (changes.length === 0) return undefined;
    const decide = (stored: boolean) => () => {
      for (const [link, change] of changes) {
        if (!stored) link.forget(change);
        change.decide(stored);
      }
    };
    return { provider, rows: [], bytes: 0, accepted: decide(true), refused: decide(false) };
  }
}
