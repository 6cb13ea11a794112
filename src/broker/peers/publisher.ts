/**
 * Adds the protocol between two saguins to the publish pipeline: for the publishes that arrive over a
 * bridge, and for what bridges must know about local ones.
 *
 * On a two-way bridge, a retained or `latest` message can arrive when this broker already has a
 * newer one for the topic (see `two_way.ts`). The older message does not replace the newer one and
 * is not delivered. It is only added to the SQL tables that record the topic's history.
 *
 * A copy of a value that this broker has had before gets no rows, and replaces no other value.
 */
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider, StorageFailure } from "../../storage/contract.ts";
import type { BorrowedBytes, BorrowedMessage, Headers } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import { type Destination, setsValue } from "../destination.ts";
import type { Copies, Copying, Rights } from "../publishing/copies.ts";
import {
  type Accepted,
  type Backpressure,
  type Destinations,
  homesOf,
  NO_BACKPRESSURE,
  type PublishCallback,
  type PublishRequest,
} from "../publishing/pipeline.ts";
import { NOT_TRIED } from "../publishing/joint_write.ts";
import { Publisher } from "../publishing/publish.ts";
import type { Refusal } from "../refusals/reason.ts";
import { noteShutOut } from "../refusals/refusing.ts";
import { channelOf, type Route } from "../routes.ts";
import { BacklogCommits } from "./backlog_commits.ts";
import { BridgeIntake } from "./intake.ts";
import { withOriginTimes } from "./origin_times.ts";
import type { Peers } from "./peers.ts";
import { type Arrival, arrivalOf, isRenamed, receiptKey, type RelayedRequest } from "./relays.ts";
import { OUT_OF_TURN } from "./topic_order.ts";

const UNDELIVERED = { channel: undefined, subscribers: [], groups: [] } as const;

/**
 * A client's two events are one chain, and neither may pass the other if a table refuses it. A rule
 * may have renamed their first levels. Another topic that ends so only loses a shared write.
 */
const PRESENCE_EVENT = /\/(dis)?connected$/;

export class PeerPublisher extends Publisher {
  /** The member of `copying` that stores messages as rows of SQL tables, if there are tables. */
  tables: Copying | undefined;
  /** The last message of each topic that waits until it, or one before it, has been looked up. */
  readonly #lookingUp = new TurnoverMap<string, Promise<void>>();
  readonly #intake = new BridgeIntake(this.context.clock);
  readonly #commits = new BacklogCommits();

  constructor(context: Context, destinations: Destinations, private readonly peers: Peers) {
    super(context, destinations);
  }

  /** Any MQTT connection may carry a relayed message, because other brokers may lie in between. */
  override publish(
    request: RelayedRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules?: ClientRules,
    route: Route = this.destinations.routes.route(request.topic),
  ): Backpressure {
    const arrival = request.amqpCopies === undefined ? arrivalIn(request) : undefined;
    if (arrival === undefined) {
      return super.publish(request, clientId, callback, token, rules, route);
    }
    const { topic, payload, retain, properties, packetId, dup } = request;
    // Between two saguins, QoS 2 is sent as QoS 1, and duplicates are detected by message id.
    const qos = arrival.qos === 2 && request.qos === 1 && !rules?.denies("qos2") ? 2 : request.qos;
    const relayed = { topic, payload, qos, retain, properties, arrival, packetId, dup };
    arrival.record = this.peers.streams.arrived(clientId, request, arrival);
    const refusal = this.refusal(relayed, route, rules);
    if (refusal === undefined) {
      arrival.resendable = this.peers.resends.arrived(clientId, relayed);
      return this.#publishInOrder(relayed, clientId, callback, token, rules);
    }
    arrival.record?.answered(false);
    this.refuse(relayed, clientId, callback, token, refusal);
    return NO_BACKPRESSURE;
  }

