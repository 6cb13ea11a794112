/**
 * What keeps a record from going round among brokers, and from arriving twice by two ways.
 *
 * On a link a record carries `saguin-id` and `saguin-via: <seal>;<qos>;<broker>,<broker>`, the trail
 * of those it has passed. In a store its arrival mark (`Message.bridge`) is `<bridge>@<trail>`, with
 * no name where the peer's own bridge pushed it here. The seal is a digest of topic and payload: an
 * application that copies User Properties into its answer has made a new message. Towards a peer that
 * has greeted back, `;<own>;<after>` may follow, which is the record's `SequenceNumbers`.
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

/** The User Property of CONNECT and CONNACK by which a bridge and a broker know each other. */
export const BRIDGE_GREETING = ["bridge", "saguin"] as const;

const NAME_HEADER = "broker";
const VIA_HEADER = "saguin-via";
/** A trail names the last 32 brokers; nobody builds a longer ring. */
const NAME_LENGTH = 10;
const LONGEST_TRAIL = 32 * (NAME_LENGTH + 1) - 1;
const VIA = new RegExp(
  `^(\\w{1,7});([012]);([\\w,-]{1,${LONGEST_TRAIL}})(?:;(\\d{1,15});(\\d{1,15}))?$`,
);

/** Between one and two times so many arrivals are remembered, at about 100 bytes each. */
const REMEMBERED = 32_768;
/** A longer id is carried like any User Property, and not remembered. */
const LONGEST_ID = 128;

type TopicAndPayload = Pick<Message, "topic" | "payload">;
type Published = TopicAndPayload & { readonly properties: { readonly userProperties?: Headers } };
type Answer = (refusal: Refusal | undefined) => void;

/** How a publish came from another broker. */
export interface Arrival {
  readonly mark: string;
  readonly id: string | undefined;
  /** Its User Properties less what brokers added on the way: what the limits judge. */
  readonly headers: Headers;
  /** As it was first published, where its trail says so. */
  readonly qos: QoS | undefined;
  readonly turn: SequenceNumbers | undefined;
}

export class Relays {
  /** A bridge starts or ends here, so broadcasts get an id too. */
  active: boolean;
  readonly #name: string;
  #recent = new Set<string>();
  #older = new Set<string>();
  /** Arrivals at a store, with everybody who waits for the outcome. */
  readonly #storing = new TurnoverMap<string, Answer[]>();
  readonly #successions = new WeakMap<object, Succession>();

  constructor({ brokerId, mqtt, bridges }: Configuration) {
    this.active = bridges.length > 0;
    // Fleets copy `broker.id`, but no two brokers can own the same session at a peer.
    const sessions = bridges.map(({ peer, clientId }) => [peer.text, clientId]);
    const listeners = mqtt.listeners.map((listener) =>
      "address" in listener ? listener.address.text : ""
    );
    this.#name = createHash("sha256").update(JSON.stringify([brokerId, listeners, sessions]))
      .digest("base64url").slice(0, NAME_LENGTH);
  }

  /** The User Properties of a CONNACK to a bridge that has greeted. */
  get greeting(): Headers {
    return [BRIDGE_GREETING, [NAME_HEADER, this.#name]];
  }

  /** Whether a peer greets under this broker's name. It would acknowledge every record and drop it as a loop. */
  isOwn(greeting: Headers): boolean {
    return greeting.some(([key, name]) => key === NAME_HEADER && name === this.#name);
  }

  /** A delivery as it leaves for another broker, which has no use for labels but id and trail. */
  labelled(delivery: Delivery, turn?: SequenceNumbers): Delivery {
    const { message } = delivery;
    const trail = trailOf(message.bridge);
    const longer = trail === "" ? this.#name : `${trail},${this.#name}`.slice(-LONGEST_TRAIL);
    const place = turn === undefined ? "" : `;${turn.own};${turn.after}`;
    const via = [VIA_HEADER, `${digest(message)};${message.qos};${longer}${place}`] as const;
    const named = message.messageId === "" || message.headers.some(isId);
    return { ...delivery, labels: named ? [via] : [[ID_HEADER, message.messageId], via] };
  }

  /** Whether a message with this mark has left this broker before. */
  returned(mark: string): boolean {
    return trailOf(mark).includes(this.#name);
  }

  /** What a bridge of this broker brought leaves over none of them. */
  mayLeave({ bridge: mark }: Message): boolean {
    return mark === "" || (mark.startsWith("@") && !this.returned(mark));
  }

  /**
   * Has `store` keep an arrival in its turn on `link`, unless it is here already; `answer` hears the
   * outcome either way.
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

  /** A record that arrived before the start. */
  recall(message: Message): void {
    const { bridge: mark, messageId } = message;
    if (mark !== "" && messageId.length <= LONGEST_ID) this.#remember(keyOf(message, messageId));
  }

  #remember(key: string): void {
    if (this.#recent.add(key).size < REMEMBERED) return;
    [this.#older, this.#recent] = [this.#recent, new Set()];
  }
}

/** Joined into a string of its own: one made with + would keep alive what the id was cut from. */
function keyOf(content: TopicAndPayload, id: string): string {
  return [digest(content), id].join(" ");
}

/** `bridge`: the one that brought it. Without one it is a client's publish, unless it has a trail. */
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

/** Tells messages apart that share an id; not made to withstand anybody. */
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
