import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Provider, PublishRow, ReleaseRow } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { Refusal } from "../refusals/reason.ts";

/**
 * The copies of a published message that one component needs, such as the copies for AMQP queues.
 * The publish is refused if the copies cannot be stored.
 */
export interface Copies {
  readonly provider: Provider;
  /**
   * The storage writes that save the message's copies, such as those for AMQP queues. The list is
   * empty if the copies are kept only in memory.
   */
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
  /**
   * True if these copies of the message stay stored even when another write of the same publish
   * fails. When a QoS 2 publish is retried, such copies are skipped to avoid duplicates.
   */
  readonly permanent?: true;
  /**
   * Makes these copies optional. The publish waits for their write, but is not refused if that
   * write fails. This function is called after such a failure.
   */
  readonly unstored?: () => void;
  /**
   * Called when the publish is accepted, so that these copies of its message can now be delivered.
   * The call comes before the publisher's acknowledgement.
   */
  accepted(): void;
  /**
   * Called when the publish that these copies were made for is refused.
   * @param written true if the copies were stored anyway, because only a write to another storage
   *   backend failed
   */
  refused(written: boolean): void;
}

/**
 * The storage write that marks an incoming QoS 2 publish as complete after its PUBREL. If the
 * message also goes to other storage backends, this write comes last. So after a crash between the
 * writes, the publish is still pending, and the client repeats its PUBREL.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /**
   * The storage backends that a retry of this QoS 2 publish must not copy the message to. They
   * already stored their copies, for example in SQL tables, in an earlier attempt that then failed.
   */
  readonly copiedTo: Provider[];
  /**
   * Called when the write that completes this QoS 2 publish has been submitted to storage. The
   * session's next PUBREL waits for this call, so that messages stay in order.
   */
  submitted(): void;
}

export const NO_COPIES: readonly Copies[] = Object.freeze([]);

/** The protocol over which a publish arrived. */
export type Protocol = "mqtt" | "amqp";

/** A published message that is being checked, before the broker accepts or refuses it. */
export interface OfferedMessage extends Pick<Message, "topic" | "payload" | "retain"> {
  readonly properties: Message["properties"] & { readonly userProperties?: Message["headers"] };
}

/** The publishing user and the ACL rules of that client. */
export interface Rights {
  readonly user: string;
  readonly rules: ClientRules;
}

/**
 * A component that gets its own copies of published messages. Examples are AMQP routing, outbound
 * bridges and the export to SQL tables.
 */
export interface Copying {
  /**
   * Checks that this component has space for its copy of an MQTT publish. Returns a refusal if it
   * has none, in which case the publish must not be acknowledged.
   */
  noRoom?(publish: OfferedMessage, rights: Rights | undefined): Refusal | undefined;
  /**
   * Returns true if this component wants a copy of the messages that are published to `topic` over
   * the protocol `origin`.
   */
  takes?(topic: string, origin: Protocol): boolean;
  /**
   * Returns this component's copies of a published message, or undefined if it wants none. It is
   * called only for messages that have passed all checks. It is not called for jobs in a `queue`
   * channel, which go to exactly one worker.
   */
  copies(message: Message, origin: Protocol, rights: Rights | undefined): Copies | undefined;
}
