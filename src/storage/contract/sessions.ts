/** What a provider keeps of sessions and of shared groups. */
import type { Nanoseconds } from "../../platform/clock.ts";
import type { Message, Offset, QoS } from "../record.ts";
import type { Priority } from "./priority.ts";
import type { AcknowledgedRanges } from "../acknowledged_ranges.ts";

/** One granted filter with its options. */
export interface StoredSubscription {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
  readonly identifier?: number;
  /** Declared slices. */
  readonly partitions?: { readonly count: number; readonly indices: readonly number[] };
  /** Next offset of the broadcast log when the subscription was made. */
  readonly logOffset: Offset;
}

export interface StoredWill {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  /** Seconds. */
  readonly delay: number;
  readonly properties: Message["properties"];
  readonly headers: Message["headers"];
  /** The authenticated name; empty for none. */
  readonly user: string;
}

/** Who connected to a session last, and by what right. */
export interface Login {
  /** The proved name, whose the session is; empty for none. */
  readonly user: string;
  readonly listener: string;
  /** Seconds, as in force. */
  readonly keepAlive: number;
  /** The CONNECT had no client id, and the broker made one. */
  readonly assignedId?: boolean;
  readonly passwordMark?: string;
  readonly certificate?: {
    readonly authorities: readonly string[];
    readonly serials: readonly string[];
  };
}

/** What is kept of a session that outlives its connection, or that has a Will. */
export interface SessionRecord {
  readonly clientId: string;
  /** Granted expiry in seconds. */
  readonly expiry: number;
  /** 0n while connected. */
  readonly awaySince: Nanoseconds;
  readonly subscriptions: readonly StoredSubscription[];
  /** Absent where the first release stored the session. */
  readonly login?: Login;
  readonly will: StoredWill | undefined;
  /** When a waiting Will fires; 0n when none waits. */
  readonly willDue: Nanoseconds;
  /** The Receive Maximum the in-flight table is written under. */
  readonly window: number;
}

/** A delivery in flight to a session: a message of the broadcast log, or a record of a channel. */
export interface InFlight {
  readonly packetId: number;
  readonly offset: Offset;
  readonly qos: 1 | 2;
  /** `sent` awaits PUBACK or PUBREC; `received` has PUBREC and owes PUBREL. */
  readonly state: "sent" | "received";
  /** The shared group that handed it over; empty for none. */
  readonly group: string;
  /**
   * The channel that `offset` refers to; absent for the broadcast log. Another provider may hold that
   * channel, so the session store does not check the offset. Offset 0 refers to no record.
   */
  readonly channel?: string;
}

export interface SessionImage {
  readonly record: SessionRecord;
  /** Log cursor: lowest unacknowledged log offset. */
  readonly cursor: Offset;
  /** What has left above the cursor: of that, only what is in flight is still owed. */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  readonly inFlight: readonly InFlight[];
}

export interface GroupImage {
  readonly name: string;
  readonly cursor: Offset;
  readonly returned: readonly Offset[];
}

/** A change of one session's window; everything in one transaction. */
export interface WindowChange {
  readonly clientId: string;
  /** Rows added, or replaced under their packet id. */
  readonly put: readonly InFlight[];
  /** Rows removed, matched on packet id and offset. */
  readonly drop: readonly { readonly packetId: number; readonly offset: Offset }[];
  /** The session's log cursor afterwards; undefined leaves it. */
  readonly cursor?: Offset;
  /** Replaces `SessionImage.beyond` whenever a cursor is given. */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /** Group cursors moved by a hand-over. */
  readonly groups?: readonly { readonly name: string; readonly cursor: Offset }[];
  /** Returned deliveries taken by this hand-over. */
  readonly taken?: readonly { readonly group: string; readonly offset: Offset }[];
}

/** What a SUBSCRIBE or an UNSUBSCRIBE changes; everything in one transaction. */
export interface SubscriptionChange {
  readonly clientId: string;
  /** Added, or replaced under their filter. */
  readonly put: readonly StoredSubscription[];
  readonly drop: readonly string[];
  /** Shared groups that begin with it, and that end. */
  readonly found: readonly GroupImage[];
  readonly end: readonly string[];
}

/** The sessions of the provider named by `broker.session.storage`. */
export interface SessionStore {
  /** Every session and group as stored, with what a crash left half put right. Once, after `open`. */
  load(): Promise<{
    readonly sessions: readonly SessionImage[];
    readonly groups: readonly GroupImage[];
  }>;
  /**
   * Stores a session as new: whatever is kept under its id (record, window, log cursor, groups it was
   * the last member of) goes in the same write. `groups` are cursors it founds.
   */
  begin(
    record: SessionRecord,
    cursor: Offset,
    priority: Priority,
    groups?: readonly GroupImage[],
  ): Promise<void>;
  /** Rewrites the record of a held session; the window and cursor stay. */
  save(
    record: SessionRecord,
    priority: Priority,
    groups?: { readonly found: readonly GroupImage[]; readonly end: readonly string[] },
  ): Promise<void>;
  /** Changes some filters of a held session, at a cost that does not grow with its others. */
  resubscribe(change: SubscriptionChange, priority: Priority): Promise<void>;
  /** Record, window, cursor and the groups named, all in one transaction. */
  end(
    clientId: string,
    priority: Priority,
    groups?: {
      readonly end: readonly string[];
      readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
    },
  ): Promise<void>;
  /** Applies a change of a window. Acknowledgements may use the reserve. */
  change(change: WindowChange, priority: Priority): Promise<void>;
  /**
   * A packet of this client waits for the store: its queued writes are answering from now on, until
   * `unmark`. Calls nest.
   */
  mark(clientId: string): void;
  unmark(clientId: string): void;
}
