/**
 * Detects messages that loop between bridged brokers, or that arrive twice by different routes.
 *
 * On a bridge connection, a message carries two User Properties. `saguin-id` is the message id.
 * `saguin-via` has the form `<seal>;<qos>;<trail>[;<own>;<after>][/<step>]`:
 * - `seal` is a hash of the topic and payload. If the hash does not match, the property is ignored.
 *   This happens when an application copies the property into a reply.
 * - `qos` is the QoS of the original publish.
 * - `trail` lists the brokers that the message has passed through, separated by commas.
 * - `own` is the message's sequence number.
 * - `after` is the sequence number of the previous message on the same topic, or of Sparkplug.
 * - `step` has the numbers of a `StreamStep`, separated by commas.
 *
 * The broker stores the trail with the message, as part of its arrival path in the field `bridge`. The
 * path also shows how the message arrived:
 * - `<bridge>@<trail>`: over the bridge named `<bridge>` in this broker's configuration.
 * - `@<trail>`: from another broker's bridge, which connected to this broker as a client.
 */
import { createHash } from "node:crypto";
import type { Configuration } from "../../config/configuration.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { systemClock } from "../../platform/time/clock.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import type { BorrowedMessage, Headers, QoS } from "../../storage/record.ts";
import { newestRecords } from "../../storage/paging/newest_records.ts";
import type { Refusal } from "../refusals/reason.ts";
import { EXPIRES_HEADER, ID_HEADER, publishedHeaders } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import { BRIDGE_GREETING, FEATURES_HEADER } from "./features.ts";
import { SHIFT_HEADER } from "./link_clock.ts";
import type { OriginTimes } from "./origin_times.ts";
import type { ArrivedRecord } from "./progress.ts";
import { HISTORY_LABEL, type StreamStep } from "./progress_format.ts";
import type { Receipts } from "./receipts.ts";
import type { Replays, StoredAt } from "./replays.ts";
import type { Resendable } from "./resends.ts";
import { type SequenceNumbers, TopicOrder } from "./topic_order.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import type { JointWrite } from "../publishing/joint_write.ts";
import { digest } from "../publishing/messages.ts";
import type { PublishRequest } from "../publishing/pipeline.ts";
import { differenceIn, firstReceivedMs, RECEIVED_HEADER, timeIn } from "../first_receipt.ts";
import { isWill, WILL_LABEL } from "../will_flag.ts";

const NAME_HEADER = "broker";
const VIA_HEADER = "saguin-via";
/**
 * To detect loops, a bridged message carries the names of the last 32 brokers that it passed
 * through. A loop of more than 32 brokers is not detected.
 */
const NAME_LENGTH = 10;
const LONGEST_TRAIL = 32 * (NAME_LENGTH + 1) - 1;
const VIA = new RegExp(
  `^(\\w{1,7});([012]);([\\w,-]{1,${LONGEST_TRAIL}})(?:;(\\d{1,15});(\\d{1,15}))?` +
    "(?:/((?:\\d{1,15},){3}[0-3]))?$",
);

/**
 * Two sets of this many recent message ids are kept. When the newer set is full, the older one is
 * discarded. An entry takes about 150 bytes.
 */
const REMEMBERED = 32_768;
/** How much is read at startup to recover the message ids for duplicate detection. */
const RESTORED_RECORDS = 16_384;
const RESTORED_BYTES = 16 * 1024 * 1024;
/** A longer id is still forwarded, but is not used to detect duplicates. */
const LONGEST_ID = 128;
const UUID_V7 = /^([0-9a-f]{8})-([0-9a-f]{4})-7/;
/** The characters of a UUIDv7 that hold its time, with the hyphen after them. */
const TIME_LENGTH = 14;

type TopicAndPayload = Pick<BorrowedMessage, "topic" | "payload">;
type RelayedContent = TopicAndPayload & { readonly retain: boolean };
type Published = TopicAndPayload & {
  readonly properties: { readonly userProperties?: Headers; readonly messageExpiry?: number };
};
type Answer = (refusal: Refusal | undefined) => void;

