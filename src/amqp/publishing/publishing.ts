import type { AmqpDropRow } from "../../storage/amqp.ts";
import type { StorageFailure } from "../../storage/contract.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE } from "../exchanges/exchange.ts";
import type { WithheldCopy } from "../exchanges/route_guard.ts";
import { route, RouteTrace } from "../exchanges/router.ts";
import { type AmqpMessage, bodyOf } from "../message.ts";
import { LONGEST_TTL_MS } from "../queues/arguments.ts";
import { type AmqpRefusal, isRefusal, notFound, placeOf, refuse, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { headersOf } from "../wire/headers.ts";
import { composeMessage, propertiesOf, type PropertyNotes } from "../wire/properties.ts";
import { encodeText } from "../wire/text.ts";
import { furtherKeys, MOST_FURTHER_KEYS } from "./further_keys.ts";
import { behindSuspendedBindings, isReadersBoundedQueue } from "./missed_copies.ts";
import { Publication } from "./publication.ts";

/** The identity of an AMQP publisher. */
export interface AmqpPublisher {
  /** The user whose permissions are checked. It is null for an operator, who needs none. */
  readonly user: string | null;
  /** The name that the client gave. It equals `user` if the listener checks names. */
  readonly claimedUser: string;
  /**
   * The address for the publisher's direct replies. It is undefined while the publisher does not
   * consume them.
   */
  readonly replyAddress: string | undefined;
}

/** A publish that has passed all checks and is ready for routing. */
export interface AcceptedPublish {
  readonly message: AmqpMessage;
  readonly notes: PropertyNotes;
  readonly keys: readonly string[];
  readonly user: string | null;
}

/**
 * The destinations outside AMQP, which receive some publishes besides or instead of AMQP queues.
 */
export interface Elsewhere {
  /**
   * Returns a refusal if a publish to `amq.topic` or to the default exchange may not be passed on.
   */
  objection(publish: AcceptedPublish): AmqpRefusal | undefined;
  /** Whether the routing key of a publish to the default exchange leads out of AMQP, and to no queue. */
  takes(publish: AcceptedPublish): boolean;
  /** Sets the publication's `handOver` if the message also goes to a destination outside AMQP. */
  claim(publication: Publication, user: string | null): void;
  /** Whether any destination outside AMQP receives a publication that `claim` has handled. */
  hasDestination(publication: Publication, user: string | null): boolean;
}

/**
 * Publishes messages to the virtual host in three steps: `accept` checks, `place` routes and
 * `submit` stores.
 */
export class Publishing {
  /**
   * True if the storage provider signalled backpressure at the last publish. Publishing connections
   * then stop reading.
   */
  saturated = false;

  constructor(private readonly host: VirtualHost, private readonly elsewhere: Elsewhere) {}

  /** Checks a publish without changing any state. */
  accept(
    message: AmqpMessage,
    notes: PropertyNotes,
    sender: AmqpPublisher,
  ): AcceptedPublish | AmqpRefusal {
    const refusal = propertyRefusal(notes, sender);
    if (refusal !== undefined) return refusal;
    const keys = notes.furtherKeys ? keysOf(message) : [message.routingKey];
    if (isRefusal(keys)) return keys;
    if (notes.directReply) {
      const properties = { ...propertiesOf(message), reply_to: encodeText(sender.replyAddress!) };
      message = composeMessage(message, properties, bodyOf(message));
    }
    const accepted = { message, notes, keys, user: sender.user };
    return this.#addressRefusal(accepted) ?? accepted;
  }

  /**
   * Checks a publish's permissions again at the commit, because rules and owners may have changed
   * meanwhile.
   */
  deniedSince(publish: AcceptedPublish): AmqpRefusal | undefined {
    const refusal = this.#addressRefusal(publish);
    return refusal?.code === Reply.AccessRefused ? refusal : undefined;
  }

  #addressRefusal(publish: AcceptedPublish): AmqpRefusal | undefined {
    const { host, elsewhere } = this;
    const { message: { exchange: name }, user } = publish;
    if (name === CROSSING_EXCHANGE) return elsewhere.objection(publish);
    if (name === DEFAULT_EXCHANGE) {
      let refusal = elsewhere.objection(publish);
      for (const key of this.#queueKeys(publish)) refusal ??= host.permissions.toSendTo(user, key);
      return refusal;
    }
    const exchange = host.exchanges.get(name);
    if (exchange === undefined) return notFound("exchange", name, host.name);
    if (!exchange.internal) return host.permissions.to(user, "write", "exchange", name);
    const place = placeOf("exchange", name, host.name);
    return refuse(Reply.AccessRefused, `cannot publish to internal ${place}`);
  }

  /** Returns the routing keys of a publish that are routed within AMQP. */
  #queueKeys(publish: AcceptedPublish): readonly string[] {
    return this.elsewhere.takes(publish) ? publish.keys.slice(1) : publish.keys;
  }

  /**
   * Routes a publish and reserves space in its queues. The caller must then call the publication's
   * `enqueue` or `withdraw`.
   */
  place(publish: AcceptedPublish): Publication {
    const { message, notes, user } = publish;
    const keys = this.#queueKeys(publish);
    const { host, elsewhere } = this;
    const publication = new Publication(message, notes, host);
    const guard = host.permissions.guard(user, message);
    const trace = new RouteTrace();
    const queues = route(host, message, keys, guard, undefined, trace);
    for (const queue of queues) publication.offer(queue);
    elsewhere.claim(publication, user);
    if (publication.full && (publication.entered || elsewhere.hasDestination(publication, user))) {
      publication.skipFull((queue) => isReadersBoundedQueue(host, { message, keys, guard }, queue));
    }
    if (trace.skipped) {
      const missing = behindSuspendedBindings(host, { message, keys, guard }, queues);
      for (const queue of missing) publication.miss(queue, "binding_suspended");
      // A subscriber that lost its right must not stop the publishers of a topic.
      publication.onlySuspended = missing.length > 0 && !publication.routed &&
        message.exchange !== CROSSING_EXCHANGE;
    }
    if (guard?.withheld !== undefined) {
      guard.report(host);
      if (!publication.routed) publication.denied = withheldRefusal(guard.withheld[0]);
    }
    return publication;
  }

  /** Stores a publication. Its outcome may be known before this returns. */
  submit(publication: Publication): void {
    const { provider } = this.host;
    if (publication.handOver !== undefined) publication.handOver();
    else if (publication.rows.length === 0) publication.settled(undefined);
    else provider.submit(publication);
    if (!provider.accepting) this.saturated = true;
  }

  /**
   * Stores publications and removals in one transaction, and returns the failure if there is one.
   * Publications that also go to MQTT are stored first, each in its own transaction. If one of
   * those fails, the rest is not tried.
   */
  async commit(publications: readonly Publication[], drops: readonly AmqpDropRow[]) {
    const crossing = publications.filter(({ handOver }) => handOver !== undefined);
    await Promise.all(crossing.map((publication) =>
      new Promise<void>((decided) => {
        publication.decided = decided;
        this.submit(publication);
      })
    ));
    for (const { outcome } of crossing) if (outcome !== "stored") return outcome;
    const own = publications.filter(({ handOver }) => handOver === undefined);
    const rows = [...drops, ...own.flatMap(({ rows }) => rows)];
    const bytes = own.reduce((sum, { bytes }) => sum + bytes, 0);
    const failure = await new Promise<StorageFailure | undefined>((settled) => {
      if (bytes === 0) settled(undefined);
      else this.host.provider.submit({ rows, bytes, settled });
    });
    for (const publication of own) publication.settled(failure);
    return failure;
  }
}

