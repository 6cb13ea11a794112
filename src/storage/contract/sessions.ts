/** The storage interface for MQTT sessions and shared subscription groups. */
import type { Nanoseconds } from "../../platform/clock.ts";
import type { Message, Offset, QoS } from "../record.ts";
import type { Priority } from "./priority.ts";
import type { AcknowledgedRanges } from "../acknowledged_ranges.ts";

/** A granted topic filter with its subscription options. */
export interface StoredSubscription {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
  readonly identifier?: number;
  /**
   * The partitions that the subscriber asked for: the total number, and the indices that it
   * receives.
   */
  readonly partitions?: { readonly count: number; readonly indices: readonly number[] };
  /** The next offset of the broadcast log at the time when the subscription was made. */
  readonly logOffset: Offset;
}

export interface StoredWill {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  /** The Will Delay Interval in seconds. */
  readonly delay: number;
  readonly properties: Message["properties"];
  readonly headers: Message["headers"];
  /** The authenticated user name, or an empty string for an anonymous client. */
  readonly user: string;
}

/** Describes the client that last connected to a session, and how it authenticated. */
export interface Login {
  /** The authenticated user who owns the session, or an empty string for an anonymous client. */
  readonly user: string;
  readonly listener: string;
  /** The effective Keep Alive in seconds. */
  readonly keepAlive: number;
  /** True if the CONNECT had no client id and the broker assigned one. */
  readonly assignedId?: boolean;
  readonly passwordMark?: string;
  readonly certificate?: {
    readonly authorities: readonly string[];
    readonly serials: readonly string[];
  };
}

/** The stored state of a session that outlives its connection or has a Will. */
export interface SessionRecord {
  readonly clientId: string;
  /** The granted Session Expiry Interval in seconds. */
  readonly expiry: number;
  /** The time when the client disconnected, or 0n while it is connected. */
  readonly awaySince: Nanoseconds;
  readonly subscriptions: readonly StoredSubscription[];
  /** The last login. It is absent in sessions that were stored in the oldest format. */
  readonly login?: Login;
  readonly will: StoredWill | undefined;
  /** The time when a delayed Will must be published, or 0n if no Will is pending. */
  readonly willDue: Nanoseconds;
  /** The client's Receive Maximum, which limits the number of in-flight rows. */
  readonly window: number;
}

/**
 * An unacknowledged delivery to a session. It refers to a message of the broadcast log or a record
 * of a channel.
 */
export interface InFlight {
  readonly packetId: number;
  readonly offset: Offset;
  readonly qos: 1 | 2;
  /**
   * `sent` means that the broker waits for PUBACK or PUBREC. `received` means that PUBREC has
   * arrived, so PUBREL is sent and not the PUBLISH.
   */
  readonly state: "sent" | "received";
  /** The shared group through which the message was delivered, or an empty string. */
  readonly group: string;
  /**
   * The channel that `offset` refers to; absent for the broadcast log. Another provider may hold that
   * channel, so the session store does not check the offset. Offset 0 refers to no record.
   */
  readonly channel?: string;
}

export interface SessionImage {
  readonly record: SessionRecord;
  /** The lowest offset of the broadcast log that the session has not acknowledged. */
  readonly cursor: Offset;
  /**
   * The offset ranges above the cursor that were already sent. Within these ranges, only the
   * messages in `inFlight` must be sent again.
   */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  readonly inFlight: readonly InFlight[];
}

export interface GroupImage {
  readonly name: string;
  readonly cursor: Offset;
  readonly returned: readonly Offset[];
}

/** An atomic update of one session's in-flight deliveries and cursors. */
export interface WindowChange {
  readonly clientId: string;
  /** The in-flight rows to add. A row replaces an existing row with the same packet id. */
  readonly put: readonly InFlight[];
  /** The in-flight rows to delete. Both the packet id and the offset must match. */
  readonly drop: readonly { readonly packetId: number; readonly offset: Offset }[];
  /** The session's new cursor in the broadcast log, or undefined to leave it unchanged. */
  readonly cursor?: Offset;
  /** Replaces `SessionImage.acknowledgedRanges` whenever `cursor` is given. */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /** The new cursors of the shared groups whose messages this update assigns to the session. */
  readonly groups?: readonly { readonly name: string; readonly cursor: Offset }[];
  /**
   * Requeued messages of shared groups that this update assigns to the session. They are removed
   * from `GroupImage.returned`.
   */
  readonly taken?: readonly { readonly group: string; readonly offset: Offset }[];
}

/** An atomic update of a session's subscriptions, caused by a SUBSCRIBE or UNSUBSCRIBE. */
export interface SubscriptionChange {
  readonly clientId: string;
  /** The subscriptions to add. Each replaces an existing subscription with the same filter. */
  readonly put: readonly StoredSubscription[];
  readonly drop: readonly string[];
  /** The shared groups to create. `end` names the groups to delete. */
  readonly found: readonly GroupImage[];
  readonly end: readonly string[];
}

/** Stores MQTT sessions in the provider that `broker.session.storage` names. */
export interface SessionStore {
  /**
   * Loads all sessions and shared groups, and repairs any state that a crash left incomplete. Call
   * it once, after `open`.
   */
  load(): Promise<{
    readonly sessions: readonly SessionImage[];
    readonly groups: readonly GroupImage[];
  }>;
  /**
   * Stores a new session and creates the shared groups in `groups`. The same transaction deletes
   * any previous session with this client id: its record, in-flight rows and cursor, and the groups
   * in which it was the last member.
   */
  begin(
    record: SessionRecord,
    cursor: Offset,
    priority: Priority,
    groups?: readonly GroupImage[],
  ): Promise<void>;
  /** Replaces the record of an existing session. Its in-flight rows and cursor do not change. */
  save(
    record: SessionRecord,
    priority: Priority,
    groups?: { readonly found: readonly GroupImage[]; readonly end: readonly string[] },
  ): Promise<void>;
  /**
   * Adds or removes subscriptions of an existing session. The cost does not depend on how many
   * other subscriptions the session has.
   */
  resubscribe(change: SubscriptionChange, priority: Priority): Promise<void>;
  /**
   * Deletes a session's record, in-flight rows and cursor. The same transaction deletes the shared
   * groups in `groups.end` and requeues the messages in `groups.returned`.
   */
  end(
    clientId: string,
    priority: Priority,
    groups?: {
      readonly end: readonly string[];
      readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
    },
  ): Promise<void>;
  /**
   * Updates a session's in-flight rows and cursors. It may use reserved space, so that
   * acknowledgements can be stored in a full provider.
   */
  change(change: WindowChange, priority: Priority): Promise<void>;
  /**
   * Raises this client's queued and future writes to the `answering` priority until `unmark` is
   * called. Use it while a packet of the client waits for the store. Calls can be nested.
   */
  mark(clientId: string): void;
  unmark(clientId: string): void;
}
