import {
  DEFAULT_EXCHANGE,
  type Exchange,
  EXCHANGE_TYPES,
  isExchangeType,
} from "../exchanges/exchange.ts";
import { NAME } from "../queues/arguments.ts";
import { type AmqpRefusal, notFound, placeOf, refuse, Reply } from "../reply.ts";
import type { StoredPart, VirtualHost } from "../virtual_host.ts";
import type { Arguments } from "../wire/methods.ts";
import { canonicalTable, encodeTable, type FieldTable, textOf } from "../wire/table.ts";
import {
  type Asker,
  comparedArgument,
  DEFAULT_IS_FIXED,
  inequivalent,
  invalidArg,
  noRoom,
  onceStored,
  reservedName,
  store,
  storeAbout,
  unstorableName,
} from "./common.ts";

const ALTERNATE = "alternate-exchange";

export function declareExchange(
  host: VirtualHost,
  request: Omit<Arguments<"exchange.declare">, "noWait">,
  { user, keepsOwners }: Asker,
): Promise<AmqpRefusal | undefined> {
  const attempt = () => {
    const { exchange: name, type, durable, autoDelete, internal } = request;
    if (name === DEFAULT_EXCHANGE) return DEFAULT_IS_FIXED;
    const found = host.exchanges.get(name);
    if (request.passive) return found ? undefined : notFound("exchange", name, host.name);
    if (!isExchangeType(type)) {
      return refuse(
        Reply.NotImplemented,
        `exchange type '${type}' is not supported; supported: ${EXCHANGE_TYPES.join(", ")}`,
      );
    }
    const args = canonicalTable(request.arguments);
    const reserved = reservedName("exchange", name);
    // Declaring a predeclared exchange changes nothing, so it needs no permission.
    const denied = reserved ? undefined : host.permissions.to(user, "configure", "exchange", name);
    const refusal = denied ?? alternateRefusal(host, name, args, user);
    if (refusal !== undefined) return refusal;
    if (found !== undefined) {
      return inequivalent(placeOf("exchange", name, host.name), [
        ["type", type, found.type],
        ["durable", durable, found.durable],
        ["auto_delete", autoDelete, found.autoDelete],
        ["internal", internal, found.internal],
        comparedArgument(ALTERNATE, args, found.args),
      ]) ?? (keepsOwners ? undefined : takeOver(host, found, user));
    }
    const options = { type, autoDelete, internal, declaredBy: user };
    const exchange = { ...options, name, args: encodeTable(args) };
    const parts = durable ? [() => host.save({ change: "declare-exchange", exchange })] : [];
    return reserved ?? (durable ? unstorableName("exchange", name) : undefined) ?? noRoom(host) ??
      onceStored(parts, (): undefined => {
        host.addExchange(name, { ...options, durable, args });
        host.saved(host.exchanges.get(name)!);
      });
  };
  return host.addInTurn({ object: `exchange ${request.exchange}`, attempt });
}

/**
 * Makes `user` the owner if the old one may no longer write to the alternate exchange. Messages are
 * forwarded with the owner's permissions, so they would otherwise stay blocked.
 */
function takeOver(host: VirtualHost, found: Exchange, user: string | null) {
  const { name, type, durable, autoDelete, internal, args, declaredBy } = found;
  const alternate = textOf(args.get(ALTERNATE));
  if (declaredBy === user || !host.permissions.isAbandoned(declaredBy, alternate)) return undefined;
  const exchange = { name, type, autoDelete, internal, args: encodeTable(args), declaredBy: user };
  return onceStored(
    durable ? [() => host.save({ change: "declare-exchange", exchange })] : [],
    (): undefined => {
      found.declaredBy = user;
    },
    (parts) => storeAbout(host, found, parts),
  );
}

function alternateRefusal(host: VirtualHost, name: string, args: FieldTable, user: string | null) {
  const alternate = args.get(ALTERNATE);
  if (alternate === undefined) return undefined;
  if (!NAME.fits(alternate)) {
    return invalidArg(placeOf("exchange", name, host.name), ALTERNATE, `not ${NAME.wanted}`);
  }
  return host.permissions.to(user, "read", "exchange", name) ??
    host.permissions.to(user, "write", "exchange", textOf(alternate)!);
}

export function deleteExchange(
  host: VirtualHost,
  { exchange: name, ifUnused }: Omit<Arguments<"exchange.delete">, "noWait">,
  { user }: Asker,
): Promise<AmqpRefusal | undefined> {
  return host.inTurn(() => {
    if (name === DEFAULT_EXCHANGE) return DEFAULT_IS_FIXED;
    const refusal = reservedName("exchange", name) ??
      host.permissions.to(user, "configure", "exchange", name);
    const exchange = host.exchanges.get(name);
    if (refusal !== undefined || exchange === undefined) return refusal;
    if (ifUnused && exchange.bindingCount > 0) {
      return refuse(Reply.PreconditionFailed, `${placeOf("exchange", name, host.name)} in use`);
    }
    const stored: StoredPart[] = [];
    host.removeExchange(exchange, stored);
    return store(stored);
  });
}
