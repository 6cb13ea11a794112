import type { ClientRules } from "../../auth/acl/client_rules.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import {
  isOutage,
  type Provider,
  type PublishEntry,
  StorageFailure,
} from "../../storage/contract.ts";
import {
  type Headers,
  type Message,
  NO_HEADERS,
  NO_PROPERTIES,
  type PublishProperties,
  utf8Length,
} from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { type Copies, type Copying, NO_COPIES, type Release, type Rights } from "./copies.ts";
import { publishedHeaders, RESERVED_PREFIX } from "../session/delivery.ts";
import { BroadcastPublication, ChannelPublication, GroupedPublication } from "./publications.ts";
import { arrivalOf, type Relays } from "./relays.ts";
import { ValueWrites } from "./value_writes.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import { refusedPublish } from "../refusals/refusing.ts";
import { DROPPED, type Route } from "../routes.ts";
import type { ShareGroup } from "../share/group.ts";
import type { Destination } from "../destination.ts";
import type { Destinations, Pipeline, PublishCallback, PublishRequest } from "./pipeline.ts";

export type { PublishCallback, PublishRequest };

/** The topic is valid, but the client may not write there. */
export const NO_GRANT: Refusal = {
  code: Reason.NotAuthorized,
  reason: "no grant to publish to this topic",
};

const REQUESTS_ONLY: Refusal = {
  code: Reason.TopicNameInvalid,
  reason: "a control topic takes requests of clients only",
};

const NO_GROUPS: readonly ShareGroup[] = [];

/** An answer nobody waits for: QoS 0. */
export const NOBODY_WAITS: PublishCallback = { answered: () => {} };

/**
 * The one pipeline of a publish: admit, route, store, acknowledge, deliver. Nothing
 * is answered before it is stored, and nobody else's socket is on the way to an answer.
 */
export class Publisher implements Pipeline {
  /** The provider that stopped accepting at the last publish; a listener clears it and stops reading. */
  saturated: Provider | undefined;
  readonly values = new ValueWrites();
  /** Subscribers that broadcasts had since a listener last set it to 0, which looks at its clock then. */
  reached = 0;
  /** Whoever takes copies of what is published; where nobody does, that is all it costs. */
  readonly copying: Copying[] = [];
  /** Sees each accepted publish. The payload is valid during the call only. */
  onPublish: { published(topic: string, payload: Uint8Array): void } | undefined;
  readonly #utf8 = new TextDecoder("utf-8", { fatal: true });
  #sessionHome: Provider | undefined;

  constructor(
    private readonly context: Context,
    readonly destinations: Destinations,
    readonly relays: Relays,
  ) {}

  /**
   * Why a publish is refused before anything is stored, whatever its QoS and whoever makes it: the one
   * order of checks. `rules`: what an ACL file lets the publisher do; undefined asks nothing.
   */
  refusal(
    request: PublishRequest,
    route: Route,
    rules: ClientRules | undefined,
  ): Refusal | undefined {
    if (route.kind === "refused") return route.refusal;
    if (route.kind === "control") return REQUESTS_ONLY;
    if (rules !== undefined && !mayPublish(rules, request, route)) return NO_GRANT;
    return this.#packetRefusal(request);
  }

