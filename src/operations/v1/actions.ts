/** The routes `POST /v1/actions/<name>`, with which an operator changes the state of the broker. */
import { type ActionName, ACTIONS } from "../../auth/scopes.ts";
import { forgetPosition, forgetSession } from "../../broker/lifecycle/forgetting.ts";
import { single } from "../../listeners/request_head.ts";
import { flushProviders } from "../../storage/contract/flushes.ts";
import { wipeProviders } from "../../storage/contract/wiping.ts";
import { clientOfReader, groupOfReader, isBridgeReader } from "../../storage/sessions/readers.ts";
import { forgetStream } from "../../storage/notes/sent_streams.ts";
import type { Caller } from "../access.ts";
import type { Actions } from "../actions.ts";
import type { Dashboard, DashboardDependencies } from "../dashboard.ts";
import {
  failureResponse,
  HttpError,
  type HttpRequest,
  jsonResponse,
  objectIn,
} from "../../listeners/http/message.ts";
import { muteAlerts } from "./alerts.ts";
import { dropChannel } from "./channels/former.ts";
import { deadLettersOf, jobsOf } from "./channels/messages.ts";
import type { HttpRoute } from "../router.ts";
import type { QueueAction } from "../views.ts";
import { seekReader } from "./channels/seek_reader.ts";
import { seekBridge } from "./bridges/seek_bridge.ts";
import { retryParked, skipParked } from "./bridges/parked.ts";
import {
  LONGEST_TRACE_SECONDS,
  MOST_TRACES,
  packetTrace,
  type TraceSubject,
} from "../../broker/diagnostics/trace.ts";
import { filterFault, levels, topicFault } from "../../topics/filter.ts";
import { NO_PROPERTIES, type QoS, utf8Length } from "../../storage/record.ts";
import { currentValue } from "../topics/current_value.ts";
import type { OperationsCore } from "../core.ts";

/**
 * A longer action is answered with 202 and continues in the background. Without that answer the
 * connection would time out, and a browser would send the request again.
 */
const ANSWER_WITHIN_MS = 20_000;

/** These store nothing, or only a publish, which has had its flush. */
const NEED_NO_FLUSH: ReadonlySet<string> = new Set<ActionName>([
  "trace",
  "stop-trace",
  "disconnect",
  "disconnect-amqp",
  "retry-parked",
  "publish",
]);

/** What these delete is also wiped from the files. */
const DELETING: ReadonlySet<string> = new Set<ActionName>([
  "delete-retained",
  "drop-channel",
  "delete-now",
  "drop-bridge",
  "forget-session",
  "forget-reader",
  "purge-jobs",
  "purge-dead-letters",
  "purge-amqp",
  "skip-parked",
]);

type Body = Readonly<Record<string, unknown>>;

interface Action {
  readonly keys: readonly string[];
  /** May resolve to further fields of the answer. */
  run(
    body: Body,
    done: (count: number) => void,
    caller: Caller | undefined,
  ): Promise<object | void>;
}

export function actionRoutes(dashboard: Dashboard, gate: Actions): [string, HttpRoute][] {
  return Object.entries(actionsOf(dashboard.deps)).map(([name, action]) => {
    const answer: HttpRoute["answer"] = ({ request, operator, caller }) => {
      let done = 0;
      const work = gate.run(request, operator, async (logged) => {
        try {
          const body = await bodyOf(request, action.keys);
          for (const [key, value] of Object.entries(body)) {
            if (key !== "payload") logged[key] = String(value);
          }
          const more = await action.run(body, (count) => done += count, caller);
          if (!NEED_NO_FLUSH.has(name)) {
            await flushProviders(dashboard.deps.broker.providers.values());
          }
          return jsonResponse(200, { done, ...more });
        } catch (error) {
          return failureResponse(error, { done });
        } finally {
          if (done > 0 && DELETING.has(name)) {
            await wipeProviders(dashboard.deps.broker.providers.values());
          }
          logged.done = done;
          dashboard.changed();
        }
      });
      return new Promise((resolve, reject) => {
        const timer = dashboard.deps.broker.context.timers.after(
          ANSWER_WITHIN_MS,
          () => resolve(jsonResponse(202, { done, running: true })),
        );
        work.then(resolve, reject).finally(() => timer.cancel());
      });
    };
    return [`${ACTIONS}/${name}`, { methods: ["POST"], answer }];
  });
}

