import type { Limits } from "../../config/configuration.ts";
import type { StoredSubscription } from "../../storage/contract.ts";
import type { Headers, QoS } from "../../storage/record.ts";
import {
  filterFault,
  isFault,
  isSystem,
  levels,
  sharedInner,
  splitShared,
} from "../../topics/filter.ts";
import { parseDeclaration, type Partitions } from "../../topics/partition.ts";
import { unreadProperty } from "../session/delivery.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Channel } from "../channels/channel.ts";
import { MATCHING_TOPICS, QUEUE_FORM, queueNameIn } from "../../topics/queue_filter.ts";

export interface FilterRequest {
  readonly filter: string;
  readonly qos: QoS;
  readonly noLocal: boolean;
  readonly retainAsPublished: boolean;
  readonly retainHandling: 0 | 1 | 2;
}

const READ_PROPERTIES = ["saguin-filter", "saguin-deletions", "saguin-prefetch"];

/** MQTT cannot have more messages in flight. */
const MOST_PREFETCH = 65_535;

const SEEK_REPLY = /^\$saguin\/consumer\/[^/+#]+\/seek\/reply$/;

/** Thrown when a SUBSCRIBE as a whole is invalid, so that the connection must be closed. */
export class SubscribeProtocolError extends Error {
  constructor(readonly refusal: Refusal) {
    super(refusal.reason);
  }
}

/**
 * Validates the topic filters of a SUBSCRIBE. These checks do not depend on the client's existing
 * subscriptions.
 */
export class FilterAdmission {
  constructor(
    private readonly routes: Routes<Channel>,
    private readonly limits: Limits,
    private readonly systemTopics: {
      existFor(filter: string): boolean;
      stores(filter: string): boolean;
    },
  ) {}

  packet(
    userProperties: Headers | undefined,
  ): Refusal | { readonly partitions: Partitions | undefined; readonly prefetch?: number } {
    const unread = unreadProperty(userProperties, READ_PROPERTIES);
    if (unread !== undefined) {
      return {
        code: Reason.ImplementationSpecificError,
        reason: "a SUBSCRIBE carries a saguin- User Property that is not defined",
      };
    }
    const asked = (userProperties ?? []).filter(([name]) => name === "saguin-prefetch");
    const prefetch = asked.length === 0 ? undefined : Number(asked[0][1]);
    const valid = ([, text]: readonly string[]) =>
      /^[1-9]\d*$/.test(text) && +text <= MOST_PREFETCH;
    if (asked.length > 1 || !asked.every(valid)) {
      return {
        code: Reason.ImplementationSpecificError,
        reason: `saguin-prefetch is given once, as a whole number from 1 to ${MOST_PREFETCH}`,
      };
    }
    const declared = (userProperties ?? []).filter(([name]) => name === "saguin-filter");
    if (declared.length === 0) return { partitions: undefined, prefetch };
    const partitions = parseDeclaration(declared.map(([, value]) => value));
    if (isFault(partitions)) {
      return { code: Reason.ImplementationSpecificError, reason: partitions.fault };
    }
    return { partitions, prefetch };
  }

  /** @throws SubscribeProtocolError if the connection must be closed */
  filter(
    session: Session,
    asked: FilterRequest,
    partitions: Partitions | undefined,
  ): Refusal | { readonly qos: QoS } {
    const shared = splitShared(asked.filter);
    const decided = shared !== undefined
      ? this.#shared(session, asked, shared, partitions)
      : this.#plain(session, asked, partitions, false);
    if ("code" in decided || decided.qos < 2) return decided;
    return session.access?.rules.denies("qos2") ? { qos: 1 } : decided;
  }

  /**
   * @param inside true if the caller removed a `$share/<name>/` prefix. The filter then cannot
   *   subscribe to a work queue (`$saguin/queue/<name>`).
   */
  #plain(
    session: Session,
    asked: FilterRequest,
    partitions: Partitions | undefined,
    inside: boolean,
  ): Refusal | { readonly qos: QoS } {
    const { filter } = asked;
    const own = filter.startsWith("$saguin/");
    if (!own && levels(filter) > this.limits.maxTopicLevels) {
      return invalid(
        `the filter has more levels than limits.max_topic_levels (${this.limits.maxTopicLevels})`,
      );
    }
    const fault = filterFault(filter);
    if (fault !== undefined) {
      if (session.outbox.level === 4) throw new SubscribeProtocolError(invalid(fault));
      return invalid(fault);
    }
    if (!inside && (filter.startsWith(QUEUE_FORM) || filter === "$saguin/queue")) {
      return this.#queueForm(session, asked, partitions);
    }
    if (own || filter === "$saguin") {
      if (!inside && SEEK_REPLY.test(filter)) return { qos: asked.qos };
      return notAllowed("nothing is delivered under that topic of $saguin/");
    }
    const stored = this.systemTopics.stores(filter);
    if (isSystem(filter) && !stored && (inside || !this.systemTopics.existFor(filter))) {
      return notAllowed(
        this.systemTopics.existFor(filter)
          ? "$SYS is not shared"
          : "there is no $SYS tree; broker.mqtt.sys_interval turns it on",
      );
    }
    const queue = inside ? undefined : this.routes.insideQueue(filter);
    if (queue !== undefined) {
      return invalid(
        `the filter lies inside queue ${queue.name}; its workers subscribe to ${QUEUE_FORM}${queue.name}`,
      );
    }
    return { qos: asked.qos };
  }

  #shared(
    session: Session,
    asked: FilterRequest,
    shared: NonNullable<ReturnType<typeof splitShared>>,
    partitions: Partitions | undefined,
  ): Refusal | { readonly qos: QoS } {
    if (session.access?.rules.denies("share")) {
      const denied = {
        code: Reason.SharedSubscriptionsNotSupported,
        reason: "the roles of this client deny shared subscriptions",
      };
      // Only an MQTT 5 client was told in its CONNACK that shared subscriptions are unavailable.
      if (session.outbox.level === 4) return denied;
      throw new SubscribeProtocolError(denied);
    }
    if (isFault(shared)) return invalid(shared.fault);
    if (asked.noLocal) {
      throw new SubscribeProtocolError({
        code: Reason.ProtocolError,
        reason: "No Local on a shared subscription (MQTT-3.8.3-4)",
      });
    }
    const inner = this.#plain(session, { ...asked, filter: shared.filter }, undefined, true);
    if ("code" in inner) return inner;
    if (partitions === undefined) return inner;
    return {
      code: Reason.ImplementationSpecificError,
      reason:
        "saguin-filter does not apply to a shared subscription: the broker picks the member, " +
        "by topic if the ShareName ends in :ordered",
    };
  }

  #queueForm(
    session: Session,
    asked: FilterRequest,
    partitions: Partitions | undefined,
  ): Refusal | { readonly qos: QoS } {
    const channel = this.routes.channel(queueNameIn(asked.filter));
    const onPuback = channel?.kind === "queue" && channel.policy.doneOn === "puback";
    if (channel?.kind !== "queue" || (asked.filter.endsWith(MATCHING_TOPICS) && !onPuback)) {
      const name = asked.filter.slice(QUEUE_FORM.length);
      return invalid(`${QUEUE_FORM}<queue> names exactly one queue, and ${name} is none`);
    }
    if (session.outbox.level === 4 && !onPuback) {
      return invalid("a queue is consumed with MQTT 5 only");
    }
    if (asked.noLocal) {
      return invalid(`take No Local off ${asked.filter}: a queue serves whoever is free`);
    }
    if (partitions !== undefined) {
      return {
        code: Reason.ImplementationSpecificError,
        reason: "saguin-filter does not apply to a queue: the broker picks the worker",
      };
    }
    if (asked.qos === 0) {
      return {
        code: Reason.ImplementationSpecificError,
        reason: "a queue is consumed at QoS 1",
      };
    }
    return { qos: 1 };
  }

  /**
   * Returns undefined if the current configuration still allows a stored subscription. The limits
   * on topic levels and on the number of filters are not checked again.
   */
  refusalNow(session: Session, { filter, qos, noLocal }: StoredSubscription): Refusal | undefined {
    const inner = sharedInner(filter);
    if (inner !== undefined) return this.#reserved(inner);
    const queued = this.#reserved(filter);
    if (queued === undefined) {
      const queue = this.routes.insideQueue(filter);
      return queue === undefined
        ? undefined
        : invalid(`the filter lies inside queue ${queue.name}`);
    }
    if (SEEK_REPLY.test(filter)) return undefined;
    if (!filter.startsWith(QUEUE_FORM)) return queued;
    const asked = { filter, qos, noLocal, retainAsPublished: false, retainHandling: 0 as const };
    const decided = this.#queueForm(session, asked, undefined);
    return "code" in decided ? decided : undefined;
  }

  #reserved(filter: string): Refusal | undefined {
    const reserved = filter.startsWith("$saguin/") || filter === "$saguin";
    return reserved ? notAllowed("nothing is delivered under that topic") : undefined;
  }
}

export function isShared(filter: string): boolean {
  return filter.startsWith("$share/");
}

export function isPlain(filter: string): boolean {
  return !filter.startsWith("$saguin/") && !isShared(filter);
}

function invalid(reason: string): Refusal {
  return { code: Reason.TopicFilterInvalid, reason };
}

function notAllowed(reason: string): Refusal {
  return { code: Reason.NotAuthorized, reason };
}
