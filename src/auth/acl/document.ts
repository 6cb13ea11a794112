/** An ACL file after reading and checking: what it says, before it is about any client. */
import type { Place } from "../../config/configuration.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { Pattern } from "./pattern.ts";

/** What can be done on a channel or with a broadcast topic. */
export type Verb = "write" | "read" | "seek" | "delete" | "consume";

export type ChannelType = "append" | "latest" | "queue";

/** In the order in which the catalogue lists them. */
export const CHANNEL_VERBS: Readonly<Record<ChannelType, readonly Verb[]>> = {
  append: ["write", "read", "seek"],
  latest: ["write", "read", "delete"],
  queue: ["write", "consume"],
};

export const TOPIC_VERBS: readonly Verb[] = ["write", "read"];

/** What a role can withhold from its clients. */
export const FEATURES = ["persistent", "will", "share", "retained", "qos2"] as const;
export type Feature = typeof FEATURES[number];

/** The broker's own subjects that are granted, with the one verb of each. */
export const BROKER_VERBS = { sessions: "disconnect", amqp: "connect" } as const;
export type BrokerSubject = keyof typeof BROKER_VERBS;

/** What can be done with an AMQP queue or exchange, in RabbitMQ's words. */
export const AMQP_VERBS = ["configure", "write", "read"] as const;
export type AmqpVerb = typeof AMQP_VERBS[number];

export type Rule = ChannelRule | AmqpRule | TopicRule | BrokerRule | FeatureRule;

export interface ChannelRule {
  readonly kind: "channel";
  readonly place: Place;
  readonly channel: string;
  /** As written; undefined for the whole channel. */
  readonly written: string | undefined;
  /** `written` with its braces expanded, `%u` and `%c` still in place; empty for the whole channel. */
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface TopicRule {
  readonly kind: "topic";
  /** The verbs are taken away, whatever grants them, on the topics of channels too. */
  readonly deny: boolean;
  readonly place: Place;
  readonly written: string;
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface AmqpRule {
  readonly kind: "amqp";
  readonly place: Place;
  /** A pattern over the names of queues and exchanges, `%u` still in place. */
  readonly written: string;
  readonly verbs: readonly AmqpVerb[];
}

export interface BrokerRule {
  readonly kind: "broker";
  readonly place: Place;
  readonly subject: BrokerSubject;
  readonly verbs: readonly string[];
}

export interface FeatureRule {
  readonly kind: "features";
  readonly place: Place;
  readonly denies: readonly Feature[];
}

export interface Role {
  readonly name: string;
  readonly rules: readonly Rule[];
}

/** One key under `users:`. */
export interface UserEntry {
  readonly pattern: Pattern;
  readonly place: Place;
  readonly roles: readonly Role[];
  /** As written; undefined: any client id. */
  readonly clientIds: readonly string[] | undefined;
  /** Stands in place of both broker-wide figures; undefined: those hold. */
  readonly limits: PublishRates | undefined;
}

/** Who has which roles: at one listener, or at all that the file does not name. */
export interface Assignments {
  /** In the order of the file. */
  readonly entries: readonly UserEntry[];
  /** Of clients without a name; undefined: the pattern `*` is about them too. */
  readonly anonymous: UserEntry | undefined;
}

export interface AclDocument extends Assignments {
  /** Its path. */
  readonly file: string;
  readonly roles: ReadonlyMap<string, Role>;
  /** By the name of an MQTT listener: these stand in place of the file's own there. */
  readonly listeners: ReadonlyMap<string, Assignments>;
  /** `wide_filters: narrow`. */
  readonly narrows: boolean;
  /** False with `implicit_amqp_rights: refuse`, where the absence of a rule grants nothing. */
  readonly implicitAmqpRights: boolean;
  /** Client ids whose session one user may take over from another. */
  readonly sharedClientIds: readonly Pattern[];
}
