import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { LogWindow } from "./log_window.ts";

/**
 * A shared subscription, as seen by the session of one member. The session uses this interface to
 * report what happened to each message that it was given.
 */
export interface HandingGroup {
  readonly name: string;
  /** True if the shared subscription's read position is kept in storage. */
  readonly kept: boolean;
  /** The number of members of the shared subscription. */
  readonly size: number;
  /**
   * Returns the offset at which the shared subscription must resume delivery after a crash. This is
   * the offset of its oldest unacknowledged message.
   *
   * Messages that storage lists as in flight or requeued are ignored, because they are restored
   * separately.
   * @param window one member's in-flight messages. They are stored in the same write as the offset,
   *   so they are ignored too.
   */
  cursorWith(window: LogWindow): Offset;
  /** Called when storage has recorded which member received the message at `offset`. */
  handOverStored(offset: Offset): void;
  /**
   * Called when the shared subscription's read position `cursor` has been stored. The position is
   * written together with the in-flight messages of a member.
   */
  cursorStored(cursor: Offset): void;
  /**
   * Tells the shared subscription that the message at `offset` is finished. Either a member has
   * acknowledged it, or it was dropped because the member's session ended.
   */
  finished(offset: Offset): void;
  /**
   * Requeues, in memory, a message that a member of the shared subscription did not acknowledge.
   * Storage must already mark the message as requeued.
   */
  giveBack(offset: Offset, bytes: number): void;
  /**
   * Asks the shared subscription to delete the stored "waiting for redelivery" mark of the message
   * at `offset`. Called when that mark is out of date.
   */
  rowStale(offset: Offset): void;
  /**
   * Returns the options with which `session` joined this shared subscription. They are needed to
   * resend a delivery.
   */
  options(
    session: Session,
  ): { readonly retainAsPublished: boolean; readonly identifiers: readonly number[] };
}

/** A stored message that is about to be sent to a session at QoS 1 or 2. */
export interface Handing {
  readonly offset: Offset;
  /** The size of the stored message in bytes. */
  readonly bytes: number;
  readonly delivery: Delivery;
  readonly dup: boolean;
  /**
   * The shared subscription that assigned the message to the session, or undefined if the message
   * matched an ordinary subscription.
   */
  readonly group: HandingGroup | undefined;
  /**
   * True if a shared subscription is redelivering this message because a member did not acknowledge
   * it. The message has a "waiting for redelivery" mark in storage, which is deleted when the new
   * delivery is stored.
   */
  readonly returned: boolean;
}