function withheldRefusal({ key, user }: WithheldCopy): AmqpRefusal {
  return refuse(
    Reply.AccessRefused,
    `the message would reach ${CROSSING_EXCHANGE}, where user '${user}' may not write '${key}'`,
  );
}

function propertyRefusal(notes: PropertyNotes, sender: AmqpPublisher): AmqpRefusal | undefined {
  const { expiration, userId } = notes;
  let detail: string | undefined;
  if (expiration !== undefined && !(/^\d+$/.test(expiration) && +expiration <= LONGEST_TTL_MS)) {
    detail =
      `invalid expiration '${expiration}': not 0 to ${LONGEST_TTL_MS} milliseconds in digits`;
  } else if (userId !== undefined && userId !== sender.claimedUser) {
    detail =
      `user_id property set to '${userId}' but authenticated user was '${sender.claimedUser}'`;
  } else if (notes.directReply && sender.replyAddress === undefined) {
    detail = "fast reply consumer does not exist";
  }
  return detail === undefined ? undefined : refuse(Reply.PreconditionFailed, detail);
}

function keysOf(message: AmqpMessage): string[] | AmqpRefusal {
  const headers = headersOf(message);
  const keys = [message.routingKey];
  for (const name of ["CC", "BCC"]) {
    const header = headers.get(name);
    if (header !== undefined && (header.type !== "A" || header.value.length > MOST_FURTHER_KEYS)) {
      return refuse(
        Reply.PreconditionFailed,
        `invalid message: unacceptable_type_in_header ${name}, which takes an array of up to ` +
          `${MOST_FURTHER_KEYS} routing keys`,
      );
    }
    keys.push(...furtherKeys(header));
  }
  return [...new Set(keys)];
}
