/** The types of a parsed and validated ACL file, before it is applied to any client. */
import type { Place } from "../../config/configuration.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { Pattern } from "./pattern.ts";

/** An action on a channel or on a broadcast topic. */
export type Verb = "write" | "read" | "seek" | "delete" | "consume";

export type ChannelType = "append" | "latest" | "queue";

/** The verbs of each channel type, in the order in which they are shown. */
export const CHANNEL_VERBS: Readonly<Record<ChannelType, readonly Verb[]>> = {
  append: ["write", "read", "seek"],
  latest: ["write", "read", "delete"],
  queue: ["write", "consume"],
};

export const TOPIC_VERBS: readonly Verb[] = ["write", "read"];

/** The MQTT features that a role can deny to its clients. */
export const FEATURES = ["persistent", "will", "share", "retained", "qos2"] as const;
export type Feature = typeof FEATURES[number];

/** The subjects of `broker:` rules that grant something, each with its only verb. */
export const BROKER_VERBS = { sessions: "disconnect", amqp: "connect" } as const;
export type BrokerSubject = keyof typeof BROKER_VERBS;

/** The permissions on an AMQP queue or exchange. They have the same names as in RabbitMQ. */
export const AMQP_VERBS = ["configure", "write", "read"] as const;
export type AmqpVerb = typeof AMQP_VERBS[number];

export type Rule = ChannelRule | AmqpRule | TopicRule | BrokerRule | FeatureRule;

export interface ChannelRule {
  readonly kind: "channel";
  readonly place: Place;
  readonly channel: string;
  /** The filter as written in the file. It is undefined if the rule covers the whole channel. */
  readonly written: string | undefined;
  /**
   * The filters that the braces of `written` expand to, with `%u` and `%c` not yet replaced. The
   * list is empty if the rule covers the whole channel.
   */
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface TopicRule {
  readonly kind: "topic";
  /** True for a denial. It overrides every grant of its verbs, also on the topics of channels. */
  readonly deny: boolean;
  readonly place: Place;
  readonly written: string;
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface AmqpRule {
  readonly kind: "amqp";
  readonly place: Place;
  /** The pattern for the names of queues and exchanges, with `%u` not yet replaced. */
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

/** One entry under `users:`, which gives roles to a user name or a pattern. */
export interface UserEntry {
  readonly pattern: Pattern;
  readonly place: Place;
  readonly roles: readonly Role[];
  /** The patterns of the allowed client ids, as written. Undefined allows any client id. */
  readonly clientIds: readonly string[] | undefined;
  /**
   * The user's rate limits, which replace both broker-wide limits. If it is undefined, the
   * broker-wide limits apply.
   */
  readonly limits: PublishRates | undefined;
}

/**
 * The assignment of roles to users, either for one listener or for all listeners that the file does
 * not name.
 */
export interface Assignments {
  /** The `users:` entries in file order. */
  readonly entries: readonly UserEntry[];
  /** The entry for anonymous clients. If it is undefined, the pattern `*` applies to them. */
  readonly anonymous: UserEntry | undefined;
}

export interface AclDocument extends Assignments {
  /** The path of the ACL file. */
  readonly file: string;
  readonly roles: ReadonlyMap<string, Role>;
  /**
   * The assignments for single MQTT listeners, by listener name. They replace the top-level
   * assignments on those listeners.
   */
  readonly listeners: ReadonlyMap<string, Assignments>;
  /**
   * True with `wide_filters: narrow`, where every subscription is accepted but delivers only
   * readable topics.
   */
  readonly narrows: boolean;
  /** False with `implicit_amqp_rights: refuse`, where the absence of a rule grants nothing. */
  readonly implicitAmqpRights: boolean;
  /** Client ids whose session one user may take over from another. */
  readonly sharedClientIds: readonly Pattern[];
}
