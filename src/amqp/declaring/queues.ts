import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE } from "../exchanges/exchange.ts";
import { route } from "../exchanges/router.ts";
import { GENERATED_PREFIX, REPLY_PREFIX } from "../permissions.ts";
import { CHECKED_ARGUMENTS, invalidArgument, policyOf } from "../queues/arguments.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { ConsumerSource } from "../queues/source.ts";
import { type AmqpRefusal, notFound, placeOf, refuse, Reply } from "../reply.ts";
import type { StoredPart, VirtualHost } from "../virtual_host.ts";
import type { Arguments } from "../wire/methods.ts";
import { composeMessage, DIRECT_REPLY } from "../wire/properties.ts";
import { NO_BYTES } from "../wire/reader.ts";
import {
  canonicalTable,
  EMPTY_TABLE,
  encodeTable,
  type FieldTable,
  textField,
  textOf,
} from "../wire/table.ts";
import {
  type Asker,
  channelQueue,
  comparedArgument,
  inequivalent,
  invalidArg,
  locked,
  lockedQueue,
  noRoom,
  onceStored,
  reservedName,
  store,
  storeAbout,
  unstorableName,
} from "./common.ts";

const GENERATED_NAME_BYTES = 16;

type DeclaredQueue = Pick<ConsumerSource, "name" | "messageCount" | "consumerCount">;

type Declare = Omit<Arguments<"queue.declare">, "noWait">;

/** A queue.declare for a `queue` channel must use these settings. */
const JOB_QUEUE = { exclusive: false, durable: true, autoDelete: false, args: EMPTY_TABLE };

export function declareQueue(
  host: VirtualHost,
  asked: Declare,
  asker: Asker,
): Promise<DeclaredQueue | AmqpRefusal> {
  const attempt = () => {
    const request = withDefaultType(host, asked);
    const name = request.queue || GENERATED_PREFIX + host.ids.token(GENERATED_NAME_BYTES);
    if (name === DIRECT_REPLY) return { name, messageCount: 0, consumerCount: 1 };
    if (name.startsWith(REPLY_PREFIX)) {
      return host.addressed(name) ?? notFound("queue", name, host.name);
    }
    if (request.passive) {
      return host.permissions.toCount(asker.user, name) ?? locked(host, name, asker) ??
        declared(host, name);
    }
    return argumentRefusal(host, name, request) ?? denied(host, name, request.arguments, asker) ??
      (host.source(name) === undefined
        ? create(host, name, request, asker)
        : difference(host, name, request, asker) ?? takeOver(host, name, asker) ??
          declared(host, name));
  };
  return host.addInTurn<DeclaredQueue | AmqpRefusal>({ object: `queue ${asked.queue}`, attempt });
}

function declared(host: VirtualHost, name: string): DeclaredQueue | AmqpRefusal {
  host.queues.get(name)?.used();
  return host.source(name) ?? notFound("queue", name, host.name);
}

/** Applies the host's default queue type. An existing queue keeps its type. */
function withDefaultType(host: VirtualHost, request: Declare): Declare {
  if (host.definitions.settings.default_queue_type !== "quorum") return request;
  const { queue, durable, exclusive, autoDelete, arguments: args } = request;
  const found = host.source(queue);
  const quorum = found === undefined || found.policy?.quorum === true;
  if (!quorum || args.has("x-queue-type") || queue === "" || !durable || exclusive || autoDelete) {
    return request;
  }
  return { ...request, arguments: new Map([...args, ["x-queue-type", textField("quorum")]]) };
}

function tooManyQueues(host: VirtualHost, name: string): AmqpRefusal | undefined {
  const most = host.definitions.limit("max-queues");
  return host.queues.size < most ? undefined : refuse(
    Reply.PreconditionFailed,
    `cannot declare queue '${name}': queue limit in vhost '${host.name}' (${most}) is reached`,
  );
}

function argumentRefusal(
  host: VirtualHost,
  name: string,
  request: Declare,
): AmqpRefusal | undefined {
  const { arguments: args } = request;
  const place = placeOf("queue", name, host.name);
  if (textOf(args.get("x-queue-type")) === "stream") {
    const detail = "x-queue-type stream is not supported; supported: classic, quorum";
    return refuse(Reply.NotImplemented, detail);
  }
  const invalid = invalidArgument(args);
  if (invalid !== undefined) return invalidArg(place, ...invalid);
  const { quorum, deadLetterExchange, deadLetterKey = "" } = policyOf(args);
  if (deadLetterExchange === DEFAULT_EXCHANGE && host.jobQueues.has(deadLetterKey)) {
    return channelQueue(deadLetterKey, "sent dead letters");
  }
  const notOfQuorum = Object.entries({
    "auto-delete": request.autoDelete,
    "exclusive-owner": request.exclusive,
    "non-durable": !request.durable,
    "server-named": request.queue === "",
  }).find(([, asked]) => quorum && asked);
  return notOfQuorum &&
    refuse(Reply.PreconditionFailed, `invalid property '${notOfQuorum[0]}' for ${place}`);
}

function denied(host: VirtualHost, name: string, args: FieldTable, { user }: Asker) {
  const { permissions } = host;
  if (host.jobQueues.has(name)) return permissions.toCount(user, name);
  const { deadLetterExchange: exchange, deadLetterKey: key } = policyOf(args);
  const refusal = permissions.to(user, "configure", "queue", name);
  if (refusal !== undefined || exchange === undefined) return refusal;
  return permissions.to(user, "read", "queue", name) ??
    permissions.toPassOn(user, exchange, key);
}

