import type { Offset } from "../../storage/record.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { LogWindow } from "./log_window.ts";

/** What a shared group hears of deliveries that it handed to a member. */
export interface HandingGroup {
  readonly name: string;
  /** Its cursor is kept by the session store. */
  readonly kept: boolean;
  /** Its members. */
  readonly size: number;
  /** Where its stored cursor may stand once what `window` was handed is stored. */
  cursorWith(window: LogWindow): Offset;
  /** The hand-over is stored, with the member's window. */
  handOverStored(offset: Offset): void;
  /** Its cursor was stored with them. */
  cursorStored(cursor: Offset): void;
  /** The member acknowledged it, or it is dropped with its member. */
  finished(offset: Offset): void;
  /** The member gave it back, and the store has a row of that. */
  giveBack(offset: Offset, bytes: number): void;
  /** The store has a row of a return that did not happen after all. */
  rowStale(offset: Offset): void;
  /** What the member's subscription asks of a delivery that goes again. */
  options(
    session: Session,
  ): { readonly retainAsPublished: boolean; readonly identifiers: readonly number[] };
}

/** A delivery that leaves for a session's wire. */
export interface Handing {
  readonly offset: Offset;
  /** `recordSize` of the message. */
  readonly bytes: number;
  readonly delivery: Delivery;
  readonly dup: boolean;
  /** Undefined for what the session's own subscriptions are owed. */
  readonly group: HandingGroup | undefined;
  /** It was returned to the group, whose store row goes with the hand-over. */
  readonly returned: boolean;
}