  /** Why a publish that is to be acknowledged cannot be, for want of room for one of its copies. */
  noRoom(request: PublishRequest, route: Route, rights: Rights | undefined): Refusal | undefined {
    if (request.qos === 0 || route.kind === "channel" && route.channel.kind === "queue") {
      return undefined;
    }
    for (const each of this.copying) {
      const refusal = each.noRoom?.(request, rights);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #packetRefusal(request: PublishRequest): Refusal | undefined {
    const { userProperties } = request.properties;
    if (userProperties !== undefined) {
      const refusal = this.#headersRefusal(request.arrival?.headers ?? userProperties);
      if (refusal !== undefined) return refusal;
    }
    if (request.properties.payloadFormat === 1) {
      try {
        this.#utf8.decode(request.payload);
      } catch {
        return {
          code: Reason.PayloadFormatInvalid,
          reason: "the payload is not the UTF-8 its Payload Format Indicator says",
        };
      }
    }
    return undefined;
  }

  #headersRefusal(headers: Headers): Refusal | undefined {
    const { maxHeaderCount, maxHeaderBytes } = this.context.limits;
    if (headers.length > maxHeaderCount) {
      return {
        code: Reason.QuotaExceeded,
        reason: `more User Properties than limits.max_header_count (${maxHeaderCount})`,
        limit: "max_header_count",
      };
    }
    let bytes = 0;
    for (const [name, value] of headers) bytes += utf8Length(name) + utf8Length(value);
    if (bytes <= maxHeaderBytes) return undefined;
    return {
      code: Reason.QuotaExceeded,
      reason: `User Properties larger than limits.max_header_bytes (${maxHeaderBytes})`,
      limit: "max_header_bytes",
    };
  }

