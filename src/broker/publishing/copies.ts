import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Provider, PublishRow, ReleaseRow } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { Refusal } from "../refusals/reason.ts";

/**
 * The extra rows that a publish writes for one consumer of copies, such as AMQP queues, ingest
 * tables or a bridge. The publish is refused if they cannot be stored.
 */
export interface Copies {
  readonly provider: Provider;
  /** The rows to store. The list is empty if the copies are kept only in memory. */
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
  /** True if `refused` leaves written rows in place. A retried QoS 2 release does not write them again. */
  readonly permanent?: true;
  /**
   * Called when the copies may be delivered, which is before the publisher gets its
   * acknowledgement.
   */
  accepted(): void;
  /**
   * Called when the publish is refused.
   * @param written true if a separate provider stored these rows anyway
   */
  refused(written: boolean): void;
}

/**
 * The storage write that completes a QoS 2 publish after PUBREL. Other providers store their rows
 * first. After a crash in between, the publish is still held and the client repeats its PUBREL.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /** The providers that have stored their permanent copies. A failed attempt adds to this list. */
  readonly copiedTo: Provider[];
  /**
   * Called once the row is submitted to its provider, so that a later release cannot overtake it.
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

/** A component that takes copies of publishes: AMQP routing, ingest or an outbound bridge. */
export interface Copying {
  /**
   * Returns a refusal if a required copy of an MQTT publish has no space, so the publish must not
   * be acknowledged.
   */
  noRoom?(publish: OfferedMessage, rights: Rights | undefined): Refusal | undefined;
  /**
   * Returns whether this component takes copies of publishes to `topic` that arrive over the
   * protocol `origin`.
   */
  takes?(topic: string, origin: Protocol): boolean;
  /**
   * Returns this component's copies of an admitted publish, or undefined if it takes none. It is
   * not called for jobs of a queue channel.
   */
  copies(message: Message, origin: Protocol, rights: Rights | undefined): Copies | undefined;
}
