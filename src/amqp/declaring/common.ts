import { StorageFailure } from "../../storage/contract.ts";
import {
  type AmqpRefusal,
  type ObjectKind,
  placeOf,
  refuse,
  Reply,
  storageRefusal,
} from "../reply.ts";
import type { BindingDestination } from "../exchanges/exchange.ts";
import type { StoredPart, VirtualHost } from "../virtual_host.ts";
import { type FieldTable, fieldText } from "../wire/table.ts";
import { memory } from "../../platform/memory/account.ts";
import { AMQP_BYTES, AMQP_OBJECTS, NO_AMQP_MEMORY } from "../memory_use.ts";
import { DeferredWrite } from "./turns.ts";

/** An AMQP connection, or an operator using the management API, whose `user` is null. */
export interface Asker {
  readonly user: string | null;
  /** Set by an import of definitions, which must not change the owner of an existing object. */
  readonly keepsOwners?: boolean;
}

const RESERVED_PREFIX = "amq.";

export const DEFAULT_IS_FIXED = refuse(
  Reply.AccessRefused,
  "the default exchange takes publishes only; every queue is bound to it by its name",
);

export function reservedName(kind: ObjectKind, name: string): AmqpRefusal | undefined {
  if (!name.startsWith(RESERVED_PREFIX)) return undefined;
  const detail = `${kind} name '${name}' begins with the reserved prefix '${RESERVED_PREFIX}'`;
  return refuse(Reply.AccessRefused, detail);
}

/** Databases and their tools end a name at a NUL. */
export function unstorableName(kind: ObjectKind, name: string): AmqpRefusal | undefined {
  if (!name.includes("\0")) return undefined;
  return refuse(Reply.PreconditionFailed, `the name of a durable ${kind} cannot contain NUL`);
}

export function channelQueue(name: string, what: string): AmqpRefusal {
  return refuse(
    Reply.AccessRefused,
    `'${name}' is a queue channel of the broker's configuration, which cannot be ${what}`,
  );
}

export function locked(host: VirtualHost, name: string, asker: Asker): AmqpRefusal | undefined {
  const owner = host.queues.get(name)?.owner;
  return owner === undefined || owner === asker ? undefined : lockedQueue(host, name);
}

export function lockedQueue(host: VirtualHost, name: string): AmqpRefusal {
  return refuse(
    Reply.ResourceLocked,
    `${placeOf("queue", name, host.name)} is exclusive to the connection that declared it, ` +
      "or was declared with another exclusive flag",
  );
}

export function invalidArg(place: string, name: string, why: string): AmqpRefusal {
  return refuse(Reply.PreconditionFailed, `invalid arg '${name}' for ${place}: ${why}`);
}

type Compared = readonly [name: string, received: unknown, current: unknown];

/** Refuses a repeated declaration that differs. `place` names the object in the error text. */
export function inequivalent(place: string, pairs: readonly Compared[]): AmqpRefusal | undefined {
  const [name, received, current] = pairs.find(([, a, b]) => a !== b) ?? [];
  if (name === undefined) return undefined;
  const shown = (value: unknown) => value === undefined ? "none" : `'${value}'`;
  return refuse(
    Reply.PreconditionFailed,
    `inequivalent arg '${name}' for ${place}: received ${shown(received)} but current is ${
      shown(current)
    }`,
  );
}

export function comparedArgument(
  name: string,
  received: FieldTable,
  current: FieldTable,
): Compared {
  const valueIn = (args: FieldTable) => args.has(name) ? fieldText(args.get(name)) : undefined;
  return [name, valueIn(received), valueIn(current)];
}

export function noRoom(host: VirtualHost): AmqpRefusal | undefined {
  const { maxObjects } = host.settings;
  if (host.deleted) return refuse(Reply.NotFound, `vhost '${host.name}' was deleted`);
  if (host.shared.countObjects() < maxObjects) {
    const admitted = memory.admits(AMQP_OBJECTS, AMQP_BYTES.object, "broker", AMQP_OBJECTS);
    return admitted ? undefined : NO_AMQP_MEMORY;
  }
  return refuse(
    Reply.ResourceError,
    `there are as many queues, exchanges and bindings as broker.amqp.max_objects allows ` +
      `(${maxObjects})`,
  );
}

/** Runs the writes in order. The caller waits for this before it replies to the client. */
export async function store(parts: readonly StoredPart[]): Promise<AmqpRefusal | undefined> {
  try {
    for (const part of parts) await part();
    return undefined;
  } catch (error) {
    if (!(error instanceof StorageFailure)) throw error;
    return storageRefusal(error);
  }
}

/** Like `store`, for the change of an existing object. */
export async function storeAbout(
  host: VirtualHost,
  object: BindingDestination,
  parts: readonly StoredPart[],
): Promise<AmqpRefusal | undefined> {
  const failure = await store(parts);
  if (parts.length > 0) host.saved(object);
  return failure;
}

/** Applies a change at once if it has no parts to store, and else after `write` has stored them. */
export function onceStored<T>(
  parts: readonly StoredPart[],
  apply: () => T,
  write = store,
): T | DeferredWrite<T | AmqpRefusal> {
  return parts.length === 0
    ? apply()
    : new DeferredWrite(async () => await write(parts) ?? apply());
}