/**
 * Requiring `application/json` protects against cross-site requests: an HTML form cannot send this
 * type, and a script of another site needs a CORS preflight.
 */
export async function jsonBodyOf(
  request: HttpRequest,
  what: string,
  most?: number,
): Promise<Body | undefined> {
  if (!/^application\/json\s*(;|$)/i.test(single(request.head, "content-type") ?? "")) {
    throw new HttpError(415, `${what} takes Content-Type: application/json`);
  }
  const bytes = await request.body(most);
  if ("status" in bytes) throw new HttpError(bytes.status, bytes.reason);
  return objectIn(bytes);
}

async function bodyOf(request: HttpRequest, keys: readonly string[]): Promise<Body> {
  const body = await jsonBodyOf(request, "an action");
  if (
    body &&
    Object.entries(body).every(([key, value]) => keys.includes(key) && typeof value !== "object")
  ) return body;
  throw new HttpError(400, `the body is a JSON object with plain values for ${keys.join(", ")}`);
}

function textIn(body: Body, key: string): string {
  const value = body[key];
  if (typeof value === "string") return value;
  throw new HttpError(400, `the body needs ${key} as a text`);
}

function positionIn(body: Body): string {
  return typeof body.to === "number" ? String(body.to) : textIn(body, "to");
}

/** @param act performs the action, and returns false if the object does not exist */
function onOne(
  what: string,
  keys: string[],
  act: (...names: string[]) => boolean | Promise<boolean>,
): Action {
  return {
    keys,
    async run(body, done) {
      if (!await act(...keys.map((key) => textIn(body, key)))) {
        throw new HttpError(404, `there is no such ${what}`);
      }
      done(1);
    },
  };
}

function once(keys: string[], act: (body: Body) => void): Action {
  return {
    keys,
    run(body, done) {
      act(body);
      return Promise.resolve(done(1));
    },
  };
}

/** The request must give an `id` or `"all": true`, so a forgotten id cannot empty the queue. */
function onMessages(queueActionOf: (queue: string) => QueueAction): Action {
  return {
    keys: ["queue", "id", "all"],
    async run(body, done) {
      const id = body.id as number | undefined;
      if (
        id === undefined ? body.all !== true : "all" in body || !Number.isSafeInteger(id) || id < 1
      ) {
        throw new HttpError(400, 'the body needs either id as a number, or "all": true');
      }
      let found = id === undefined;
      const why = await queueActionOf(textIn(body, "queue"))(id, (count) => {
        found ||= count > 0;
        done(count);
      });
      if (why) throw new HttpError(409, why);
      if (!found) throw new HttpError(404, "there is no such message");
    },
  };
}

export function queueNamed({ broker }: DashboardDependencies, name: string) {
  const channel = broker.routes.channel(name);
  if (channel?.kind === "queue") return channel;
  throw new HttpError(404, "there is no such queue");
}

export function amqpQueueNamed({ amqp }: DashboardDependencies, name: string) {
  const messages = amqp?.messages(name);
  if (messages !== undefined) return messages;
  throw new HttpError(404, "there is no such AMQP queue");
}

