import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { Message, Offset, QoS } from "../record.ts";
import type { Flushes } from "./flushes.ts";
import type { Priority } from "./priority.ts";
import type { AcknowledgedRanges } from "../sessions/acknowledged_ranges.ts";

export interface StoredSubscription {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
  readonly identifier?: number;
  /** How many unacknowledged jobs of a queue this subscriber may have. The default is 1. */
  readonly prefetch?: number;
  /**
   * Topics are divided into `count` partitions, and the subscriber gets those listed in `indices`.
   */
  readonly partitions?: { readonly count: number; readonly indices: readonly number[] };
  /**
   * Where the broadcast log ended when the client subscribed. The subscription receives no messages
   * with a lower offset.
   */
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

export interface LoginTopicRule {
  readonly action: "read" | "write" | "all";
  /** A topic filter. It may hold `${username}` and `${clientid}`. */
  readonly filter: string;
  readonly deny?: true;
  /** True if the filter is compared as text, without wildcards or placeholders. */
  readonly literal?: true;
}

/**
 * The rights that a login source gave one login. Other logins of the same name do not have them.
 */
export interface LoginRights {
  /** Roles of the ACL file. They replace the roles that the file gives the user name. */
  readonly roles?: readonly string[];
  /** True if the login may do everything. */
  readonly superuser?: true;
  /** Rules that are asked before the roles. The first that matches decides. */
  readonly topics?: readonly LoginTopicRule[];
  /** True if a topic that none of `topics` matches is denied, whatever the roles say. */
  readonly topicsOnly?: true;
  /** True if the login back end is asked about each topic that the ACL file does not decide. */
  readonly asks?: true;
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
  /**
   * For a connection with a Will: the number of the broker's run in which it was made, then the
   * earlier runs in which it stands in for a lost connection. Absent means run 0.
   */
  readonly runs?: readonly number[];
  /** True for the bridge of another broker. */
  readonly bridge?: true;
  /** For a bridge with a Will: the lowest offset that its values on the Will's topic can have. */
  readonly statusFrom?: Offset;
  /** Belongs to the session and not to its last login. Absent means that both numbers are 0. */
  readonly packetIds?: { readonly epoch: number; readonly refusedReleases: number };
  /** True if the session's expiry is the broker's limit. If it is absent, an expiry at the limit counts as that. */
  readonly isCapped?: boolean;
  /**
   * Belongs to the session too. For each `latest` channel that it reads, it has had the deletions below
   * this offset. Without an entry it may lack any of them.
   */
  readonly deletionsFrom?: readonly (readonly [channel: string, offset: Offset])[];
  readonly passwordMark?: string;
  /** The login source that admitted the user. It is absent for password files and certificates. */
  readonly source?: "users" | "jwt" | "http";
  readonly rights?: LoginRights;
  /** In Unix milliseconds, as the clock of the login's issuer counts. */
  readonly expiresAt?: number;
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
  /** Absent in sessions from the oldest storage format. */
  readonly login?: Login;
  readonly will: StoredWill | undefined;
  /** The time when a delayed Will must be published, or 0n if no Will is pending. */
  readonly willDue: Nanoseconds;
  /**
   * The client's Receive Maximum, which limits how many unacknowledged deliveries are stored for
   * the session.
   */
  readonly window: number;
}

/** An unacknowledged delivery to a session. It refers to the stored message by its offset. */
export interface InFlight {
  readonly packetId: number;
  readonly offset: Offset;
  readonly qos: 1 | 2;
  /**
   * With `sent`, the broker waits for PUBACK or PUBREC. With `received`, PUBREC has arrived, so a
   * retry sends PUBREL and not the PUBLISH.
   */
  readonly state: "sent" | "received";
  /**
   * The shared subscription (`$share/...`) through which the message was delivered, or an empty
   * string.
   */
  readonly group: string;
  /**
   * Absent if the message is in the broadcast log. A message that is not stored anywhere has the
   * offset 0. The session store does not check that the channel has the message, because the
   * channel may be in another database.
   */
  readonly channel?: string;
}

export interface SessionImage {
  readonly record: SessionRecord;
  /** The lowest offset in the broadcast log that the session has not acknowledged. */
  readonly cursor: Offset;
  /**
   * The ranges of offsets that the session skips when it resumes reading, because their messages
   * were already sent. Despite the field's name, some may be unacknowledged. Those are resent from
   * the list `inFlight`.
   */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  readonly inFlight: readonly InFlight[];
}

export interface GroupImage {
  readonly name: string;
  readonly cursor: Offset;
  readonly returned: readonly Offset[];
}

/** An atomic update of one session's unacknowledged deliveries and read positions. */
export interface WindowChange {
  readonly clientId: string;
  /** Each replaces a stored delivery with the same packet id. */
  readonly put: readonly InFlight[];
  /** A delivery is deleted only if both its packet id and its message offset match. */
  readonly drop: readonly { readonly packetId: number; readonly offset: Offset }[];
  /** The new position in the broadcast log. Undefined leaves it unchanged. */
  readonly cursor?: Offset;
  /** As in `SessionImage`. A change that sets `cursor` overwrites the stored ranges with these. */
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /**
   * A group's position advances when one of its messages is assigned to this session. A write of
   * higher priority may have ended the group meanwhile, so an absent one is skipped, also in `taken`.
   */
  readonly groups?: readonly { readonly name: string; readonly cursor: Offset }[];
  /** The messages to remove from their groups' `returned`. */
  readonly taken?: readonly { readonly group: string; readonly offset: Offset }[];
}

/** An atomic update of a session's subscriptions, caused by a SUBSCRIBE or UNSUBSCRIBE. */
export interface SubscriptionChange {
  readonly clientId: string;
  /** Each replaces an existing subscription with the same filter. */
  readonly put: readonly StoredSubscription[];
  readonly drop: readonly string[];
  /** `found` lists the groups to create, and `end` names the groups to delete. */
  readonly found: readonly GroupImage[];
  readonly end: readonly string[];
}

/** The database sorts the sessions by client id. */
export interface SessionPage {
  readonly most: number;
  /** The client id after which the page begins. It is absent for the first page. */
  readonly after?: string;
}

/** With `reserve`, a session may use what `max_bytes` keeps for freeing storage. */
export type SessionRoom = "reserve";

export interface SessionStore {
  /** Those of its provider. */
  readonly flushes?: Flushes | undefined;
  /** Like `Provider.onSubmit`, before a write that may add to the sessions. */
  onGrowth?: ((bytes: number) => void) | undefined;
  /**
   * Call it after `open`. It also repairs any state that a crash left incomplete.
   *
   * Without `page`, call it once. With `page`, a database returns the sessions in pages, so call it
   * again until the result has no `last`. Only the first page repairs state and includes the
   * groups.
   */
  load(page?: SessionPage): Promise<{
    /** The `after` of the next page. It is absent if there are no more sessions. */
    readonly last?: string;
    readonly sessions: readonly SessionImage[];
    readonly groups: readonly GroupImage[];
  }>;
  /**
   * Stores a new session and creates `groups`. The same transaction deletes any previous session
   * with this client id, with its deliveries and position, and the groups that lose their last
   * member in this way. With `flushes`, it deletes only the groups in `end`, because another member's
   * leaving may be committed and yet wait for its flush, or be undone.
   * @param end more groups to delete, whose other members have left but are not deleted yet
   */
  begin(
    record: SessionRecord,
    cursor: Offset,
    priority: Priority,
    groups?: readonly GroupImage[],
    room?: SessionRoom,
    end?: readonly string[],
  ): Promise<void>;
  /**
   * Replaces the stored settings and subscriptions of an existing session. The session's
   * unacknowledged deliveries and read position do not change.
   */
  save(
    record: SessionRecord,
    priority: Priority,
    groups?: { readonly found: readonly GroupImage[]; readonly end: readonly string[] },
    room?: SessionRoom,
  ): Promise<void>;
  /** The cost does not depend on how many other subscriptions the session has. */
  resubscribe(change: SubscriptionChange, priority: Priority): Promise<void>;
  /**
   * Deletes a session with its unacknowledged deliveries and position. The same transaction deletes
   * the groups in `end`, and requeues the messages in `returned` for other members.
   */
  end(
    clientId: string,
    priority: Priority,
    groups?: {
      readonly end: readonly string[];
      readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
    },
  ): Promise<void>;
  /** May use the reserve, so that acknowledgements can be stored even when the storage is full. */
  change(change: WindowChange, priority: Priority): Promise<void>;
  /**
   * Gives a client's writes the highest priority, until `restorePriority` is called. This includes writes
   * that are already queued. Use it while the client waits for a reply that depends on a write.
   * Calls can be nested.
   */
  raisePriority(clientId: string): void;
  restorePriority(clientId: string): void;
}
