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
   * True if these copies are not rolled back when another write of the same publish fails. To avoid
   * duplicates, they are not written again when a QoS 2 publish is retried.
   */
  readonly permanent?: true;
  /**
   * Called if storing a component's own copies of a message fails. Setting this callback makes the
   * copies optional: the publish waits for their write, but is accepted even if that write fails.
   */
  readonly unstored?: () => void;
  /**
   * Called when a publish is accepted, before the publisher gets its acknowledgement. The component
   * may now deliver its own copies of the message.
   */
  accepted(): void;
  /**
   * Called when a publish is refused after this component has prepared its own copies of the
   * message.
   * @param written true if those copies were stored anyway, because only a write to another storage
   *   backend failed
   */
  refused(written: boolean): void;
}

/**
 * The storage write that marks an incoming QoS 2 publish as complete after its PUBREL. It runs
 * after the message's writes to other storage backends. If the broker crashes in between, the
 * publish is still pending and the client repeats its PUBREL.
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
