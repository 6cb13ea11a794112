import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Provider, PublishRow, ReleaseRow } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { Refusal } from "../refusals/reason.ts";

/**
 * What one publish writes beside the record, the log entry and the retained value it is: copies in AMQP
 * queues, rows of ingest tables. They share its fate: all of it is kept, or nothing is.
 */
export interface Copies {
  readonly provider: Provider;
  /** Empty when nothing of them has to be stored. */
  readonly rows: readonly PublishRow[];
  readonly bytes: number;
  /** True if `refused` leaves written rows in place. A retried QoS 2 release does not write them again. */
  readonly permanent?: true;
  /** The publish is accepted and stored: they may be delivered. Before the publisher is answered. */
  accepted(): void;
  /** It is refused. `written`: their rows were stored all the same, by a provider of their own. */
  refused(written: boolean): void;
}

/**
 * The end of a QoS 2 exchange, as a row of its publish. Other providers store their parts first: after a
 * crash in between, the publish is still held and its PUBREL comes again.
 */
export interface Release {
  readonly provider: Provider;
  readonly row: ReleaseRow;
  /** The providers that have stored their permanent copies. A failed attempt adds to this list. */
  readonly copiedTo: Provider[];
  /** The row is with its provider: a later release cannot overtake it. */
  submitted(): void;
}

export const NO_COPIES: readonly Copies[] = Object.freeze([]);

/** Where a publish came in. */
export type Protocol = "mqtt" | "amqp";

/** A publish that is not accepted yet. */
export interface OfferedMessage extends Pick<Message, "topic" | "payload" | "retain"> {
  readonly properties: Message["properties"] & { readonly userProperties?: Message["headers"] };
}

/** The user who publishes, with what the ACL file allows that client. */
export interface Rights {
  readonly user: string;
  readonly rules: ClientRules;
}

/** Whoever takes copies of what clients publish. */
export interface Copying {
  /** Why a publish of MQTT is not to be acknowledged: a copy that it is owed has no room. */
  noRoom?(publish: OfferedMessage, rights: Rights | undefined): Refusal | undefined;
  /** Whether it is owed what is published to `topic` through that protocol. */
  takes?(topic: string, origin: Protocol): boolean;
  /** Of a publish that was admitted and is no job; undefined when it is not for them. */
  copies(message: Message, origin: Protocol, rights: Rights | undefined): Copies | undefined;
}
