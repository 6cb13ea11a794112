import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Provider, PublishRow, ReleaseRow } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { Refusal } from "../refusals/reason.ts";

/**
 * The copies of a published message for one extra destination, such as AMQP queues, SQL tables or
 * an outgoing bridge. The publish is refused if the copies cannot be stored.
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
   * True if these copies of a published message, such as rows in SQL tables, stay stored even when
   * another write of the same publish fails.
   *
   * When a failed QoS 2 publish is retried, the broker skips the copies that are already stored.
   * This avoids duplicates.
   */
  readonly permanent?: true;
  /**
   * Called if the extra copy of a published message cannot be stored. An example of such a copy is
   * the record of a deleted retained message, which is kept for bridges.
   *
   * Setting this callback makes the copy optional. The publish still waits for the write, but is
   * accepted even if the write fails.
   */
  readonly unstored?: () => void;
  /**
   * Called when the broker accepts a publish, before it acknowledges the publisher. The copies of
   * the message, such as those in AMQP queues, may now be delivered.
   */
  accepted(): void;
  /**
   * Called when the broker refuses a publish whose copies, such as those for AMQP queues, were
   * already prepared.
   * @param written true if the copies are in storage despite the refusal. This happens when the
   *   publish writes to two storage backends, and only the other backend fails.
   */
  refused(written: boolean): void;
}

/**
 * The storage write that marks an incoming QoS 2 publish as complete, after the client's PUBREL.
 *
 * If the message goes to other storage backends, those are written first and this write comes last.
 * So after a crash before this write, the publish is still pending, and the client repeats its
 * PUBREL.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /**
   * The storage backends to which this QoS 2 message has already been copied. If the publish fails
   * and is retried, these backends get no second copy.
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

/** The publisher's user name and ACL rules. */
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
   * Checks that an extra destination, such as an AMQP queue, has space for a copy of an MQTT
   * publish. Returns a refusal if there is no space. A refused publish must not be acknowledged.
   */
  noRoom?(publish: OfferedMessage, rights: Rights | undefined): Refusal | undefined;
  /**
   * Returns true if this component wants a copy of the messages that are published to `topic` over
   * the protocol `origin`.
   */
  takes?(topic: string, origin: Protocol): boolean;
  /**
   * Prepares the copies of a published message for an extra destination, such as AMQP queues or SQL
   * tables. Returns undefined if the message does not go to that destination.
   *
   * Called only for messages that have passed all checks. Not called for jobs in a `queue` channel,
   * because a job goes to exactly one worker.
   */
  copies(message: Message, origin: Protocol, rights: Rights | undefined): Copies | undefined;
}
