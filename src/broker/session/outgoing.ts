import {
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../storage/record.ts";
import type { Delivery } from "./link.ts";
import type { GroupAssignment } from "./log_rows.ts";

/** A message that a source offers to a session. Several sessions may be offered one object. */
export class Outgoing {
  /** The receiver could take the message when it arrived, so an expiry of 0 does not drop it. */
  atOnce = false;
  /** It is a topic's current value for a new subscription, and so has the RETAIN flag. */
  asState = false;
  /** The right to read it was checked when it was queued, and no right has changed since. */
  permitted = false;
  /** It may have been sent before a crash. */
  dup = false;
  /** Its offset in its channel, or 0 if that is not shown. Undefined for an ordinary topic. */
  channelOffset: Offset | undefined;
  /** The number of this attempt, from the second on. */
  attempt: number | undefined;
  /** Set if a shared subscription gives the message to a member whose deliveries are stored. */
  assignment: GroupAssignment | undefined;
  /** The last delivery that was built, for the next subscriber with the same options. */
  built: Delivery | undefined;
  builtLabels: Labels = "none";
  /** The payload lies in a buffer that will be overwritten. Call `own` before keeping the message. */
  borrowed = false;

  constructor(
    public message: Message,
    /** The number by which the source knows the message when it is acknowledged. */
    readonly offset: Offset = 0,
    readonly bytes = recordSize(message),
  ) {}

  static ofChannel({ message, offset }: StoredRecord, knownAs = offset, bytes?: number): Outgoing {
    const outgoing = new Outgoing(message, knownAs, bytes);
    outgoing.channelOffset = offset;
    return outgoing;
  }

  /** Copies a borrowed payload, once for all sessions. */
  own(): void {
    if (!this.borrowed) return;
    this.borrowed = false;
    this.message = ownedMessage(this.message);
    this.built = undefined;
  }
}

/** Which `saguin-*` User Properties a delivery has. */
export type Labels = "none" | "plain" | "with channel";