/** `x-queue-type: classic` is removed, because it is the default. */
function keptArguments(request: Declare): FieldTable {
  const args = new Map(request.arguments);
  if (textOf(args.get("x-queue-type")) === "classic") args.delete("x-queue-type");
  return canonicalTable(args);
}

function create(host: VirtualHost, name: string, request: Declare, asker: Asker) {
  const { durable, autoDelete, exclusive } = request;
  const stored = durable && !exclusive;
  const refusal = reservedName("queue", request.queue) ??
    (stored ? unstorableName("queue", name) : undefined) ?? tooManyQueues(host, name) ??
    noRoom(host);
  if (refusal !== undefined) return refusal;
  const args = keptArguments(request);
  const id = stored ? host.nextQueueId() : 0;
  const queue = { id, name, autoDelete, args: encodeTable(args), declaredBy: asker.user };
  return onceStored(stored ? [() => host.save({ change: "declare-queue", queue })] : [], () => {
    host.saved(
      host.addQueue(name, { ...queue, durable, args, owner: exclusive ? asker : undefined }),
    );
    return declared(host, name);
  });
}

/**
 * Makes `user` the owner if the old one may no longer publish the queue's dead letters. They are
 * published with the owner's permissions, so they would otherwise stay blocked.
 */
function takeOver(host: VirtualHost, name: string, { user, keepsOwners }: Asker) {
  const found = host.queues.get(name);
  if (found === undefined || found.declaredBy === user || keepsOwners) return undefined;
  const { id, autoDelete, args, declaredBy } = found;
  const policy = policyOf(args);
  const passes =
    host.permissions.isAbandoned(declaredBy, policy.deadLetterExchange, policy.deadLetterKey) ||
    deadLettersLackTopic(host, found, declaredBy) && !deadLettersLackTopic(host, found, user);
  if (!passes) return undefined;
  const queue = { id, name, autoDelete, args: encodeTable(args), declaredBy: user };
  return onceStored(
    found.stored ? [() => host.save({ change: "declare-queue", queue })] : [],
    () => {
      found.declaredBy = user;
      return declared(host, name);
    },
    (parts) => storeAbout(host, found, parts),
  );
}

/** Whether the queue's dead letters go to `amq.topic`, and `user` may write none of them there. */
function deadLettersLackTopic(host: VirtualHost, queue: AmqpQueue, user: string | null): boolean {
  const { deadLetterExchange: exchange, deadLetterKey: key } = policyOf(queue.args);
  const { permissions } = host;
  const guard = permissions.guardOf({ user, rules: permissions.rulesOf(user) }, false);
  if (exchange === undefined || guard === undefined) return false;
  if (key === undefined) return exchange === CROSSING_EXCHANGE && permissions.writesNoTopic(user);
  if (exchange === CROSSING_EXCHANGE) return !guard.entersTopics(user, [key], exchange);
  route(host, composeMessage({ exchange, routingKey: key }, {}, NO_BYTES), [key], guard);
  return guard.withheld?.some((copy) => copy.destination === CROSSING_EXCHANGE) ?? false;
}

function difference(host: VirtualHost, name: string, request: Declare, asker: Asker) {
  const queue = host.queues.get(name);
  if (queue !== undefined && queue.exclusive !== request.exclusive) return lockedQueue(host, name);
  const current = queue ?? JOB_QUEUE;
  const args = keptArguments(request);
  return locked(host, name, asker) ?? inequivalent(placeOf("queue", name, host.name), [
    ["exclusive", request.exclusive, current.exclusive],
    ["durable", request.durable, current.durable],
    ["auto_delete", request.autoDelete, current.autoDelete],
    ...CHECKED_ARGUMENTS.map((argument) => comparedArgument(argument, args, current.args)),
  ]);
}

/** Returns the number of messages that were ready. */
export function deleteQueue(
  host: VirtualHost,
  { queue: name, ifUnused, ifEmpty }: Omit<Arguments<"queue.delete">, "noWait">,
  asker: Asker,
): Promise<number | AmqpRefusal> {
  return host.inTurn(async () => {
    if (host.jobQueues.has(name)) return channelQueue(name, "deleted");
    const refusal = host.permissions.to(asker.user, "configure", "queue", name) ??
      locked(host, name, asker);
    const queue = host.queues.get(name);
    if (refusal !== undefined || queue === undefined) return refusal ?? 0;
    const place = placeOf("queue", name, host.name);
    if (ifUnused && queue.consumerCount > 0) {
      return refuse(Reply.PreconditionFailed, `${place} in use`);
    }
    if (ifEmpty && queue.messageCount + queue.dying.count > 0) {
      return refuse(Reply.PreconditionFailed, `${place} is not empty`);
    }
    const stored: StoredPart[] = [];
    const count = host.removeQueue(queue, stored);
    return await store(stored) ?? count;
  });
}

/**
 * Returns the number of messages removed. They leave storage in the background, and the caller must
 * wait for that before it replies.
 */
export function purgeQueue(
  host: VirtualHost,
  name: string,
  asker: Asker,
): Promise<number | AmqpRefusal> {
  return host.inTurn(() => {
    if (host.jobQueues.has(name)) return channelQueue(name, "purged");
    return host.permissions.toConsume(asker.user, name, true) ?? locked(host, name, asker) ??
      host.queues.get(name)?.purge() ?? notFound("queue", name, host.name);
  });
}

export function sourceFor(
  host: VirtualHost,
  name: string,
  asker: Asker,
): ConsumerSource | AmqpRefusal {
  return host.permissions.toConsume(asker.user, name) ?? locked(host, name, asker) ??
    host.source(name) ?? notFound("queue", name, host.name);
}
