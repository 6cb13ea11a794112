import { LARGEST_POOLED_BYTES } from "../../platform/page_pool.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../storage/record.ts";
import { type Delivery, SHARED_PAYLOAD_BYTES } from "./link.ts";
import type { GroupAssignment } from "./log_rows.ts";

/** A message that a source offers to a session. Several sessions may be offered one object. */
export class Outgoing<M extends BorrowedMessage = Message> {
  /** The receiver could take the message when it arrived, so an expiry of 0 does not drop it. */
  atOnce = false;
  /** It is a topic's current value for a new subscription, and so has the RETAIN flag. */
  asState = false;
  /** The right to read it was checked when it was queued, and no right has changed since. */
  permitted = false;
  /** It must not overtake the session's stored messages, because it has waited for one of those. */
  followsLog = false;
  /** It may have been sent before a crash. */
  dup = false;
  /** Its offset in its channel, or 0 if that is not shown. Undefined for an ordinary topic. */
  channelOffset: Offset | undefined;
  /** The number of this attempt, from the second on. */
  attempt: number | undefined;
  /** Set if a shared subscription gives the message to a member whose deliveries are stored. */
  assignment: GroupAssignment | undefined;
  /** The last delivery that was built, for the next subscriber with the same options. */
  built: Delivery<M> | undefined;
  builtLabels: Labels = "none";
  #borrowed = false;
  message: M;

  constructor(
    message: M & Message,
    /** The number by which the source knows the message when it is acknowledged. */
    readonly offset: Offset = 0,
    readonly bytes = recordSize(message),
  ) {
    this.message = message;
  }

  static ofBorrowed(message: BorrowedMessage, receivers: number): Outgoing<BorrowedMessage> {
    const outgoing = new Outgoing(message as Message);
    outgoing.#borrowed = true;
    // A few copies into reused pages cost less than one new buffer that the links share.
    const { length } = message.payload;
    const isShared = length >= SHARED_PAYLOAD_BYTES && length * receivers > LARGEST_POOLED_BYTES;
    return isShared ? outgoing.owned() : outgoing;
  }

  static ofChannel({ message, offset }: StoredRecord, knownAs = offset, bytes?: number): Outgoing {
    const outgoing = new Outgoing(message, knownAs, bytes);
    outgoing.channelOffset = offset;
    return outgoing;
  }

  get borrowed(): boolean {
    return this.#borrowed;
  }

  /** Copies a borrowed payload, once for all sessions. */
  owned(this: Outgoing<BorrowedMessage>): Outgoing {
    if (this.#borrowed) {
      this.#borrowed = false;
      this.message = ownedMessage(this.message);
      this.built = undefined;
    }
    return this as Outgoing;
  }
}

/** Which `saguin-*` User Properties a delivery has. */
export type Labels = "none" | "plain" | "with channel";