function actionsOf(deps: DashboardDependencies): Record<ActionName, Action> {
  const { broker, amqp } = deps;
  return {
    "trace": once(["client", "topic", "seconds"], startTrace),
    "stop-trace": once(["client", "topic"], stopTrace),
    "publish": {
      keys: ["topic", "payload", "qos", "retain"],
      run: (body, done) => publishMessage(broker, body).then(() => done(1)),
    },
    "delete-retained": onOne("retained value", ["topic"], (topic) => deleteRetained(broker, topic)),
    "dismiss-device": {
      keys: ["topic", "by"],
      async run(body, done) {
        const device = { topic: textIn(body, "topic"), by: body.by?.toString() };
        const alerts = deps.alerts?.();
        if (!alerts?.tables.dismiss(device)) {
          throw new HttpError(404, "no alert rule watches such a device");
        }
        if (!await alerts.journal.stored()) {
          throw new HttpError(
            503,
            "storage is full or failing, so a restart can undo the dismissal",
          );
        }
        done(1);
      },
    },
    "mute-alert": {
      keys: ["rule", "for", "topic", "by"],
      async run(body, done, caller) {
        const topic = "topic" in body ? textIn(body, "topic") : undefined;
        const which = { rule: textIn(body, "rule"), topic, by: body.by?.toString() };
        const answer = await muteAlerts(deps.alerts?.(), caller, which, textIn(body, "for"));
        done(answer.muted);
        return answer;
      },
    },
    "drop-channel": {
      keys: ["channel", "provider"],
      async run(body, done) {
        const provider = "provider" in body ? textIn(body, "provider") : undefined;
        await dropChannel(broker, textIn(body, "channel"), provider);
        done(1);
      },
    },
    "delete-now": onOne("delayed deletion", ["subject"], async (subject) => {
      if (!await broker.deletions.deleteNow(subject)) return false;
      // The wipe must follow the sweeps that do the deleting.
      await Promise.all([broker.retention.firstSweep, deps.ingest?.()?.firstSweep]);
      return true;
    }),
    "drop-bridge": onOne("former bridge", ["bridge"], async (name) => {
      const outcome = await deps.formerBridges?.drop(name);
      if (outcome !== "configured") return outcome === "dropped";
      throw new HttpError(
        409,
        "the bridge is configured; remove it from the file and reload first",
      );
    }),
    "disconnect": onOne("connected client", ["client_id"], (id) => broker.hangUp(id)),
    "forget-session": onOne("session", ["client_id"], async (id) => {
      const hadSession = await forgetSession(broker.sessions, id);
      await broker.deleteSettledBroadcasts();
      const wasGateway = await broker.peers.gateways.forget(id);
      return broker.presence?.forget(id) || hadSession || wasGateway;
    }),
    "forget-reader": onOne(
      "reader",
      ["channel", "reader"],
      (channel, reader) => forgetReader(deps, channel, reader),
    ),
    "seek-reader": {
      keys: ["channel", "reader", "to"],
      async run(body, done) {
        const channel = textIn(body, "channel");
        const reader = textIn(body, "reader");
        await seekReader(broker, { channel, reader, to: positionIn(body) });
        done(1);
      },
    },
    "purge-jobs": onMessages((name) => jobsOf(queueNamed(deps, name), broker.context.clock).purge),
    "retry-dead-letters": onMessages((name) => deadLettersOf(queueNamed(deps, name)).retry),
    "purge-dead-letters": onMessages((name) => deadLettersOf(queueNamed(deps, name)).purge),
    "disconnect-amqp": onOne(
      "connection",
      ["connection"],
      (name) => amqp?.disconnect(name) ?? false,
    ),
    "retry-amqp": onMessages((name) => amqpQueueNamed(deps, name).retry),
    "purge-amqp": onMessages((name) => amqpQueueNamed(deps, name).purge),
    "seek-bridge": {
      keys: ["bridge", "filter", "channel", "to"],
      run(body, done) {
        const [filter, channel] = ["filter", "channel"].map((key) =>
          key in body ? textIn(body, key) : undefined
        );
        const to = positionIn(body);
        return seekBridge(deps, { bridge: textIn(body, "bridge"), filter, channel, to }, done);
      },
    },
    "retry-parked": {
      keys: ["bridge", "topic"],
      run(body, done) {
        const topic = "topic" in body ? textIn(body, "topic") : undefined;
        return Promise.resolve(done(retryParked(deps, textIn(body, "bridge"), topic)));
      },
    },
    "skip-parked": {
      keys: ["bridge", "topic", "all"],
      async run(body, done) {
        const { all = false } = body;
        if (typeof all !== "boolean") throw new HttpError(400, "all is true or false");
        done(await skipParked(deps, textIn(body, "bridge"), textIn(body, "topic"), all));
      },
    },
  };
}

/**
 * Returns false if the reader has no position. Throws if it is still active, because an active
 * reader would store its position again.
 */
