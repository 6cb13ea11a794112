import { isUtf8 } from "node:buffer";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { appended } from "../../platform/collections/appended.ts";
import {
  ChannelFull,
  isAtBound,
  isOutage,
  isUnavailable,
  type Provider,
  type StorageFailure,
  StorageUnavailable,
} from "../../storage/contract.ts";
import { type BorrowedMessage, type Headers, NO_PROPERTIES } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import {
  inProperties,
  isHiddenDeletion,
  PROPERTY_REFUSAL,
  TOPIC_REFUSAL,
} from "../control_characters.ts";
import type { ClaimedRetained } from "./claimed_retained.ts";
import { type Destination, setsValue } from "../destination.ts";
import { headersRefusal } from "../header_limits.ts";
import { admitsPublish, OUT_OF_MEMORY } from "../memory_use.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import { refusedPublish, reportControlCharacters } from "../refusals/refusing.ts";
import { channelOf, DROPPED, type Route } from "../routes.ts";
import { type Copies, type Copying, NO_COPIES, type Release, type Rights } from "./copies.ts";
import { DirectWay } from "./direct/direct_way.ts";
import { messageOf } from "./messages.ts";
import { ChannelRowPublication, LogRowPublication } from "./one_row.ts";
import { GoingAhead } from "./ordinary/going_ahead.ts";
import {
  type Accepted,
  type AcceptedMessage,
  awaitsNoAnswer,
  type Backpressure,
  type Destinations,
  homesOf,
  NO_BACKPRESSURE,
  type Pipeline,
  type PublishCallback,
  type PublishRequest,
} from "./pipeline.ts";
import { BroadcastPublication } from "./general/broadcast_publication.ts";
import { ChannelPublication } from "./general/channel_publication.ts";
import { Patience } from "./patience.ts";
import type { UnansweredPublishes } from "./unanswered.ts";
import { ValueWrites } from "./value_writes.ts";
import { WriteProbes } from "./write_probes.ts";

export type { PublishCallback, PublishRequest };

export const NO_GRANT: Refusal = {
  code: Reason.NotAuthorized,
  reason: "no grant to publish to this topic",
};

const REQUESTS_ONLY: Refusal = {
  code: Reason.TopicNameInvalid,
  reason: "a control topic takes requests of clients only",
};

const NOT_UTF8: Refusal = {
  code: Reason.PayloadFormatInvalid,
  reason: "the payload is not the UTF-8 its Payload Format Indicator says",
};

const NOBODY: readonly never[] = [];

const SENT_TO_NOBODY: Backpressure = { overloaded: undefined, fanOut: 0, payloadFree: true };

export const NOBODY_WAITS: PublishCallback = { answered: () => {} };

/** Is told of each accepted publish. */
interface PublishObserver {
  readonly published: (message: AcceptedMessage, clientId: string, isAmqp?: boolean) => void;
  isOutdated(retained: Pick<BorrowedMessage, "topic" | "payload">): boolean;
}

/** Retains a certificate of each Sparkplug birth. */
export interface CertificateKeeper {
  isBirth(message: Pick<BorrowedMessage, "topic" | "payload">): boolean;
  /** Like `Publisher.store`, but the answer also waits for the birth's certificate. */
  store(
    birth: Accepted,
    callback: PublishCallback,
    token: number,
    release: Release | undefined,
  ): Backpressure;
  /** Deletes the certificate on `topic`, and tells its subscribers. */
  remove(topic: string): Promise<Refusal | undefined>;
  /**
   * Erases the certificates whose own topic or whose birth matches `filter`, and counts them.
   * @throws StorageFailure
   */
  erase(filter: string): Promise<number>;
}

/**
 * Runs every publish through the same steps: the checks, `accept`, `store`. The publication that
 * `store` starts answers the publisher and delivers the message. A publish is never acknowledged
 * before it is stored, and the acknowledgement never waits for a subscriber's socket. The one exception
 * to both is `DirectWay`, where the acknowledgements of the subscribers take the place of the write.
 */
