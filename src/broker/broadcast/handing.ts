import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { LogWindow } from "./log_window.ts";

/**
 * The interface through which a session's `LogWindow` reports to a shared group on the deliveries
 * that the group assigned to that session.
 */
export interface HandingGroup {
  readonly name: string;
  /** True if the group's cursor is persisted in the session store. */
  readonly kept: boolean;
  /** The number of members in the group. */
  readonly size: number;
  /**
   * Returns the highest cursor that can safely be stored for the group in the same write as the
   * deliveries assigned to `window`.
   */
  cursorWith(window: LogWindow): Offset;
  /**
   * Called when the assignment of the message at `offset` has been stored with the member's
   * in-flight window.
   */
  handOverStored(offset: Offset): void;
  /** Called when the group's cursor has been stored together with a member's in-flight window. */
  cursorStored(cursor: Offset): void;
  /**
   * Called when the member has acknowledged the message, or the message was dropped because the
   * member's session ended.
   */
  finished(offset: Offset): void;
  /**
   * Requeues a message that a member did not acknowledge. The store already has a row that records
   * the requeue.
   */
  giveBack(offset: Offset, bytes: number): void;
  /**
   * Called when the store has a requeue row for `offset` that no longer applies, so that the row
   * gets deleted.
   */
  rowStale(offset: Offset): void;
  /**
   * Returns the options of the member's subscription, which are applied when a delivery is resent.
   */
  options(
    session: Session,
  ): { readonly retainAsPublished: boolean; readonly identifiers: readonly number[] };
}

/** A broadcast log message that is about to be sent to a session. */
export interface Handing {
  readonly offset: Offset;
  /** The size of the message in bytes, as `recordSize` computes it. */
  readonly bytes: number;
  readonly delivery: Delivery;
  readonly dup: boolean;
  /**
   * The shared group that assigned the message, or undefined if it is for one of the session's own
   * subscriptions.
   */
  readonly group: HandingGroup | undefined;
  /**
   * True if the message had been requeued in the group. Its requeue row is deleted in the write
   * that stores this assignment.
   */
  readonly returned: boolean;
}
