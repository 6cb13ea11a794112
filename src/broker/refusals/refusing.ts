/**
 * Records each refused request in three places: a counter for its reason, a table of refused
 * clients, and a list of recent refusals.
 */
import type { OverRate, Spender } from "../../auth/publish_rates.ts";
import type { Log } from "../../platform/log/log.ts";
import type { Headers, Message } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { CONTROL_CHARACTER, inProperties } from "../control_characters.ts";
import { Reason, type ReasonCode, type Refusal, refusalName } from "./reason.ts";
import type { RefusalTrace } from "./recent_refusals.ts";
import { cutToBytes } from "./refused_clients.ts";

/** Clients choose the texts that are kept about a refusal, so their length must be limited. */
const LONGEST_TEXT_BYTES = 512;

/** In these cases, the broker closes a connection without rejecting any request of the client. */
const NO_REFUSALS: ReadonlySet<ReasonCode> = new Set([
  Reason.ServerShuttingDown,
  Reason.KeepAliveTimeout,
  Reason.SessionTakenOver,
  Reason.AdministrativeAction,
]);

interface RefusalSubject {
  readonly clientId: string;
  readonly user: string;
  readonly topic?: string;
  readonly address?: string;
}

/** Call it for a refusal that also holds up the sender's later messages. */
export function noteShutOut({ counters, clock }: Context, { code }: Refusal): void {
  const mayBeStorage = code === Reason.QuotaExceeded || code === Reason.ImplementationSpecificError;
  if (mayBeStorage) counters.shutOutAt = clock.monotonic();
}

/** The listener writes the log line. */
export function refusedConnection(context: Context, who: RefusalSubject, refusal: Refusal): void {
  if (NO_REFUSALS.has(refusal.code)) return;
  noteShutOut(context, refusal);
  const { counters, limits } = context;
  const { reason, lastSeen } = traceRefusal(context, "connection", who, refusal);
  counters.connectionsRefused.add(reason);
  counters.refusedClients.add(who.clientId, who.user, reason, lastSeen, limits.maxTopicLength);
}

/**
 * Used when the connection was refused before it could send a client id, for example in the TLS
 * handshake.
 */
export function refusedHandshake(context: Context, address: string, refusal: Refusal): void {
  traceRefusal(context, "connection", { clientId: "", user: "", address }, refusal);
}

export function refusedPublish(context: Context, who: RefusalSubject, refusal: Refusal): void {
  const { counters, log } = context;
  const { clientId, user, reason, lastSeen } = traceRefusal(context, "publish", who, refusal);
  counters.publishRefused.add(reason);
  counters.refusedPublishers.add(clientId, user, reason, lastSeen, LONGEST_TEXT_BYTES);
  log.warn("refused a publish", {
    client: who.clientId,
    topic: who.topic,
    code: refusal.code,
    reason: refusal.reason,
    ...user === "" ? {} : { user },
    ...refusal.limit === undefined ? {} : { limit: refusal.limit },
  });
}

export function traceRefusal(
  context: Context,
  what: RefusalTrace["what"],
  { clientId, user, topic = "", address = "" }: RefusalSubject,
  refusal: Refusal,
): RefusalTrace {
  const detail = refusal.cause ?? refusal.reason;
  return keepRefusal(context, {
    what,
    clientId,
    user,
    address,
    topic,
    reason: refusalName(refusal),
    detail,
  });
}

export function keepRefusal(
  { counters, clock }: Context,
  { what, clientId, user, address, topic, reason, detail }: Omit<RefusalTrace, "lastSeen">,
): RefusalTrace {
  const trace = {
    what,
    clientId: cutToBytes(clientId, LONGEST_TEXT_BYTES),
    user: cutToBytes(user, LONGEST_TEXT_BYTES),
    address,
    topic: cutToBytes(topic, LONGEST_TEXT_BYTES),
    reason,
    detail: cutToBytes(detail, LONGEST_TEXT_BYTES),
    lastSeen: clock.wall(),
  };
  counters.recentRefusals.add(trace);
  return trace;
}

/**
 * Normally the broker only reads more slowly from a client that exceeds its rate limit, but it
 * refuses the publish if the wait would be too long.
 */
export function rateRefusal({ limit, perSecond }: OverRate): Refusal {
  return {
    code: Reason.QuotaExceeded,
    reason: `this client is too far over its ${limit} (${perSecond} a second) to be waited for`,
    counted: "publish rate exceeded",
    limit,
  };
}

export function slowedPublisher(log: Log, { clientId, user }: Spender, over: OverRate): void {
  log.warn("a client is over its rate and is read more slowly", {
    client: clientId,
    user: user === "" ? undefined : user,
    limit: over.limit,
    value: over.perSecond,
  });
}

/** Reports a message that was not refused, but has a control character in one of its strings. */
export function reportControlCharacters(
  { counters, clock, log, refusesControlCharacters }: Context,
  { topic, properties }: Pick<Message, "topic" | "properties">,
  headers: Headers | undefined,
  clientId: string,
  user = "",
): void {
  const inTopic = CONTROL_CHARACTER.test(topic);
  if (!inTopic && !inProperties(properties, headers)) return;
  const part = inTopic ? "topic" : "property";
  if (!counters.controlCharacters.add({ topic, part, clientId, user, lastSeen: clock.wall() })) {
    return;
  }
  log.warn("a message has a control character, on which many clients disconnect", {
    topic,
    in: part,
    client: clientId,
    user: user === "" ? undefined : user,
    remedy: refusesControlCharacters
      ? "delete the stored message"
      : "broker.mqtt.control_characters: refuse",
  });
}