  /** Publishes a relayed message in the order in which the bridge sent it, unless it is a repeat. */
  #publishInOrder(
    relayed: PublishRequest & { payload: BorrowedBytes; readonly arrival: Arrival },
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules: ClientRules | undefined,
  ): Backpressure {
    const newerAtArrival = this.#newerChange(relayed, clientId);
    // The rules are checked again when the message's turn comes, and cannot wait for a back end then.
    const release = rules?.asked?.keep("write", relayed.topic);
    let backpressure = NO_BACKPRESSURE;
    const { arrival } = relayed;
    if (this.peers.relays.replays.mayReviveValue(relayed)) {
      // Only the messages that have this answer when their turn comes can share a write.
      arrival.isReplaced = this.peers.reports.hasLaterValue(relayed).then((found) =>
        arrival.isReplaced = found
      );
    }
    this.#intake.arrived(callback);
    this.peers.relays.take(
      callback,
      relayed,
      arrival,
      arrival.turn && newerAtArrival === undefined ? this.#wayInChain(relayed) : undefined,
      (refusal) => {
        release?.();
        this.#intake.answered(callback);
        arrival.resendable?.answered(refusal === undefined);
        arrival.record?.answered(refusal === undefined);
        if (refusal && !refusal.passedOn) noteShutOut(this.context, refusal);
        callback.answered(token, refusal);
      },
      (answer, joint = callback.joint) =>
        this.#unlessOutdated(relayed, answer, () => {
          // The topic may have changed while the message waited for the message before it.
          const newer = this.#newerChange(relayed, clientId) ?? newerAtArrival;
          if (arrival.id === undefined) joint?.lacksReceipts();
          const { user, address, silentAtQos0, waitsForRoom, reached, withheld } = callback;
          const answered = (_: number, why: Refusal | undefined) => answer(why);
          const markIn = arrival.record?.markIn;
          const answering = {
            user,
            address,
            silentAtQos0,
            waitsForRoom,
            reached,
            withheld,
            joint,
            markIn,
            answered,
          };
          if (newer === undefined) {
            if (arrival.isReplaced) this.toTables(relayed, clientId, answering, 0, rules);
            else backpressure = super.publish(relayed, clientId, answering, 0, rules);
            this.#commits.waits(callback, this.#intake.unansweredOf(callback), arrival.homes);
          }
          newer?.answerOlder((refusal) =>
            refusal === undefined
              ? this.toTables(relayed, clientId, answering, 0, rules)
              : answer(refusal)
          );
        }),
    );
    this.#commits.waits(callback, this.#intake.unansweredOf(callback));
    if (!this.#intake.hasItsShare(callback)) return backpressure;
    return { overloaded: backpressure.overloaded, fanOut: backpressure.fanOut, hasItsShare: true };
  }

  /** Calls `store`, unless the message is a copy of an outdated value. A topic keeps its order. */
  #unlessOutdated(
    request: PublishRequest & { payload: BorrowedBytes; readonly arrival: Arrival },
    answer: (refusal: undefined) => void,
    store: () => void,
  ): void {
    const { reports } = this.peers;
    const { topic, arrival } = request;
    const before = this.#lookingUp.size === 0 ? undefined : this.#lookingUp.get(topic);
    const isCopy = this.#isCopy(request);
    if (!isCopy && before === undefined && !(arrival.isReplaced instanceof Promise)) return store();
    request.payload = request.payload.slice();
    const lookUp = isCopy ? reports.novelty(request) : "new";
    const turn = Promise.all([lookUp, before, arrival.isReplaced]).then(
      ([novelty]) => {
        if (this.#lookingUp.get(topic) === turn) this.#lookingUp.delete(topic);
        arrival.repeated ||= novelty === "repeated";
        if (novelty === "outdated") answer(undefined);
        else store();
      },
    );
    this.#lookingUp.set(topic, turn);
  }

  /**
   * Returns a text that is equal for bridged messages which take the same way through the broker, and
   * can therefore share a `JointWrite`. Returns undefined for a message that cannot.
   */
  wayOf(request: RelayedRequest): string | undefined {
    const { topic, qos, retain, payload, arrival } = request;
    if (qos === 0 || this.#isCopy(request)) return undefined;
    return `${qos} ${arrival?.qos} ${arrival?.isHistory} ${retain} ${
      payload.length === 0
    } ${topic}`;
  }

  /**
   * Like `wayOf`, for a message that names its predecessor. Sparkplug messages do so across topics, and
   * share a write within one channel or outside all, where they are also delivered in its order.
   */
  #wayInChain(request: RelayedRequest): string | undefined {
    const { topic, qos, retain, payload } = request;
    const way = this.wayOf(request);
    if (way === undefined || PRESENCE_EVENT.test(topic)) return way;
    const channel = this.destinations.routes.holder(topic)?.name ?? "";
    return `${qos} ${request.arrival?.isHistory} ${retain} ${payload.length === 0} ${channel}`;
  }

  /** A fetched copy of a value has no id, and a sent one has a new id. */
  #isCopy({ topic, retain, arrival }: RelayedRequest): boolean {
    return arrival?.receivedMs !== undefined && !arrival.isHistory &&
      setsValue(this.destinations.routes.holder(topic), retain) &&
      (arrival.id === undefined || isRenamed(arrival));
  }

  /** The bridge sends a message of a failed joint write again, so that is not counted as a refusal. */
  override failed(
    topic: string,
    clientId: string,
    callback: PublishCallback,
    token: number,
    failure: StorageFailure,
    home: Provider,
    passedOn?: boolean,
  ): void {
    if (failure === NOT_TRIED) callback.answered(token, OUT_OF_TURN);
    else super.failed(topic, clientId, callback, token, failure, home, passedOn);
  }

  /** Returns this broker's newer update of the topic, if the bridge has not yet acknowledged it. */
  #newerChange({ topic, retain, arrival }: RelayedRequest, clientId: string) {
    const link = this.peers.twoWay.of(clientId);
    if (link === undefined || arrival?.receivedMs === undefined) return undefined;
    if (arrival.isHistory) return undefined;
    if (!setsValue(this.destinations.routes.holder(topic), retain)) return undefined;
    return link.newerThan(topic, arrival.receivedMs);
  }

  protected override limitedHeaders(request: RelayedRequest): Headers {
    return request.arrival?.headers ?? super.limitedHeaders(request);
  }

  override messageOf(
    request: RelayedRequest,
    channel: Destination | undefined,
    clientId: string,
  ): BorrowedMessage {
    let message = super.messageOf(request, channel, clientId);
    if (message.messageId === "" && this.peers.relays.active) {
      const messageId = this.context.ids.messageId(toMilliseconds(message.timestamp));
      message = { ...message, messageId };
    }
    const arrival = arrivalIn(request);
    if (arrival === undefined) return message;
    return withOriginTimes({ ...message, bridge: arrival.path }, arrival);
  }

  /** Adds what bridges must remember about a publish that sets or deletes a value. */
  protected override copiesOf(
    message: BorrowedMessage,
    channel: Destination | undefined,
    rights: Rights | undefined,
    request: RelayedRequest | undefined,
  ): readonly Copies[] {
    const copying = request?.arrival?.repeated
      ? this.copying.filter((each) => each !== this.tables)
      : this.copying;
    if (!setsValue(channel, message.retain)) {
      return super.copiesOf(message, channel, rights, request, copying);
    }
    const { values: { deletions }, twoWay, reports } = this.peers;
    const deletion = message.payload.length === 0 ? deletions.copies(message, channel) : undefined;
    const change = twoWay.isEmpty
      ? undefined
      : twoWay.changed(message, channel?.provider ?? this.homeOf(this.destinations.retained));
    const others = super.copiesOf(message, channel, rights, request, copying);
    const report = reports.copies(message, others.some(({ permanent }) => permanent), true);
    if (!deletion && !change && !report) return others;
    return [deletion, change, ...others, report].filter((each) => each !== undefined);
  }

  /** Adds the receipts by which a resend is recognized, and leaves out what an earlier attempt did. */
  override accept(
    message: BorrowedMessage,
    channel: Destination | undefined,
    rights: Rights | undefined,
    request?: RelayedRequest,
  ): Accepted {
    let accepted = request?.arrival?.isHistory
      ? this.#asHistory(message, channel, request)
      : super.accept(message, channel, rights, request);
    ({ message, channel } = accepted);
    if (request?.arrival?.repeated) accepted = { ...accepted, isRepeat: true };
    const key = request && receiptKey(request);
    const record = request?.arrival?.record;
    if (key === undefined && record === undefined) return accepted;
    const { receipts } = this.peers.relays;
    const { broadcastLog, retained } = this.destinations;
    const { subscribers, groups } = accepted;
    const kept = groups.some((group) => group.keeps(message)) ||
      subscribers.some(({ durable }) => durable);
    const others = kept ? [this.homeOf(broadcastLog.store)] : [];
    const sessions = channel === undefined && message.qos === 2 ? others.at(0) : undefined;
    if (channel === undefined && message.retain) others.push(this.homeOf(retained));
    const homes = [...others, ...homesOf(accepted)];
    request!.arrival!.homes = homes;
    const isRepeat = record !== undefined && !record.isNew;
    const having = isRepeat ? homes.filter((each) => !record.isMissingIn(each)) : [];
    if (isRepeat && having.length === homes.length) {
      for (const each of accepted.copies) if (!each.permanent) each.refused(false);
      return { ...UNDELIVERED, message: { ...message, retain: false }, copies: [], isRepeat: true };
    }
    if (key === undefined) return accepted;
    // The certificate of a birth has a write of its own.
    request!.arrival!.resendable?.goesTo(homes, !this.certificates?.isBirth(message));
    const done = [...having, ...receipts.partlyIn(key) ?? []];
    const copies = receipts.around(key, message, channel, accepted.copies, others, sessions, done);
    const home = channel === undefined ? sessions : groups.length === 0 && channel.provider;
    if (!home || !done.includes(home)) return { ...accepted, copies };
    // The channel or the sessions have the message from an earlier attempt.
    const rest = channel === undefined ? message : { ...message, retain: false };
    return { ...UNDELIVERED, message: rest, copies };
  }

  /** Workers and subscribers may have acted on such a record, and its topic may have a newer value. */
  #asHistory(
    message: BorrowedMessage,
    channel: Destination | undefined,
    request: RelayedRequest,
  ): Accepted {
    if (channel?.kind === "queue") {
      channel.lostJobs.add(this.context.clock.monotonic());
      const fields = { channel: channel.name, client: message.clientId };
      this.context.log.warn(
        "a refill makes no jobs of the records that this broker has lost",
        fields,
      );
    }
    const rows = channel?.kind === "queue"
      ? undefined
      : this.tables?.copies(message, "mqtt", undefined, request);
    const kept = channel?.kind === "append"
      ? { message, channel }
      : { message: { ...message, retain: false } };
    return { ...UNDELIVERED, ...kept, copies: rows ? [rows] : [], isRepeat: true };
  }

  /**
   * Adds a bridged message to the SQL tables, without retaining or delivering it. Its topic has a
   * newer value, but the tables record the whole history.
   */
  toTables(
    request: RelayedRequest,
    clientId: string,
    callback: PublishCallback,
    token: number,
    rules: ClientRules | undefined,
  ): void {
    const route = this.destinations.routes.route(request.topic);
    const refusal = this.refusal(request, route, rules);
    if (refusal !== undefined) return this.refuse(request, clientId, callback, token, refusal);
    const message = this.messageOf(request, channelOf(route), clientId);
    const copies = request.arrival?.repeated
      ? undefined
      : this.tables?.copies(message, "mqtt", undefined, request);
    if (copies === undefined) return callback.answered(token, undefined);
    const noted = this.peers.reports.copies(message, true, false);
    const key = receiptKey(request);
    const needed = noted === undefined ? [copies] : [copies, noted];
    const all = key ? this.peers.relays.receipts.around(key, message, undefined, needed) : needed;
    const settled = (failure: StorageFailure | undefined) => {
      if (failure === undefined) {
        for (const each of all) each.accepted();
        return callback.answered(token, undefined);
      }
      copies.refused(false);
      this.failed(request.topic, clientId, callback, token, failure, copies.provider);
    };
    const bytes = all.reduce((sum, each) => sum + each.bytes, 0);
    request.arrival?.resendable?.goesTo([copies.provider], true);
    const entry = { rows: all.flatMap(({ rows }) => rows), bytes, settled };
    const joint = request.arrival?.isReplaced ? callback.joint : undefined;
    if (!joint?.takes(copies.provider, entry)) copies.provider.submit(entry);
  }
}

function arrivalIn(request: RelayedRequest): Arrival | undefined {
  return request.arrival ?? (request.properties.userProperties && arrivalOf(request));
}
