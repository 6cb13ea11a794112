import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { LogWindow } from "./log_window.ts";

/**
 * A shared subscription (a group), as one member's session sees it. The session reports through
 * this interface what happens to the messages that the group assigned to it.
 */
export interface HandingGroup {
  readonly name: string;
  /** True if the shared subscription's read position is kept in storage. */
  readonly kept: boolean;
  /** The number of members of the shared subscription. */
  readonly size: number;
  /**
   * Returns the highest read position of the shared subscription that is safe to store together
   * with one member's in-flight messages (`window`).
   */
  cursorWith(window: LogWindow): Offset;
  /**
   * Called when the message at `offset` has been stored as in flight to the member that it was
   * assigned to.
   */
  handOverStored(offset: Offset): void;
  /**
   * Called when the shared subscription's read position has been stored, together with a member's
   * in-flight messages.
   */
  cursorStored(cursor: Offset): void;
  /**
   * Called when the member has acknowledged the message, or the message was dropped because the
   * member's session ended.
   */
  finished(offset: Offset): void;
  /**
   * Requeues, in memory, a message that a member of the shared subscription did not acknowledge.
   * Storage must already mark the message as requeued.
   */
  giveBack(offset: Offset, bytes: number): void;
  /**
   * Called when storage marks the message at `offset` as requeued although it no longer is. The
   * shared subscription then deletes the mark.
   */
  rowStale(offset: Offset): void;
  /**
   * Returns the options of the member's subscription, which are applied when a delivery is resent.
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
   * True if the message was requeued because another member of the shared subscription did not
   * acknowledge it. Its stored "requeued" mark is deleted when the new delivery is stored.
   */
  readonly returned: boolean;
}