export class Publisher implements Pipeline {
  readonly values = new ValueWrites();
  /** The parts that get their own copies of messages: AMQP routing, tables and outbound bridges. */
  readonly copying: Copying[] = [];
  /** Is told of each new retained message or `latest` value, except that of a retried Will. */
  valueStored: ((topic: string) => void) | undefined;
  certificates: CertificateKeeper | undefined;
  claimed: Pick<ClaimedRetained, "removalBy" | "noteRetainedJob"> | undefined;
  readonly direct: DirectWay;
  readonly goingAhead: GoingAhead;
  #observer: PublishObserver | undefined;
  readonly #logHome: Provider;
  readonly #probes = new Map<Provider, WriteProbes>();

  constructor(protected readonly context: Context, readonly destinations: Destinations) {
    this.#logHome = this.homeOf(destinations.broadcastLog.store);
    this.goingAhead = new GoingAhead(context.clock);
    this.direct = new DirectWay(context, this, this.#logHome);
  }

  observe(observer: PublishObserver): void {
    this.#observer = observer;
  }

  /** Returns the `patience` for the callback of one connection. */
  newPatience(): Patience {
    const { clock, timers } = this.context;
    return new Patience(clock, timers, this.destinations.broadcast.order);
  }

  /** Returns true if another payload without the RETAIN flag is known to have followed a message. */
  isOutdated(retained: BorrowedMessage): boolean {
    return this.#observer?.isOutdated(retained) ?? false;
  }

  /**
   * Checks, stores and delivers a publish. A QoS 2 publish of an MQTT client takes these steps in
   * `ExactlyOnce` instead.
   * @param rules the publisher's ACL rules, or undefined to skip the ACL check
   */
  publish(
    request: PublishRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules?: ClientRules,
    route = this.destinations.routes.route(request.topic),
  ): Backpressure {
    const rights = rules && this.copying.length > 0
      ? { user: callback.user ?? "", rules }
      : undefined;
    let refusal = this.refusal(request, route, rules) ??
      (callback.promised ? undefined : this.noRoom(request, route, rights));
    const channel = channelOf(route);
    if (refusal === undefined) {
      this.admitted(request, route, clientId, callback.user);
      if (channel === undefined && request.qos > 0) refusal = this.leaseRefusal(request.topic);
      if (refusal !== undefined) this.hear(request, clientId, rules);
    }
    if (refusal !== undefined) {
      request.amqpCopies?.refused(false);
      this.refuse(request, clientId, callback, token, refusal);
      return NO_BACKPRESSURE;
    }
    if (channel === undefined && this.#isForNobody(request)) {
      this.countUnmatched();
      this.stored(undefined, request, callback, token, clientId);
      return SENT_TO_NOBODY;
    }
    const message = this.messageOf(request, channel, clientId);
    const accepted = this.accept(message, channel, rights, request);
    return this.store(request.review?.(accepted) ?? accepted, callback, token);
  }

  // --------------------------------------------------------------------------------------- checks

  /**
   * Returns the reason to refuse a publish before anything is stored, or undefined if it is
   * allowed. Every QoS and every kind of publisher goes through these checks in this order.
   * @param rules the publisher's ACL rules, or undefined to skip the ACL check
   */
  refusal(
    request: PublishRequest,
    route: Route,
    rules: ClientRules | undefined,
  ): Refusal | undefined {
    if (route.kind === "refused") return route.refusal;
    if (route.kind === "control") return REQUESTS_ONLY;
    if (rules !== undefined && !mayPublish(rules, request, route)) {
      this.reportMissingRule(request.topic, rules);
      return NO_GRANT;
    }
    return this.#propertiesRefusal(request) ?? this.#characterRefusal(request, route);
  }

  /** Call it for a publish that `rules` refuse. It raises a problem if only a `channel` rule is missing. */
  reportMissingRule(topic: string, rules: ClientRules): void {
    const { counters, clock } = this.context;
    const channel = this.destinations.routes.holder(topic);
    const missing = channel && rules.missingRule?.(topic, channel.name, "write");
    if (missing) counters.missingRules.refused(missing, clock.monotonic());
  }

  #propertiesRefusal(request: PublishRequest): Refusal | undefined {
    const { userProperties, payloadFormat } = request.properties;
    return (userProperties && headersRefusal(this.limitedHeaders(request), this.context.limits)) ??
      (payloadFormat === 1 && !isUtf8(request.payload) ? NOT_UTF8 : undefined);
  }

