/**
 * Detects messages that loop between bridged brokers, or that arrive twice by different routes.
 *
 * On a bridge connection a message carries `saguin-id` and `saguin-via:
 * <seal>;<qos>;<broker>,<broker>`. The list of brokers that it has passed through is its trail. In
 * storage, `Message.bridge` holds its arrival mark, `<bridge>@<trail>`. The bridge name is empty if
 * the peer's own bridge sent the message here.
 *
 * The seal is a digest of the topic and payload. If an application copies the User Properties into
 * a reply, the seal no longer matches and the reply counts as a new message. If the peer has
 * answered the greeting, `;<own>;<after>` may follow, which are the message's `SequenceNumbers`.
 */
import { createHash } from "node:crypto";
import type { Configuration } from "../../config/configuration.ts";
import type { Headers, Message, QoS } from "../../storage/record.ts";
import { crc32c } from "../../storage/snapshot/crc32c.ts";
import type { Refusal } from "../refusals/reason.ts";
import { ID_HEADER, publishedHeaders } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import { type SequenceNumbers, Succession } from "./succession.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/**
 * The User Property in CONNECT and CONNACK by which a saguin bridge and a saguin broker recognize
 * each other.
 */
export const BRIDGE_GREETING = ["bridge", "saguin"] as const;

const NAME_HEADER = "broker";
const VIA_HEADER = "saguin-via";
/**
 * The length of a broker's name in a trail. A trail keeps the last 32 names, so a longer loop is
 * not detected.
 */
const NAME_LENGTH = 10;
const LONGEST_TRAIL = 32 * (NAME_LENGTH + 1) - 1;
const VIA = new RegExp(
  `^(\\w{1,7});([012]);([\\w,-]{1,${LONGEST_TRAIL}})(?:;(\\d{1,15});(\\d{1,15}))?$`,
);

/**
 * The size of each of the two sets of recent arrivals that detect duplicates. An entry takes about
 * 100 bytes.
 */
const REMEMBERED = 32_768;
/**
 * The longest message id that is used to detect duplicates. A longer id is forwarded like any User
 * Property.
 */
const LONGEST_ID = 128;

type TopicAndPayload = Pick<Message, "topic" | "payload">;
type Published = TopicAndPayload & { readonly properties: { readonly userProperties?: Headers } };
type Answer = (refusal: Refusal | undefined) => void;

/** Describes a publish that came from another broker. */
export interface Arrival {
  readonly mark: string;
  readonly id: string | undefined;
  /**
   * The User Properties without those that brokers added on the way. The header limits apply to
   * these.
   */
  readonly headers: Headers;
  /** The QoS of the original publish, if the `saguin-via` property has it. */
  readonly qos: QoS | undefined;
  readonly turn: SequenceNumbers | undefined;
}

export class Relays {
  /** True if a bridge starts or ends at this broker. Broadcasts then get a message id too. */
  active: boolean;
  readonly #name: string;
  #recent = new Set<string>();
  #older = new Set<string>();
  /** The arrivals that are being stored, each with the callbacks that wait for the result. */
  readonly #storing = new TurnoverMap<string, Answer[]>();
  readonly #successions = new WeakMap<object, Succession>();

