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
   * The storage rows that write the copies. The list is empty if the copies are kept only in
   * memory.
   */
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
  /**
   * True if the copies cannot be removed once they are stored, even if the publish then fails. A
   * retry of a QoS 2 publish must therefore not write them again.
   */
  readonly permanent?: true;
  /**
   * Called when the copies may be delivered, which is before the publisher gets its
   * acknowledgement.
   */
  accepted(): void;
  /**
   * Called when the publish is refused.
   * @param written true if the copies were stored anyway. That can happen when the failed write
   *   went to another storage provider.
   */
  refused(written: boolean): void;
}

/**
 * The storage write that completes an incoming QoS 2 publish after its PUBREL. It runs last, after
 * any writes of the message to other storage providers. After a crash between the writes, the
 * publish is still incomplete, and the client repeats its PUBREL.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /**
   * The storage providers that already have their copies of the message. They stored the copies
   * during an earlier attempt that failed elsewhere. A retry does not write those copies again.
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

/** A publish that the broker has not accepted yet. */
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
   * Returns this component's copies of a published message, or undefined if it wants no copy. The
   * message has already passed all checks. Messages for a work queue are never passed to this
   * method.
   */
  copies(message: Message, origin: Protocol, rights: Rights | undefined): Copies | undefined;
}
