import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Provider, PublishRow, ReleaseRow, StorageFailure } from "../../storage/contract.ts";
import type { BorrowedMessage, Headers, Message, PublishProperties } from "../../storage/record.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Bypass } from "./bypass.ts";

/**
 * The copies of a published message for one extra destination, such as AMQP queues, SQL tables or
 * an outgoing bridge. The publish is refused if the copies cannot be stored.
 */
export interface Copies {
  readonly provider: Provider;
  /** Empty if the copies are kept only in memory. */
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
  /**
   * True if these copies, such as rows in SQL tables, stay stored even when another write of the
   * same publish fails. When a failed QoS 2 publish is retried, the broker skips the copies that
   * are already stored.
   */
  readonly permanent?: true;
  /**
   * Called if the copies cannot be stored. Setting this callback makes them optional. The publish
   * still waits for the write, but is accepted even if the write fails.
   */
  readonly unstored?: () => void;
  /** Takes the place of the rows if they fail, and nothing else of the publish is in their write. */
  readonly bypass?: Bypass;
  /** True if the rows only keep track of the other rows of their write, and are not needed without them. */
  readonly incidental?: true;
  /** Called when a publication takes the copies on. `accepted` or `refused` then follows for certain. */
  begun?(): void;
  /**
   * Submits the rows so that the publish need not wait for them, or returns false if they are to be
   * stored as usual. `lost` is called if they fail later.
   */
  defer?(lost: (failure: StorageFailure) => void): boolean;
  /** Called before the publisher is acknowledged. The copies may now be delivered. */
  accepted(): void;
  /**
   * `written` is true if the copies are in storage despite the refusal. This happens when the
   * publish writes to two providers, and only the other one fails.
   */
  refused(written: boolean): void;
  /** Follows `refused` if storage takes no write, and the message goes to connected subscribers anyway. */
  passedOn?: () => void;
}

/**
 * The storage write that marks an incoming QoS 2 publish as complete, after the client's PUBREL. If
 * the message goes to other providers, those are written first and this write comes last. So after
 * a crash before this write, the publish is still pending, and the client repeats its PUBREL.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /** The providers that already have a copy, and get no second one if the publish is retried. */
  readonly copiedTo: Provider[];
  /**
   * Called when the write is submitted. The session's next PUBREL waits for this, to keep the
   * order.
   */
  submitted(): void;
}

export const NO_COPIES: readonly Copies[] = Object.freeze([]);

export type Protocol = "mqtt" | "amqp";

export interface OfferedMessage extends Pick<BorrowedMessage, "topic" | "payload" | "retain"> {
  readonly properties: PublishProperties & { readonly userProperties?: Headers };
}

/** What tells a publish that is late or sent again from a new one with the same content. */
export interface Sending {
  readonly packetId?: number;
  /** True if it may have been sent before, with the same `packetId`. */
  readonly dup?: boolean;
  readonly arrival?: { readonly id: string | undefined; readonly snapshot?: boolean };
  /** True for the Will of a replaced connection, which has no flag. */
  readonly isLateWill?: boolean;
}

export interface Rights {
  readonly user: string;
  readonly rules: ClientRules;
}

/**
 * A component that gets its own copies of published messages. Examples are AMQP routing, outbound
 * bridges and the export to SQL tables.
 */
export interface Copying {
  /** Returns a refusal if the destination has no space for a copy of an MQTT publish. */
  readonly noRoom?: (publish: OfferedMessage, rights: Rights | undefined) => Refusal | undefined;
  takes?(topic: string): boolean;
  /** Returns true if its copies of a QoS 2 message on this ordinary topic may have a `bypass`. */
  hasBypass?(topic: string): boolean;
  /**
   * Is told of an AMQP message on one of its topics that is too large for MQTT. A destination without
   * this method has such a message refused.
   */
  missedLarge?(message: Pick<BorrowedMessage, "topic" | "payload" | "timestamp">): void;
  /**
   * Returns undefined if the message does not go to this destination. Called only for messages that
   * have passed all checks, and not for jobs in a `queue` channel, because a job goes to exactly
   * one worker.
   */
  readonly copies: (
    message: BorrowedMessage,
    origin: Protocol,
    rights: Rights | undefined,
    request?: Sending,
  ) => Copies | undefined;
  /** Is told of a message that has passed all checks, but that storage keeps from `copies`. */
  heard?(message: BorrowedMessage, request: Sending): void;
  /** Sends an `UrgentPublish` from memory, unless `told` has its receiver. Resolves on arrival. */
  passOn?(message: Message, told: WeakSet<object>): Promise<void> | undefined;
}