  constructor({ brokerId, mqtt, bridges }: Configuration) {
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

  /** Returns the User Properties for the CONNACK to a bridge that sent `BRIDGE_GREETING`. */
  get greeting(): Headers {
    return [BRIDGE_GREETING, [NAME_HEADER, this.#name]];
  }

  /**
   * Returns whether a peer's greeting has this broker's own name. Such a peer would acknowledge
   * every message and then drop it as a loop.
   */
  isOwn(greeting: Headers): boolean {
    return greeting.some(([key, name]) => key === NAME_HEADER && name === this.#name);
  }

  /**
   * Returns a copy of a delivery for another broker, with the message id and the trail in place of
   * the usual `saguin-*` properties.
   */
  labelled(delivery: Delivery, turn?: SequenceNumbers): Delivery {
    const { message } = delivery;
    const trail = trailOf(message.bridge);
    const longer = trail === "" ? this.#name : `${trail},${this.#name}`.slice(-LONGEST_TRAIL);
    const place = turn === undefined ? "" : `;${turn.own};${turn.after}`;
    const via = [VIA_HEADER, `${digest(message)};${message.qos};${longer}${place}`] as const;
    const named = message.messageId === "" || message.headers.some(isId);
    return { ...delivery, labels: named ? [via] : [[ID_HEADER, message.messageId], via] };
  }

  /** Returns whether a message with this arrival mark has already passed through this broker. */
  returned(mark: string): boolean {
    return trailOf(mark).includes(this.#name);
  }

  /**
   * Returns whether a bridge may forward the message. It may not if one of this broker's bridges
   * brought it in, or if it has looped.
   */
  mayLeave({ bridge: mark }: Message): boolean {
    return mark === "" || (mark.startsWith("@") && !this.returned(mark));
  }

  /**
   * Calls `store` for a message from another broker, in the order of its sequence numbers on
   * `link`. A duplicate or a looped message is not stored. `answer` receives the result in every
   * case.
   */
  take(
    link: object,
    content: TopicAndPayload,
    arrival: Arrival,
    answer: Answer,
    store: (answer: Answer) => void,
  ): void {
    if (arrival.turn === undefined) return this.#once(content, arrival, answer, store);
    let succession = this.#successions.get(link);
    if (succession === undefined) this.#successions.set(link, succession = new Succession());
    succession.take(
      arrival.turn,
      answer,
      (decided) => this.#once(content, arrival, decided, store),
    );
  }

  #once(
    content: TopicAndPayload,
    { id, mark }: Arrival,
    answer: Answer,
    store: (answer: Answer) => void,
  ) {
    if (this.returned(mark)) return answer(undefined);
    if (id === undefined) return store(answer);
    const key = keyOf(content, id);
    if (this.#recent.has(key) || this.#older.has(key)) return answer(undefined);
    const waiting = this.#storing.get(key) ?? [];
    if (waiting.push(answer) > 1) return;
    this.#storing.set(key, waiting);
    store((refusal) => {
      this.#storing.delete(key);
      if (refusal === undefined) this.#remember(key);
      for (const each of waiting) each(refusal);
    });
  }

  /**
   * Remembers a stored message that arrived before the broker started, so that its duplicates are
   * detected.
   */
  recall(message: Message): void {
    const { bridge: mark, messageId } = message;
    if (mark !== "" && messageId.length <= LONGEST_ID) this.#remember(keyOf(message, messageId));
  }

  #remember(key: string): void {
    if (this.#recent.add(key).size < REMEMBERED) return;
    [this.#older, this.#recent] = [this.#recent, new Set()];
  }
}

/**
 * Builds the key that detects duplicates. It uses `join` because a string made with + would keep
 * the larger string that the id was sliced from in memory.
 */
function keyOf(content: TopicAndPayload, id: string): string {
  return [digest(content), id].join(" ");
}

/**
 * Parses how a publish arrived from another broker. Returns undefined for an ordinary client's
 * publish, which has no bridge and no valid trail.
 * @param bridge the name of the local bridge that received the publish, if any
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
  return {
    mark: sealed ? `${bridge}@${sealed[3]}` : bridge,
    id: plain ? messageId : undefined,
    headers: plain ? headers : [...ids, ...headers],
    qos: sealed && Number(sealed[2]) as QoS,
    turn: bridge === "" && sealed?.[4] ? { own: +sealed[4], after: +sealed[5] } : undefined,
  };
}

export function greets(userProperties: Headers = []): boolean {
  const [name, value] = BRIDGE_GREETING;
  return userProperties.some((each) => each[0] === name && each[1] === value);
}

/**
 * Returns a short hash of the topic and payload, which distinguishes messages with the same id. The
 * hash is not cryptographic.
 */
export function digest({ topic, payload }: TopicAndPayload): string {
  let hash = crc32c(payload);
  for (let at = 0; at < topic.length; at++) {
    hash = Math.imul(hash ^ topic.charCodeAt(at), 0x01000193);
  }
  return (hash >>> 0).toString(36);
}

function isId([name]: Headers[number]): boolean {
  return name === ID_HEADER;
}

function trailOf(mark: string): string {
  const at = mark.indexOf("@");
  return at < 0 ? "" : mark.slice(at + 1);
}