  /** The message of a channel record: every reserved name out, the id lifted or made. */
  channelMessage(channel: Destination, request: PublishRequest, clientId: string): Message {
    if (channel.kind === "queue" && request.retain) channel.retainIgnored++;
    const retain = request.retain && channel.kind !== "queue";
    const { headers, messageId } = publishedHeaders(request.properties.userProperties);
    return this.#message(
      request,
      clientId,
      retain,
      headers,
      messageId ?? this.context.ids.messageId(),
    );
  }

  /** The message of a broadcast: forwarded as it arrived, less reserved names but its id. */
  broadcastMessage(request: PublishRequest, clientId: string): Message {
    const { userProperties } = request.properties;
    if (userProperties === undefined) {
      return this.#message(request, clientId, request.retain, NO_HEADERS, "");
    }
    const { messageId } = publishedHeaders(userProperties);
    const headers = userProperties.filter(([name]) =>
      !name.startsWith(RESERVED_PREFIX) || (name === "saguin-id" && messageId !== undefined)
    );
    return this.#message(request, clientId, request.retain, headers, messageId ?? "");
  }

  #message(
    request: PublishRequest,
    clientId: string,
    retain: boolean,
    headers: Headers,
    messageId: string,
  ): Message {
    return {
      messageId: messageId === "" && this.relays.active ? this.context.ids.messageId() : messageId,
      topic: request.topic,
      timestamp: this.#now(),
      headers,
      properties: request.properties === NO_PROPERTIES
        ? NO_PROPERTIES
        : storedProperties(request.properties),
      payload: request.payload,
      retain,
      bridge: (request.arrival ?? arrivalOf(request))?.mark ?? "",
      clientId,
      qos: request.qos,
      groupCopy: false,
      onlyFor: "",
    };
  }

  /** One reading of the clock a millisecond: a batch shares its receipt time. */
  #now(): Nanoseconds {
    return this.context.clock.wall();
  }

  /**
   * Stores and delivers a publish at QoS 0 or 1, or an in-process one at any QoS. `rules`: what
   * an ACL file lets the publisher do; undefined asks nothing. `copies`: those that come with it, where
   * it crosses over from AMQP.
   */
  publish(
    request: PublishRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules?: ClientRules,
    copies?: Copies,
  ): void {
    const arrival = request.arrival ?? (copies === undefined ? arrivalOf(request) : undefined);
    if (arrival === undefined) {
      return this.#publish(request, clientId, callback, token, rules, copies);
    }
    const { topic, payload, retain, properties } = request;
    // A link between two of these brokers carries QoS 2 as QoS 1, and knows repeats by their id.
    const qos = arrival.qos === 2 && request.qos === 1 && !rules?.denies("qos2") ? 2 : request.qos;
    const relayed = { topic, payload, qos, retain, properties, arrival };
    const refusal = this.refusal(relayed, this.destinations.routes.route(topic), rules);
    if (refusal !== undefined) return this.refuse(relayed, clientId, callback, token, refusal);
    this.relays.take(
      callback,
      relayed,
      arrival,
      (refusal) => callback.answered(token, refusal),
      (answer) =>
        this.#publish(
          relayed,
          clientId,
          { user: callback.user, answered: (_, refusal) => answer(refusal) },
          0,
          rules,
        ),
    );
  }

  #publish(
    request: PublishRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules?: ClientRules,
    copies?: Copies,
  ): void {
    const route = this.destinations.routes.route(request.topic);
    const rights = rules && this.copying.length > 0
      ? { user: callback.user ?? "", rules }
      : undefined;
    const refusal = this.refusal(request, route, rules) ??
      (copies !== undefined || callback.promised ? undefined : this.noRoom(request, route, rights));
    if (refusal !== undefined) {
      copies?.refused(false);
      return this.refuse(request, clientId, callback, token, refusal);
    }
    if (route.kind === "channel") {
      this.#toChannel(route.channel, request, clientId, callback, token, copies, rights);
    } else this.#toBroadcast(request, clientId, callback, token, copies, rights);
  }

  #toChannel(
    channel: Destination,
    request: PublishRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    given: Copies | undefined,
    rights: Rights | undefined,
  ): void {
    const message = this.channelMessage(channel, request, clientId);
    const groups = this.#groupsOver(channel, message.topic);
    const copies = this.copies(message, channel, rights, given);
    const plain = groups.length === 0 && copies.length === 0 && !this.values.follows(message.topic);
    const publication = plain
      ? new ChannelPublication(this, channel, message, callback, token)
      : new GroupedPublication(this, channel, message, groups, callback, token, copies);
    publication.submit();
  }

  /** Shared groups that get records of `channel` as they come. They read an append channel, and get no jobs. */
  #groupsOver(channel: Destination, topic: string): readonly ShareGroup[] {
    const { shares } = this.destinations;
    return shares.isEmpty || channel.kind !== "latest" ? NO_GROUPS : shares.matching(topic);
  }

  #toBroadcast(
    request: PublishRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    given: Copies | undefined,
    rights: Rights | undefined,
  ): void {
    const { broadcast, broadcastLog, shares } = this.destinations;
    // Sessions that are owed it may have subscribed at the broker that took over.
    if (request.qos > 0 && (this.#sessionHome ??= this.homeOf(broadcastLog.store)).unconfirmed) {
      given?.refused(false);
      const failure = new StorageFailure(
        "failed",
        "the lease on the storage of sessions has run out",
      );
      return this.failed(request.topic, clientId, callback, token, failure);
    }
    const subscribers = broadcast.subscribers(request.topic);
    this.reached += subscribers.length;
    const groups = shares.matching(request.topic);
    const unmatched = subscribers.length === 0 && groups.length === 0 && !request.retain;
    if (unmatched && given === undefined && this.copying.length === 0) {
      this.countUnmatched();
      return this.stored(undefined, request, callback, token);
    }
    const message = this.broadcastMessage(request, clientId);
    const copies = this.copies(message, undefined, rights, given);
    new BroadcastPublication(this, message, subscribers, groups, callback, token, copies).submit();
  }

  /** The copies of a message: `given` where it came over from AMQP, and those of whoever takes some. */
  copies(
    message: Message,
    channel: Destination | undefined,
    rights: Rights | undefined,
    given?: Copies,
  ): readonly Copies[] {
    if (this.copying.length === 0 && given === undefined) return NO_COPIES;
    const all = given === undefined ? [] : [given];
    // A job is for one worker and nobody else.
    if (channel?.kind === "queue") return all;
    const origin = given === undefined ? "mqtt" : "amqp";
    for (const each of this.copying) {
      const copies = each.copies(message, origin, rights);
      if (copies !== undefined) all.push(copies);
    }
    return all;
  }

  /** Publishes a message that was admitted and held at its PUBLISH. `channel`: undefined for a broadcast. */
  publishHeld(
    channel: Destination | undefined,
    message: Message,
    release: Release,
    callback: PublishCallback,
    rights: Rights | undefined,
  ): void {
    const { broadcast, shares } = this.destinations;
    const { topic } = message;
    const copies = this.copies(message, channel, rights)
      .filter(({ permanent, provider }) => !(permanent && release.copiedTo.includes(provider)));
    if (channel === undefined) {
      const subscribers = broadcast.subscribers(topic);
      const groups = shares.matching(topic);
      new BroadcastPublication(this, message, subscribers, groups, callback, 0, copies).submit(
        release,
      );
    } else {
      const groups = this.#groupsOver(channel, topic);
      new GroupedPublication(this, channel, message, groups, callback, 0, copies).submit(release);
    }
  }

  /** The provider that keeps a row's store. */
  homeOf(store: { readonly channel: string }): Provider {
    const channel = this.destinations.routes.channel(store.channel);
    return channel?.provider ?? this.destinations.providerOf(store);
  }

  /** Hands an entry to its provider; a listener hears of one that wants no more for now. */
  submit(provider: Provider, entry: PublishEntry): void {
    provider.submit(entry);
    if (!provider.accepting) this.saturated = provider;
  }

  // -------------------------------------------------------------------------------------- answers

  refuse(
    request: { readonly topic: string },
    clientId: string,
    callback: PublishCallback,
    token: number,
    refusal: Refusal,
  ): void {
    const refused = { clientId, user: callback.user ?? "", topic: request.topic };
    if (refusal !== DROPPED) refusedPublish(this.context, refused, refusal);
    callback.answered(token, refusal);
  }

  /** A publish into `channel`, or a broadcast, was accepted. */
  countStored(channel: Destination | undefined): void {
    if (channel === undefined) this.context.counters.broadcastPublished++;
    else channel.published++;
  }

  /** A broadcast was accepted that nobody is subscribed to. */
  countUnmatched(): void {
    this.context.counters.broadcastUnmatched++;
  }

  /** A publish that was stored: answer first, then deliver. */
  stored(
    channel: Destination | undefined,
    message: Pick<PublishRequest, "topic" | "payload">,
    callback: PublishCallback,
    token: number,
  ): void {
    this.countStored(channel);
    this.onPublish?.published(message.topic, message.payload);
    callback.answered(token, undefined);
  }

  failed(
    topic: string,
    clientId: string,
    callback: PublishCallback,
    token: number,
    failure: StorageFailure,
    passedOn = false,
  ) {
    const refusal = { ...storageRefusal(failure), ...passedOn && { passedOn } };
    this.refuse({ topic }, clientId, callback, token, refusal);
  }
}

