/** The types of a parsed and validated ACL file, before it is applied to any client. */
import type { Place } from "../../config/configuration.ts";
import type { PublishRates } from "../publish_rates.ts";
import type { Pattern } from "./pattern.ts";

/** An action that an ACL rule can allow on topics. */
export type Verb = "write" | "read" | "seek" | "delete" | "consume";

export type ChannelType = "append" | "latest" | "queue";

/**
 * The actions that an ACL rule can allow on a channel, by channel type. A channel is a configured
 * set of topics that the broker stores as a log (`append`), as the last message of each topic
 * (`latest`) or as jobs (`queue`). The actions are in display order.
 */
export const CHANNEL_VERBS: Readonly<Record<ChannelType, readonly Verb[]>> = {
  append: ["write", "read", "seek"],
  latest: ["write", "read", "delete"],
  queue: ["write", "consume"],
};

export const TOPIC_VERBS: readonly Verb[] = ["write", "read"];

/** The MQTT features that a role can deny to its clients. */
export const FEATURES = ["persistent", "will", "share", "retained", "qos2"] as const;
export type Feature = typeof FEATURES[number];

/**
 * The permissions that a `broker:` rule in the ACL file can give. `broker: sessions` can allow
 * `disconnect`, to disconnect other clients. `broker: amqp` can allow `connect`, to log in by AMQP.
 */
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
  /**
   * The rule's topic filter as written in the ACL file. It is undefined if the rule only names a
   * channel (a configured group of topics), and so applies to all topics in it.
   */
  readonly written: string | undefined;
  /**
   * The rule's topic filters, after alternatives in braces such as `{a,b}` are expanded. They still
   * contain the placeholders `%u` (user name) and `%c` (client id). The list is empty if the rule
   * applies to a whole channel (a configured group of topics).
   */
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface TopicRule {
  readonly kind: "topic";
  /**
   * True if the rule denies its actions instead of allowing them. A deny rule overrides every allow
   * rule, of any kind, for the same action and topic.
   */
  readonly deny: boolean;
  readonly place: Place;
  readonly written: string;
  readonly filters: readonly string[];
  readonly verbs: readonly Verb[];
}

export interface AmqpRule {
  readonly kind: "amqp";
  readonly place: Place;
  /**
   * The rule's pattern for queue and exchange names, as written in the ACL file. The user name
   * placeholder `%u` is not yet replaced.
   */
  readonly written: string;
  /**
   * The name pattern of the virtual hosts that this ACL rule applies to. If it is undefined, the
   * rule applies to the default host.
   */
  readonly vhost?: string;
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

/**
 * One entry under `users:` in the ACL file. It gives roles to one user name, or to all names that
 * match a pattern.
 */
export interface UserEntry {
  readonly pattern: Pattern;
  readonly place: Place;
  readonly roles: readonly Role[];
  /**
   * The patterns of the client ids that the user may connect with, as written in the ACL file.
   * Undefined allows any client id.
   */
  readonly clientIds: readonly string[] | undefined;
  /**
   * The user's publish rate limits. If they are set, they replace the broker-wide limits on both
   * messages and bytes per second.
   */
  readonly limits: PublishRates | undefined;
}

/**
 * The part of an ACL file that assigns roles to users. The file has one such part at the top level.
 * An MQTT listener can have its own, which replaces the top-level one.
 */
export interface Assignments {
  /** The `users:` entries in file order. */
  readonly entries: readonly UserEntry[];
  /**
   * The ACL entry for anonymous clients. If it is undefined, anonymous clients get the entry for
   * the user pattern `*`.
   */
  readonly anonymous: UserEntry | undefined;
}

export interface AclDocument extends Assignments {
  /** The path of the ACL file. */
  readonly file: string;
  readonly roles: ReadonlyMap<string, Role>;
  /**
   * The role assignments of individual MQTT listeners, by listener name. On such a listener, they
   * replace the ACL file's top-level assignments of roles to users.
   */
  readonly listeners: ReadonlyMap<string, Assignments>;
  /**
   * True if the ACL file sets `wide_filters: narrow`. The broker then accepts every subscription,
   * but delivers only the topics that the client may read.
   */
  readonly narrows: boolean;
  /**
   * True if users without `amqp:` rules get default permissions on queues and exchanges. The
   * setting `implicit_amqp_rights: refuse` makes it false.
   */
  readonly implicitAmqpRights: boolean;
  /**
   * The patterns of shared client ids. A user who connects with such an id may take over the MQTT
   * session of a different user.
   */
  readonly sharedClientIds: readonly Pattern[];
}
