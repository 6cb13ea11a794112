import type { Patience } from "../../broker/publishing/patience.ts";
import type { AmqpDropRow } from "../../storage/contract/amqp.ts";
import type { StorageFailure } from "../../storage/contract.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE } from "../exchanges/exchange.ts";
import type { WithheldCopy } from "../exchanges/route_guard.ts";
import { route } from "../exchanges/router.ts";
import { RouteTrace } from "../exchanges/walk.ts";
import { type AmqpMessage, bodyOf } from "../message.ts";
import { LONGEST_TTL_MS } from "../queues/arguments.ts";
import { type AmqpRefusal, isRefusal, notFound, placeOf, refuse, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { headersOf } from "../wire/headers.ts";
import { composeMessage, propertiesOf, type PropertyNotes } from "../wire/properties.ts";
import { encodeText } from "../wire/text.ts";
import { withClientDeaths } from "./client_deaths.ts";
import { furtherKeys, MOST_FURTHER_KEYS } from "./further_keys.ts";
import { behindSuspendedBindings, isReadersBoundedQueue } from "./missed_copies.ts";
import { Publication } from "./publication.ts";
import { userOf } from "../owner.ts";

/** A transaction's messages go to MQTT this many at a time, which bounds their memory. */
const CROSSING_AT_ONCE = 4_096;

export interface AmqpPublisher {
  /** Null for an operator, who needs no permissions. */
  readonly user: string | null;
  /** The user name, which is unverified if the listener does not authenticate clients. */
  readonly claimedUser: string;
  /** Undefined while the publisher is not consuming from `amq.rabbitmq.reply-to`. */
  readonly replyAddress: string | undefined;
}

export interface AcceptedPublish {
  readonly message: AmqpMessage;
  readonly notes: PropertyNotes;
  readonly keys: readonly string[];
  readonly user: string | null;
}

/** Forwards publishes to receivers outside AMQP, in addition to AMQP queues or instead of them. */
export interface Elsewhere {
  /** Checks a publish to `amq.topic` or to the default exchange that may be forwarded to MQTT. */
  objection(publish: AcceptedPublish): AmqpRefusal | undefined;
  /** Whether a publish to the default exchange goes to an MQTT topic instead of a queue. */
  takes(publish: AcceptedPublish): boolean;
  /** Sets `publication.handOver` if the message must also be forwarded to MQTT. */
  claim(publication: Publication, publish: AcceptedPublish): void;
  /** Whether a forwarded message has any receiver. Call it only after `claim`. */
  hasDestination(publication: Publication, publish: AcceptedPublish): boolean;
  /** Only an `Elsewhere` that sets `handOver` has it. */
  newPatience?(): Patience;
}

/**
 * Publishes AMQP messages in three steps. `accept` validates a message, `place` routes it to
 * queues, and `submit` stores it.
 */
export class Publishing {
  /** Storage had too many pending writes at the last publish, so publishers stop reading. */
  saturated = false;

  constructor(private readonly host: VirtualHost, private readonly elsewhere: Elsewhere) {}

  /** Validates a message and checks the publisher's permissions, without changing any state. */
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
    if (this.host.permissions.deniesSomeReading) message = withClientDeaths(message);
    const accepted = { message, notes, keys, user: sender.user };
    return this.#addressRefusal(accepted) ?? accepted;
  }

  /** The ACL or the owner of a queue may have changed between a publish and its tx.commit. */
  deniedSince(publish: AcceptedPublish): AmqpRefusal | undefined {
    const refusal = this.#addressRefusal(publish);
    return refusal?.code === Reply.AccessRefused ? refusal : undefined;
  }

  #addressRefusal(publish: AcceptedPublish): AmqpRefusal | undefined {
    const { host, elsewhere } = this;
    const { message: { exchange: name }, user } = publish;
    const withheld = host.permissions.byStored(user, "write", "exchange", name);
    if (withheld !== undefined) return withheld;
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

  /** The main routing key is left out if it addresses an MQTT topic instead. */
  #queueKeys(publish: AcceptedPublish): readonly string[] {
    return this.elsewhere.takes(publish) ? publish.keys.slice(1) : publish.keys;
  }

  /** Reserves space in the queues. The caller must later enqueue or withdraw the publication. */
  place(publish: AcceptedPublish, mandatory: boolean, orderKey?: symbol): Publication {
    const { message, notes, user } = publish;
    const keys = this.#queueKeys(publish);
    const { host, elsewhere } = this;
    const publication = new Publication(message, notes, host);
    publication.mandatory = mandatory;
    publication.orderKey = orderKey;
    const guard = host.permissions.guard(user, message);
    const trace = new RouteTrace();
    const queues = route(host, message, keys, guard, undefined, trace);
    for (const queue of queues) publication.offer(queue);
    host.formerBindings.offered(trace);
    elsewhere.claim(publication, publish);
    if (
      publication.full && (publication.entered || elsewhere.hasDestination(publication, publish))
    ) {
      publication.skipFull((queue) => isReadersBoundedQueue(host, { message, keys, guard }, queue));
    }
    const hasRoute = publication.routed || publication.matchedElsewhere;
    if (trace.skipped) {
      const missing = behindSuspendedBindings(host, { message, keys, guard }, queues);
      for (const queue of missing) publication.miss(queue, "binding_suspended");
      // A subscriber that lost its right must not stop the publishers of a topic.
      publication.onlySuspended = missing.length > 0 && !hasRoute &&
        message.exchange !== CROSSING_EXCHANGE;
    }
    if (guard?.withheld !== undefined) {
      guard.report(host);
      if (!hasRoute) publication.denied = withheldRefusal(guard.withheld[0]);
    }
    return publication;
  }

  newPatience(): Patience {
    return this.elsewhere.newPatience!();
  }

  /** The publish may already have succeeded or failed when this function returns. */
  submit(publication: Publication): void {
    const { provider } = this.host;
    if (publication.handOver !== undefined) publication.handOver();
    else if (publication.rows.length === 0) publication.settled(undefined);
    else provider.submit(publication);
    if (!provider.accepting) this.saturated = true;
  }

  /**
   * Commits an AMQP transaction, and returns the failure if there is one. It works in two steps:
   *
   * 1. Messages that also go to MQTT are stored, each separately. A failure here ends the commit.
   * 2. One storage transaction stores the other messages and deletes the acknowledged ones
   *   (`drops`).
   */
  async commit(publications: readonly Publication[], drops: readonly AmqpDropRow[]) {
    const crossing = publications.filter(({ handOver }) => handOver !== undefined);
    for (let at = 0; at < crossing.length; at += CROSSING_AT_ONCE) {
      await Promise.all(
        crossing.slice(at, at + CROSSING_AT_ONCE).map((publication) =>
          new Promise<void>((decided) => {
            publication.decided = decided;
            this.submit(publication);
          })
        ),
      );
    }
    for (const { outcome } of crossing) if (outcome !== "stored") return outcome;
    const own = publications.filter(({ handOver }) => handOver === undefined);
    const rows = [...drops, ...own.flatMap(({ rows }) => rows)];
    const bytes = own.reduce((sum, { bytes }) => sum + bytes, 0);
    const failure = await new Promise<StorageFailure | undefined>((settled) => {
      if (!storesRows(own)) settled(undefined);
      else this.host.provider.submit({ rows, bytes, settled });
    });
    for (const publication of own) publication.settled(failure);
    return failure;
  }
}

/** Returns true if a commit of these publications writes to the provider of the AMQP queues. */
export function storesRows(publications: readonly Publication[]): boolean {
  return publications.some(({ handOver, bytes }) => handOver === undefined && bytes > 0);
}

function withheldRefusal({ key, user }: WithheldCopy): AmqpRefusal {
  return refuse(
    Reply.AccessRefused,
    `the message would reach ${CROSSING_EXCHANGE}, where user '${
      userOf(user)
    }' may not write '${key}'`,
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