async function forgetReader(
  { broker, bridges }: DashboardDependencies,
  name: string,
  reader: string,
): Promise<boolean> {
  const channel = broker.routes.channel(name);
  if (channel?.kind !== "append") throw new HttpError(404, "there is no such append channel");
  const clientId = clientOfReader(reader);
  if (clientId !== undefined) {
    const outcome = await forgetPosition(broker.sessions, channel, clientId);
    if (outcome !== "connected") return outcome;
    throw new HttpError(409, "the client is connected; disconnect it first, or forget its session");
  }
  for (const each of broker.groups.readers()) {
    if (each.channel !== channel || each.group.name !== groupOfReader(reader)) continue;
    if (await broker.groups.forget(each)) return true;
    const [member] = each.group.members.all;
    throw new HttpError(
      409,
      `the group has members, such as ${member?.session.clientId}; forget their sessions first`,
    );
  }
  if (bridges?.()?.some(({ rules }) => rules.some((rule) => rule.reader === reader))) {
    throw new HttpError(409, "the bridge has this rule; remove it from the configuration first");
  }
  if (isBridgeReader(reader)) await forgetStream(channel.provider, reader, channel.name);
  return await channel.store.dropPosition(reader, "departed");
}

const DEFAULT_SECONDS = 300;

function subjectIn({ client, topic }: Readonly<Record<string, unknown>>): TraceSubject {
  if (typeof client === "string" && client !== "" && topic === undefined) return { client };
  if (typeof topic !== "string" || client !== undefined) {
    throw new HttpError(400, "the body needs either client or topic as a text");
  }
  const fault = filterFault(topic);
  if (fault !== undefined) throw new HttpError(400, `topic is no topic filter: ${fault}`);
  return { topic };
}

function startTrace(body: Readonly<Record<string, unknown>>): void {
  const { seconds = DEFAULT_SECONDS } = body;
  if (typeof seconds !== "number" || seconds < 1 || seconds > LONGEST_TRACE_SECONDS) {
    throw new HttpError(400, `seconds is a number from 1 to ${LONGEST_TRACE_SECONDS}`);
  }
  if (packetTrace.start(subjectIn(body), seconds)) return;
  throw new HttpError(409, `${MOST_TRACES} traces run already; stop one first`);
}

function stopTrace(body: Readonly<Record<string, unknown>>): void {
  if (!packetTrace.stop(subjectIn(body))) throw new HttpError(404, "there is no such trace");
}

/** The client id under which an operator's message is stored and shown. */
const PUBLISHER = "(operator)";

/** Publishes a message like a client with all permissions. Resolves when the message is stored. */
async function publishMessage(
  { publisher, context: { limits } }: OperationsCore,
  { topic, payload = "", qos = 1, retain = false }: Readonly<Record<string, unknown>>,
): Promise<void> {
  if (typeof topic !== "string" || typeof payload !== "string" || typeof retain !== "boolean") {
    throw new HttpError(400, "topic and payload are texts, and retain is true or false");
  }
  if (qos !== 0 && qos !== 1 && qos !== 2) throw new HttpError(400, "qos is 0, 1 or 2");
  const fault = topic.isWellFormed() && !topic.includes("\0")
    ? topicFault(topic)
    : "it has a character that MQTT forbids";
  if (fault !== undefined) throw new HttpError(400, `topic is no topic name: ${fault}`);
  if (utf8Length(topic) > limits.maxTopicLength || levels(topic) > limits.maxTopicLevels) {
    throw new HttpError(400, "topic exceeds limits.max_topic_length or limits.max_topic_levels");
  }
  const bytes = new TextEncoder().encode(payload);
  if (bytes.length > limits.maxMessageSize) {
    throw new HttpError(400, "the payload is larger than limits.max_message_size");
  }
  const request = { topic, payload: bytes, qos: qos as QoS, retain, properties: NO_PROPERTIES };
  const refusal = await new Promise<{ readonly reason: string } | undefined>((resolve) =>
    publisher.publish(request, PUBLISHER, { answered: (_token, refusal) => resolve(refusal) }, 0)
  );
  if (refusal !== undefined) throw new HttpError(409, refusal.reason);
}

/**
 * Publishes an empty retained message, so that subscribers and bridges see the deletion. Returns
 * false if the topic has no retained message.
 */
async function deleteRetained(broker: OperationsCore, topic: string): Promise<boolean> {
  if (await currentValue(broker, topic) === undefined) return false;
  if (broker.routes.isCertificate(topic)) {
    const refusal = await broker.publisher.certificates!.remove(topic);
    if (refusal !== undefined) throw new HttpError(409, refusal.reason);
  } else await publishMessage(broker, { topic, retain: true });
  return true;
}