/** Describes a publish that came from another broker. */
export interface Arrival extends OriginTimes {
  readonly path: string;
  readonly id: string | undefined;
  /**
   * The message's User Properties, without those that brokers added on the way. The configured
   * limits on the number and size of User Properties are checked against this list.
   */
  readonly headers: Headers;
  /** The QoS of the original publish, or undefined if the sending broker did not report it. */
  readonly qos: QoS | undefined;
  readonly turn: SequenceNumbers | undefined;
  /** True if the message is a value that this broker has had before, so that it gets no rows. */
  repeated?: boolean;
  /** Set for a deleted value that a seek brings back. True if its topic has a later one by now. */
  isReplaced?: boolean | Promise<boolean>;
  /** True if it may be a retained message that answers the SUBSCRIBE of our bridge. */
  snapshot?: boolean;
  readonly step?: StreamStep;
  /** True if the message refills only `append` channels and tables. */
  readonly isHistory?: boolean;
  /** Caches `keyOf`, which hashes the payload. It is of the topic as this broker stores it. */
  key?: string;
  record?: ArrivedRecord | undefined;
  /** The providers that store the message, once it has been accepted. */
  homes?: readonly Provider[];
  resendable?: Resendable | undefined;
}

/** A publish that may have come from another broker. */
export interface RelayedRequest extends PublishRequest {
  readonly arrival?: Arrival;
}

export interface RelayLabels {
  /** Undefined if the message has no id, or if its User Properties already contain the id. */
  readonly id: string | undefined;
  /** The QoS of the original publish. */
  readonly qos: QoS;
  readonly trail: string;
  readonly turn: SequenceNumbers | undefined;
  readonly receivedMs: number | undefined;
  step?: StreamStep;
  /** The value of `saguin-shift`. */
  shiftMs?: number;
  /** True for a Will, if the receiver is a saguin. */
  readonly will: boolean;
}

export function headersOf(labels: RelayLabels, content: TopicAndPayload): Headers {
  const { id, qos, trail, turn, receivedMs } = labels;
  const place = turn === undefined ? "" : `;${turn.own};${turn.after}`;
  const step = labels.step === undefined ? "" : `/${labels.step.join()}`;
  const headers: [string, string][] = id === undefined ? [] : [[ID_HEADER, id]];
  headers.push([VIA_HEADER, `${digest(content)};${qos};${trail}${place}${step}`]);
  if (receivedMs !== undefined) headers.push([RECEIVED_HEADER, String(receivedMs)]);
  if (labels.shiftMs !== undefined) headers.push([SHIFT_HEADER, String(labels.shiftMs)]);
  if (labels.will) headers.push([...WILL_LABEL]);
  return headers;
}

export function labelled<M extends BorrowedMessage>(
  delivery: Delivery<M>,
  labels: RelayLabels,
): Delivery<M> {
  return { ...delivery, labels: [...headersOf(labels, delivery.message), ...delivery.labels] };
}

export class Relays {
  /**
   * True if this broker has a bridge to or from another broker. In that case, messages on ordinary
   * topics also get a message id, so that duplicates can be detected.
   */
  active: boolean;
  readonly #name: string;
  #recent = new Map<string, StoredAt>();
  #older = new Map<string, StoredAt>();
  /**
   * Identifies the last bridged messages that were stored before the broker restarted, so that
   * their duplicates are detected. These keys are never discarded, because a bridge may reconnect
   * and resend much later.
   */
  readonly #beforeStart = new Map<string, StoredAt>();
  /**
   * A duplicate of a message that is being stored waits for the same write and gets the same
   * result.
   */
  readonly #storing = new TurnoverMap<string, Answer[]>();
  readonly #topicOrders = new WeakMap<object, TopicOrder>();

  constructor(
    { brokerId, mqtt, bridges }: Configuration,
    readonly receipts: Receipts,
    readonly replays: Replays,
  ) {
    this.active = bridges.length > 0;
    // Many brokers of a fleet may share one `broker.id`, but no two can own the same session at a
    // peer.
    const sessions = bridges.map(({ peer, clientId }) => [peer.text, clientId]);
    const listeners = mqtt.listeners.map((listener) =>
      "address" in listener ? listener.address.text : ""
    );
    this.#name = createHash("sha256").update(JSON.stringify([brokerId, listeners, sessions]))
      .digest("base64url").slice(0, NAME_LENGTH);
  }