/** Asked of a route that leads somewhere. */
export function mayPublish(
  rules: ClientRules,
  { topic, payload }: Pick<PublishRequest, "topic" | "payload">,
  route: Route,
): boolean {
  const channel = route.kind === "channel" ? route.channel.name : undefined;
  return rules.mayPublish(topic, channel, payload.byteLength === 0);
}

/** What a publisher is told of a storage failure. */
export function storageRefusal(failure: StorageFailure): Refusal {
  return {
    code: failure.kind === "full" ? Reason.QuotaExceeded : Reason.ImplementationSpecificError,
    reason: failure.message,
    ...isOutage(failure) && { storageAway: true },
  };
}

/** The five properties a record keeps, whatever else the packet carried. */
function storedProperties(properties: PublishProperties): PublishProperties {
  const { contentType, responseTopic, correlationData, payloadFormat, messageExpiry } = properties;
  const stored: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {};
  if (contentType !== undefined) stored.contentType = contentType;
  if (responseTopic !== undefined) stored.responseTopic = responseTopic;
  if (correlationData !== undefined) stored.correlationData = correlationData.slice();
  if (payloadFormat !== undefined) stored.payloadFormat = payloadFormat;
  if (messageExpiry !== undefined) stored.messageExpiry = messageExpiry;
  return stored;
}