  protected limitedHeaders({ properties }: PublishRequest): Headers {
    return properties.userProperties!;
  }

  #characterRefusal(request: PublishRequest, route: Route): Refusal | undefined {
    if (!this.context.refusesControlCharacters) return undefined;
    if ("hasControlCharacter" in route && !deletes(request, route)) return TOPIC_REFUSAL;
    const { properties } = request;
    return inProperties(properties, properties.userProperties) ? PROPERTY_REFUSAL : undefined;
  }

  /**
   * Returns a refusal if there is no memory for a publish, or if one at QoS 1 or 2 must be copied
   * to a destination that is full, such as an AMQP queue.
   */
  noRoom(request: PublishRequest, route: Route, rights: Rights | undefined): Refusal | undefined {
    if (!admitsPublish(request, route, this.destinations.broadcast)) return OUT_OF_MEMORY;
    if (request.qos === 0 || request.amqpCopies || channelOf(route)?.kind === "queue") {
      return undefined;
    }
    for (const each of this.copying) {
      const refusal = each.noRoom?.(request, rights);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /** Without the lease, another broker may have taken over and accepted unknown subscribers. */
  leaseRefusal(topic: string): Refusal | undefined {
    if (!this.#logHome.unconfirmed) return undefined;
    return writeRefusal(
      new StorageUnavailable("failed", "the lease on the storage of sessions has run out"),
      this.#logHome,
      topic,
    );
  }

  /** Lets alerts judge a publish that storage keeps from `accept`, if it passes the checks. */
  hear(
    request: PublishRequest,
    clientId: string,
    rules: ClientRules | undefined,
    held?: BorrowedMessage,
  ): void {
    const route = this.destinations.routes.route(request.topic);
    const channel = channelOf(route);
    if (channel?.kind === "queue" || this.refusal(request, route, rules)) return;
    const message = held ?? this.messageOf(request, channel, clientId);
    for (const each of this.copying) each.heard?.(message, request);
  }

  admitted(
    request: PublishRequest,
    route: Route,
    clientId: string,
    user: string | undefined,
  ): void {
    const { context } = this;
    const { properties } = request;
    if (deletes(request, route)) context.counters.controlCharacters.delete(request.topic);
    else if (context.refusesControlCharacters) return;
    else if ("hasControlCharacter" in route || properties !== NO_PROPERTIES) {
      reportControlCharacters(context, request, properties.userProperties, clientId, user);
    }
  }

  // --------------------------------------------------------------------------------- destinations

  #isForNobody(request: PublishRequest): boolean {
    const { topic, retain, amqpCopies } = request;
    const { broadcast, shares } = this.destinations;
    return !retain && amqpCopies === undefined && this.copying.length === 0 &&
      broadcast.subscribers(topic).length === 0 && shares.matching(topic).length === 0 &&
      !this.certificates?.isBirth(request);
  }

  messageOf(
    request: PublishRequest,
    channel: Destination | undefined,
    clientId: string,
  ): BorrowedMessage {
    const message = messageOf(this.context, request, channel, clientId);
    if (request.retain && channel?.kind === "queue") {
      this.claimed?.noteRetainedJob(channel, message);
    }
    return message;
  }

  /** `request` is undefined if the message was held until its PUBREL. */
  accept(
    message: BorrowedMessage,
    channel: Destination | undefined,
    rights: Rights | undefined,
    request?: PublishRequest,
  ): Accepted {
    const { broadcast, shares } = this.destinations;
    const shown = !isHiddenDeletion(this.context, message);
    // A group reads an append channel itself, and a queue has no groups.
    const hasGroups = shown && (channel === undefined || channel.kind === "latest");
    return {
      message,
      channel,
      subscribers: shown && channel === undefined ? broadcast.subscribers(message.topic) : NOBODY,
      groups: hasGroups ? shares.matching(message.topic) : NOBODY,
      copies: this.copiesOf(message, channel, rights, request),
    };
  }

  protected copiesOf(
    message: BorrowedMessage,
    channel: Destination | undefined,
    rights: Rights | undefined,
    request: PublishRequest | undefined,
    copying = this.copying,
  ): readonly Copies[] {
    const given = request?.amqpCopies;
    let all = given && [given];
    // A job goes to exactly one worker, so it is never copied.
    for (const each of channel?.kind === "queue" ? NOBODY : copying) {
      const copies = each.copies(message, given === undefined ? "mqtt" : "amqp", rights, request);
      if (copies !== undefined) all = appended(all, copies);
    }
    return all ?? NO_COPIES;
  }

  // -------------------------------------------------------------------------------------- storing

  /** @param release the write that completes a QoS 2 exchange */
  store(
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
    release?: Release,
  ): Backpressure {
    const { certificates } = this;
    return certificates?.isBirth(accepted.message) && !accepted.isRepeat
      ? certificates.store(accepted, callback, token, release)
      : this.storeAlone(accepted, callback, token, release);
  }

  /** Starts the shortest publication that can store and deliver the message. */
  storeAlone(
    accepted: Accepted,
    callback: PublishCallback,
    token: number,
    release?: Release,
  ): Backpressure {
    const { message, channel, subscribers, groups, copies } = accepted;
    const { withheld } = callback;
    if (!withheld?.mayInclude(message.topic) && this.direct.take(accepted, callback, token)) {
      this.#observer?.published(message, message.clientId, callback.isAmqp);
      return { overloaded: undefined, fanOut: subscribers.length, payloadFree: true };
    }
    if (withheld && this.#holdsBack(accepted, callback, token)) return NO_BACKPRESSURE;
    if (channel !== undefined || message.retain || copies.length > 0 || release !== undefined) {
      this.direct.waiting.storeBefore(message.clientId);
    }
    const isPlain = groups.length === 0 && copies.length === 0 && release === undefined;
    if (channel !== undefined) {
      const removal = this.claimed?.removalBy(channel, message);
      if (removal !== undefined) accepted = { ...accepted, copies: [...copies, removal] };
      return isPlain && removal === undefined && !this.values.follows(message.topic)
        ? new ChannelRowPublication(this, channel, message, callback, token).submit()
        : new ChannelPublication(this, accepted, callback, token).submit(release);
    }
    const { broadcast, broadcast: { order } } = this.destinations;
    if (isPlain && !message.retain && subscribers.length > 0) {
      const audience = broadcast.audience(message, subscribers);
      if (audience.recipients.length > 0 && order.isOpen && !awaitsNoAnswer(callback)) {
        const home = this.#logHome;
        return new LogRowPublication(this, accepted, audience, callback, token, home).submit();
      }
      const key = callback.orderKey ?? message.clientId;
      const isInOrder = order.isIdle(key) && !order.wouldOvertake(message, key);
      if (audience.recipients.length === 0 && isInOrder) {
        callback.taken?.(message, 0);
        this.stored(undefined, message, callback, token);
        broadcast.deliverBorrowed(message, subscribers);
        return { overloaded: undefined, fanOut: subscribers.length, payloadFree: true };
      }
    }
    return new BroadcastPublication(this, accepted, callback, token, !!release).submit(release);
  }

  /**
   * Fails a publish that would overtake unanswered ones in their provider, and returns true then.
   * Nobody sends a QoS 0 message again, so that is stored if it can be.
   */
  #holdsBack(accepted: Accepted, callback: PublishCallback, token: number): boolean {
    const { message, channel, subscribers, groups, copies } = accepted;
    if (message.qos === 0) return false;
    const { broadcast, retained } = this.destinations;
    // A bridge may be heard without storage, unless the message would overtake one of its topic.
    const mayBypass = !callback.withheld!.mayInclude(message.topic);
    const homes = homesOf({
      channel,
      copies: copies.filter((each) => !(mayBypass && each.bypass)),
    });
    if (channel === undefined && message.retain) homes.push(this.homeOf(retained));
    const isKept = groups.some((group) => group.keeps(message)) ||
      broadcast.audience(message, subscribers).recipients.length > 0;
    if (isKept) homes.push(this.#logHome);
    for (const home of homes) {
      const failure = callback.withheld!.failureIn(home);
      if (failure === undefined) continue;
      for (const each of copies) {
        each.unstored?.();
        each.refused(false);
      }
      this.failed(message.topic, message.clientId, callback, token, failure, home);
      return true;
    }
    return false;
  }

  readonly probesOf = (provider: Provider): WriteProbes =>
    this.#probes.getOrInsertComputed(provider, () => new WriteProbes(this.context, provider));

  homeOf(store: { readonly channel: string }): Provider {
    const channel = this.destinations.routes.channel(store.channel);
    return channel?.provider ?? this.destinations.providerOf(store);
  }

  // -------------------------------------------------------------------------------------- answers

  refuse(
    request: { readonly topic: string },
    clientId: string,
    callback: PublishCallback,
    token: number,
    refusal: Refusal,
  ): void {
    const refused = {
      clientId,
      user: callback.user ?? "",
      topic: request.topic,
      address: callback.address,
    };
    if (refusal !== DROPPED && !callback.isOwn) refusedPublish(this.context, refused, refusal);
    callback.answered(token, refusal);
  }

  countUnmatched(): void {
    this.context.counters.broadcastUnmatched++;
  }

  stored(
    channel: Destination | undefined,
    message: AcceptedMessage,
    callback: PublishCallback,
    token: number,
    clientId = message.clientId ?? "",
  ): void {
    if (channel === undefined) this.context.counters.broadcastPublished++;
    else channel.published++;
    if (message.retain && channel?.kind === "append") channel.storedRetained(message.topic);
    if (setsValue(channel, message.retain) && !callback.retrying) this.valueStored?.(message.topic);
    this.#observer?.published(message, clientId, callback.isAmqp);
    if (channel === undefined && message.qos > 0) this.goingAhead.stored(message.topic, clientId);
    const { withheld } = callback;
    callback.answered(token, withheld && this.#overtakingValue(withheld, channel, message));
  }

  /**
   * A value that was under way when an older one failed may have been stored. It stays unanswered too,
   * or the topic would end on the older one when that is sent again.
   */
  #overtakingValue(
    withheld: UnansweredPublishes,
    channel: Destination | undefined,
    { topic, qos, retain }: AcceptedMessage,
  ): Refusal | undefined {
    if (qos === 0 || !setsValue(channel, retain) || !withheld.mayInclude(topic)) return undefined;
    const home = channel?.provider ?? this.homeOf(this.destinations.retained);
    const failure = withheld.failureIn(home);
    return failure && writeRefusal(failure, home, topic);
  }

  failed(
    topic: string,
    clientId: string,
    callback: PublishCallback,
    token: number,
    failure: StorageFailure,
    home: Provider,
    passedOn = false,
  ) {
    this.goingAhead.refused(topic, clientId);
    if (isAtBound(failure) && !(failure instanceof ChannelFull) && !callback.isOwn) {
      this.context.counters.refusedAtBound.set(home.name, this.context.clock.monotonic());
    }
    const refusal = { ...writeRefusal(failure, home, topic), ...passedOn && { passedOn } };
    this.refuse({ topic }, clientId, callback, token, refusal);
  }
}

/** Not for control topics or invalid ones. */
function mayPublish(
  rules: ClientRules,
  { topic, payload }: Pick<PublishRequest, "topic" | "payload">,
  route: Route,
): boolean {
  return rules.mayPublish(topic, channelOf(route)?.name, payload.byteLength === 0);
}

function deletes({ payload, retain }: PublishRequest, route: Route): boolean {
  return payload.length === 0 && setsValue(channelOf(route), retain);
}

export function writeRefusal(failure: StorageFailure, provider: Provider, topic: string): Refusal {
  const unavailable = isUnavailable(failure) && { unavailable: { provider, failure, topic } };
  return { ...storageRefusal(failure), ...unavailable };
}

export function storageRefusal(failure: StorageFailure): Refusal {
  return {
    code: failure.kind === "full" ? Reason.QuotaExceeded : Reason.ImplementationSpecificError,
    reason: failure.message,
    failure,
    ...isOutage(failure) && { storageAway: true },
  };
}