  get greeting(): Headers {
    return [BRIDGE_GREETING, [NAME_HEADER, this.#name], FEATURES_HEADER];
  }

  /**
   * Returns true if a bridge has connected to its own broker by mistake. On such a connection,
   * every forwarded message would be dropped as a loop.
   */
  isOwn(greeting: Headers): boolean {
    return greeting.some(([key, name]) => key === NAME_HEADER && name === this.#name);
  }

  /** The labels replace the usual `saguin-*` User Properties. */
  labels(message: BorrowedMessage, toSaguin: boolean, turn?: SequenceNumbers): RelayLabels {
    const { messageId, headers, timestamp, qos } = message;
    const before = trailOf(message.bridge);
    const trail = before === "" ? this.#name : `${before},${this.#name}`.slice(-LONGEST_TRAIL);
    const id = messageId === "" || headers.some(isId) ? undefined : messageId;
    const timed = toSaguin && timestamp !== 0n &&
      timeIn(headers, RECEIVED_HEADER) === undefined;
    const receivedMs = timed ? firstReceivedMs(message) : undefined;
    return { id, qos, trail, turn, receivedMs, will: isWill(message) && toSaguin };
  }

  /** Returns true if a bridged message has already passed through this broker. */
  returned(path: string): boolean {
    return trailOf(path).includes(this.#name);
  }

  /**
   * Returns true if an outbound bridge may forward the message. To prevent loops, it returns false
   * in two cases:
   * - The message has passed through this broker before.
   * - The message arrived over a bridge that is configured on this broker.
   */
  mayLeave({ bridge: path }: BorrowedMessage): boolean {
    return path === "" || (path.startsWith("@") && !this.returned(path));
  }

  /**
   * Stores a message from another broker, unless it is a duplicate or is looping. If the message
   * has sequence numbers, it first waits for the previous message of its topic.
   * @param link the connection on which the message arrived
   * @param way see `PeerPublisher.wayOf`
   * @param answer always called with the result
   * @param store writes the message
   */
  take(
    link: object,
    content: RelayedContent,
    arrival: Arrival,
    way: string | undefined,
    answer: Answer,
    store: (answer: Answer, joint?: JointWrite) => void,
  ): void {
    if (arrival.turn === undefined) return this.#once(content, arrival, answer, store);
    let topicOrder = this.#topicOrders.get(link);
    if (topicOrder === undefined) this.#topicOrders.set(link, topicOrder = new TopicOrder());
    topicOrder.take(
      arrival.turn,
      way,
      answer,
      (decided, joint) => this.#once(content, arrival, decided, (told) => store(told, joint)),
      content.topic,
    );
  }

  #once(
    content: RelayedContent,
    arrival: Arrival,
    answer: Answer,
    store: (answer: Answer) => void,
  ) {
    const { id, path, resendable } = arrival;
    if (this.returned(path)) return answer(undefined);
    if (id === undefined) return store(answer);
    const key = arrival.key ??= keyOf(content, id);
    const recent = this.#recent.get(key) ?? this.#older.get(key);
    const stored = recent ?? this.#beforeStart.get(key);
    const seen = recent !== undefined ||
      (stored !== undefined || this.receipts.has(key)) && this.receipts.partlyIn(key) === undefined;
    const isDeleted = arrival.record?.isReplay && this.replays.isDeleted(content, key, stored);
    if (seen && !isDeleted) return answer(undefined);
    const waiting = this.#storing.get(key) ?? [];
    if (waiting.push(answer) > 1) return;
    // A record that is being stored may have its fingerprint already, so this check comes last.
    if (!isDeleted && resendable?.isKnown) return answer(undefined);
    this.#storing.set(key, waiting);
    store((refusal) => {
      this.#storing.delete(key);
      // A seek can still bring a record that a refill has stored nowhere.
      const isLeftOut = arrival.isHistory && !arrival.homes?.length;
      if (refusal === undefined && !isLeftOut) this.#remember(key, content.topic);
      for (const each of waiting) each(refusal);
    });
  }

  /** Adds a stored bridged message to the duplicate detection after a restart. */
  recall(message: BorrowedMessage): void {
    const { bridge: path, messageId } = message;
    if (path === "" || messageId.length > LONGEST_ID) return;
    const key = keyOf(message, messageId);
    if (this.receipts.partlyIn(key) === undefined) this.#remember(key, message.topic);
  }

  /**
   * After a crash or a takeover, remote bridges resend records that were stored but not
   * acknowledged. A failed read is only logged, because the broker can work without duplicate
   * detection.
   */
  async restore(stores: readonly AppendStore[], log: Log): Promise<void> {
    try {
      for await (
        const { offset, message } of newestRecords(stores, RESTORED_RECORDS, RESTORED_BYTES)
      ) {
        const { bridge: path, messageId } = message;
        if (path.startsWith("@") && messageId.length <= LONGEST_ID) {
          this.#beforeStart.set(keyOf(message, messageId), { erasures: 0, end: offset + 1 });
        }
      }
    } catch (error) {
      log.warn("a bridge cannot check for repeated messages", { error: errorText(error) });
    }
  }

  #remember(key: string, topic: string): void {
    this.#recent.set(key, this.replays.now(topic));
    if (this.#recent.size < REMEMBERED) return;
    this.#older = this.#recent;
    this.#recent = new Map();
  }
}

/**
 * `join()` copies `id`, which `+` would not. Without a copy, a substring `id` could keep its large
 * parent string in memory.
 */
function keyOf(content: TopicAndPayload, id: string): string {
  return [digest(content), id].join(" ");
}

/** Returns the key under which a publish is recognized if a bridge may send it again. */
export function receiptKey(
  request: TopicAndPayload & { readonly qos: QoS; readonly arrival?: Arrival },
): string | undefined {
  const { arrival, qos } = request;
  if (arrival?.id === undefined || qos === 0) return undefined;
  return arrival.key ??= keyOf(request, arrival.id);
}

/**
 * Returns undefined for a publish from an ordinary client. `bridge` is the name of the local bridge
 * that received the publish, if any.
 */
export function arrivalOf(published: Published, bridge = ""): Arrival | undefined {
  const { userProperties } = published.properties;
  const written = userProperties?.find(([name]) => name === VIA_HEADER);
  const via = written && VIA.exec(written[1]);
  const sealed = via && via[1] === digest(published) ? via : undefined;
  if (sealed === undefined && bridge === "") return undefined;
  const { headers, messageId } = publishedHeaders(userProperties);
  const ids = userProperties?.filter(isId) ?? [];
  const plain = ids.length === 1 && ids[0][1].length <= LONGEST_ID;
  const receivedMs = sealed && timeIn(userProperties!, RECEIVED_HEADER);
  const shiftMs = sealed && differenceIn(userProperties!, SHIFT_HEADER);
  return {
    path: sealed ? `${bridge}@${sealed[3]}` : bridge,
    id: plain ? messageId : undefined,
    headers: plain ? headers : [...ids, ...headers],
    qos: sealed && Number(sealed[2]) as QoS,
    turn: bridge === "" && sealed?.[4] ? { own: +sealed[4], after: +sealed[5] } : undefined,
    step: bridge === "" ? sealed?.[6]?.split(",").map(Number) as StreamStep | undefined : undefined,
    isHistory: sealed && userProperties!.some(([name]) => name === HISTORY_LABEL[0]),
    receivedMs,
    unsteppedMs: receivedMs === undefined || shiftMs === undefined
      ? undefined
      : receivedMs + shiftMs - systemClock.steppedMs,
    expiredMs: sealed && !published.properties.messageExpiry
      ? timeIn(userProperties!, EXPIRES_HEADER)
      : undefined,
  };
}

/** Returns the Unix time in ms at which a broker generated the message id, if one did. */
export function timeInId(id: string): number | undefined {
  const found = UUID_V7.exec(id);
  return found ? parseInt(found[1] + found[2], 16) : undefined;
}

/**
 * Returns the id for a copy of a value, which must not be dropped as a duplicate. It takes the time
 * from `fresh` and keeps the rest, by which the report is recognized.
 */
export function renamedId(id: string, fresh: string): string {
  const generated = UUID_V7.test(id) && id.length === fresh.length;
  return generated ? fresh.slice(0, TIME_LENGTH) + id.slice(TIME_LENGTH) : fresh;
}

export function lastingPartOf(id: string): string {
  if (id.length > LONGEST_ID) return "";
  return UUID_V7.test(id) ? id.slice(TIME_LENGTH) : id;
}

/** Returns true if the id was not generated when the message was received, as with a copy. */
export function isRenamed({ id = "", receivedMs }: Arrival): boolean {
  const ms = timeInId(id);
  return ms !== undefined && receivedMs !== undefined && Math.abs(ms - receivedMs) > 1;
}

/** Returns true if a message came over a bridge, from the broker that received it first. */
export function isFirstHand(path: string): boolean {
  return path !== "" && !trailOf(path).includes(",");
}

function isId([name]: Headers[number]): boolean {
  return name === ID_HEADER;
}

function trailOf(path: string): string {
  const at = path.indexOf("@");
  return at < 0 ? "" : path.slice(at + 1);
}
