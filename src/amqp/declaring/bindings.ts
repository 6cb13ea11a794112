import { type Binding, DEFAULT_EXCHANGE, Exchange } from "../exchanges/exchange.ts";
import { MATCH_MODES, matchMode } from "../exchanges/header_match.ts";
import { type AmqpRefusal, isRefusal, notFound, type ObjectKind, refuse, Reply } from "../reply.ts";
import { reviewBinding, reviewConsumersBehind } from "../revocation.ts";
import type { StoredPart, VirtualHost } from "../virtual_host.ts";
import { canonicalTable, encodeTable, type FieldTable } from "../wire/table.ts";
import {
  type Asker,
  channelQueue,
  DEFAULT_IS_FIXED,
  locked,
  noRoom,
  storeAbout,
} from "./common.ts";
import { DeferredWrite } from "./turns.ts";
import { isOwn } from "../owner.ts";

export interface BindRequest {
  readonly source: string;
  readonly kind: ObjectKind;
  readonly destination: string;
  readonly routingKey: string;
  readonly arguments: FieldTable;
}

export function bind(
  host: VirtualHost,
  request: BindRequest,
  asker: Asker,
): Promise<AmqpRefusal | undefined> {
  const attempt = () => {
    const binding = bindingOf(host, request, asker);
    if (isRefusal(binding)) return binding;
    const { exchange, destination, boundBy } = binding;
    const found = exchange.find(binding);
    const refusal = host.permissions.toBind(binding) ?? matchRefusal(binding);
    if (refusal !== undefined || found?.boundBy === boundBy) return refusal;
    if (found !== undefined && asker.keepsOwners) return undefined;
    const full = found ? undefined : noRoom(host);
    if (full !== undefined) return full;
    const retire = () => found ? host.formerBindings.retire(found) : [];
    const before = [...retire(), ...bindingWrites(host, "bind", binding)];
    if (before.length === 0 && host.formerBindings.made(binding).length === 0) {
      return apply(host, binding, found);
    }
    return new DeferredWrite(async () => {
      const failure = await storeAbout(host, destination, before);
      // A deletion of the source or destination during the write has also deleted the row.
      if (failure !== undefined || destination.deleted || exchange.deleted) return failure;
      // More messages may have passed with the earlier owner's rights during the write.
      const retired = retire();
      apply(host, binding, found);
      return storeAbout(host, destination, [...retired, ...host.formerBindings.made(binding)]);
    });
  };
  const object = `${request.kind} ${request.destination}`;
  return host.addInTurn({ object, needs: `exchange ${request.source}`, attempt });
}

/** The binding belongs to the user who bound it last. The ACL file may have been reloaded during a write. */
function apply(host: VirtualHost, binding: Binding, found: Binding | undefined): undefined {
  if (found === undefined) host.addBinding(binding);
  const bound = found ?? binding;
  bound.boundBy = binding.boundBy;
  bound.routedUpTo = undefined;
  reviewBinding(host, bound);
  reviewConsumersBehind(host, bound);
}

/** Succeeds even if the binding, its source or its destination does not exist. */
export function unbind(
  host: VirtualHost,
  request: BindRequest,
  asker: Asker,
): Promise<AmqpRefusal | undefined> {
  return host.inTurn(() => {
    const like = bindingOf(host, request, asker);
    if (isRefusal(like)) return like.code === Reply.NotFound ? undefined : like;
    const refusal = host.permissions.toUnbind(like);
    const found = like.exchange.find(like);
    if (refusal !== undefined || found === undefined) return refusal;
    // A user may remove its own binding, even if it could not create that binding again.
    const denied = isOwn(found.boundBy, asker.user) ? undefined : host.permissions.toBind(like);
    if (denied !== undefined) return denied;
    const stored = bindingWrites(host, "unbind", found);
    host.removeBindings([found], stored);
    return storeAbout(host, found.destination, stored);
  });
}

function bindingOf(host: VirtualHost, request: BindRequest, asker: Asker): Binding | AmqpRefusal {
  const { source, kind, destination: name, routingKey } = request;
  if (source === DEFAULT_EXCHANGE || name === DEFAULT_EXCHANGE) return DEFAULT_IS_FIXED;
  if (kind === "queue") {
    const refusal = host.jobQueues.has(name)
      ? channelQueue(name, "bound")
      : locked(host, name, asker);
    if (refusal !== undefined) return refusal;
  }
  const destination = (kind === "queue" ? host.queues : host.exchanges).get(name);
  if (destination === undefined) return notFound(kind, name, host.name);
  const exchange = host.exchanges.get(source);
  if (exchange === undefined) return notFound("exchange", source, host.name);
  const args = canonicalTable(request.arguments);
  return { exchange, destination, routingKey, args, boundBy: asker.user, suspended: false };
}

function matchRefusal({ exchange, args }: Binding): AmqpRefusal | undefined {
  if (exchange.type !== "headers" || MATCH_MODES.includes(matchMode(args))) return undefined;
  return refuse(
    Reply.PreconditionFailed,
    `Invalid x-match field value '${matchMode(args)}'; expected one of ${MATCH_MODES.join(", ")}`,
  );
}

/** A binding is saved only if its source exchange and its destination both survive a restart. */
export function bindingWrites(
  host: VirtualHost,
  change: "bind" | "unbind",
  of: Binding,
): StoredPart[] {
  const { exchange, destination: to, routingKey, boundBy } = of;
  if (!exchange.durable || !(to instanceof Exchange ? to.durable : to.stored)) return [];
  const destination = to instanceof Exchange ? to.name : to.id;
  const binding = {
    exchange: exchange.name,
    destination,
    routingKey,
    args: encodeTable(of.args),
    boundBy,
  };
  return [() => host.save({ change, binding })];
}
