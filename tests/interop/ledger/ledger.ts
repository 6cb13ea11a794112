/**
 * The record of what was published, what the broker answered and what arrived where. It judges each
 * arrival at once, and lists what is still owed. It knows no protocol and does no waiting.
 */

export type Qos = 0 | 1 | 2;

/** A first topic level, and how the broker keeps what is published below it. */
export interface Area {
  readonly name: string;
  readonly kind: "broadcast" | "append" | "latest" | "queue" | "amqp";
  readonly retain?: boolean;
  /** The Message Expiry Interval that publishers of MQTT 5 set. */
  readonly expirySeconds?: number;
}

/** One topic with one publisher and one QoS. Order is promised within a stream. */
export interface Stream {
  /** `<area>/<publisher>/q<QoS>/<label>` */
  readonly topic: string;
  readonly area: Area;
  readonly qos: Qos;
  /** The last level of the topic. The ACL file tells streams apart by it. */
  readonly label: string;
  /** It comes in over a bridge, which may repeat a message after a crash at any QoS. */
  readonly bridged?: boolean;
  /** The ACL file denies its publisher the topic. */
  readonly forbidden?: boolean;
}

export interface Message {
  readonly id: number;
  readonly stream: Stream;
  readonly payload: string;
  /** A QoS 2 message is acknowledged by its PUBREC. A QoS 0 message stays `sent`. */
  state: "sent" | "acknowledged" | "refused";
  /** Its publisher has had the last answer to it, which at QoS 2 is the PUBCOMP. */
  finished: boolean;
  /** How often its publisher has sent it. */
  sends: number;
  /** It was sent again after a refusal that its publisher may have missed, so it may come late. */
  mayBeOvertaken: boolean;
  /** It was published while the provider could be at its `max_bytes`. */
  readonly atMaxBytes: boolean;
  /** It was under way while a bound of the configuration allowed the broker to drop it. */
  underBound: boolean;
  /** The shift of the broker's clock from which on it counts as expired. */
  expiresAt?: number;
  readonly history: string[];
}

/** What the broker has promised to one reader, group, queue or table. */
export interface Terms {
  readonly name: string;
  /** Whether the message may arrive here. */
  takes(message: Message): boolean;
  /** Whether it has to arrive once it is acknowledged. The default is all that it takes. */
  owes?(message: Message): boolean;
  /** The messages of a stream arrive for the first time in the order of their publishing. */
  readonly ordered: boolean;
  /** The order is not promised for messages that were published at `max_bytes`. */
  readonly unorderedAtMaxBytes?: boolean;
  /** A QoS 2 message arrives once. */
  once: boolean;
  /** The metric that counts the broadcasts which are dropped for this destination under a bound. */
  readonly dropMetric?: string;
}

export class Destination {
  readonly arrived = new Set<Message>();
  /** The message of each stream that arrived last. */
  readonly last = new Map<Stream, Message>();
  readonly #newest = new Map<Stream, Message>();
  /** Like `#newest`, but without the values that a full disk may have passed on unstored. */
  readonly #newestStored = new Map<Stream, Message>();

  constructor(private readonly ledger: Ledger, readonly terms: Terms) {}

  /**
   * Records an arrival and returns its message.
   * @param topic the topic at this broker
   * @param hasOffset true if the delivery has a `saguin-offset`, which proves that it was stored
   */
  receive(topic: string, payload: string, how = "", hasOffset = false): Message | undefined {
    const { ledger, terms } = this;
    const message = ledger.find(payload);
    if (message?.payload !== payload || message.stream.topic !== topic) {
      ledger.fail(`${terms.name} received what nobody sent: ${topic} ${payload.slice(0, 80)}`);
      return undefined;
    }
    const { stream } = message;
    const fail = (what: string) => ledger.fail(`${terms.name} ${what}`, message);
    ledger.note(message, `arrived at ${terms.name} ${how}`);
    if (stream.forbidden) fail("received a message that its publisher may not write");
    else if (!terms.takes(message)) fail("received a message that is denied or not meant for it");

    // The value of a `latest` channel is state, which comes again after each restart.
    const isState = stream.area.kind === "latest";
    const newest = this.#newest.get(stream);
    const repeated = this.arrived.has(message);
    const mayRepeat = stream.bridged || isState || ledger.isBeforeRollback(message);
    if (repeated && terms.once && stream.qos === 2 && !mayRepeat) {
      fail("received a QoS 2 message twice");
    }
    if (newest === undefined || newest.id < message.id) this.#newest.set(stream, message);
    else if (newest !== message && this.#keepsOrderOf(message)) {
      if (isState ? message.sends === 1 : !repeated) fail(`received a message after #${newest.id}`);
    }
    const mayBeUnstored = stream.qos === 0 && !hasOffset && ledger.mayMeetFullDisk(message);
    if (isState && !mayBeUnstored && message.id > (this.#newestStored.get(stream)?.id ?? 0)) {
      this.#newestStored.set(stream, message);
    }
    if (!repeated) ledger.progress++;
    this.arrived.add(message);
    this.last.set(stream, message);
    return message;
  }

  /**
   * Records that the reader has a new connection. It may now get the stored value of a `latest`
   * topic, even if the last connection brought a newer value that was not stored.
   */
  reconnected(): void {
    for (const stream of this.#newest.keys()) {
      if (stream.area.kind !== "latest") continue;
      const stored = this.#newestStored.get(stream);
      if (stored === undefined) this.#newest.delete(stream);
      else this.#newest.set(stream, stored);
    }
  }

  /** Forgets all arrivals, so that everything is owed again. */
  forget(): void {
    this.arrived.clear();
    this.#newest.clear();
    this.#newestStored.clear();
  }

  /** The acknowledged messages that have to arrive here and have not. */
  missing(): Message[] {
    const { terms } = this;
    return this.ledger.messages.filter((message) =>
      message.state === "acknowledged" && !this.arrived.has(message) && !message.stream.forbidden &&
      terms.takes(message) && (terms.owes?.(message) ?? true)
    );
  }

  mayDrop(message: Message): boolean {
    return message.underBound && message.stream.area.kind === "broadcast" &&
      this.terms.dropMetric !== undefined;
  }

  /** Whether a later message of the stream has arrived, so that this one cannot come in order. */
  hasPassed(message: Message): boolean {
    return this.#keepsOrderOf(message) && (this.#newest.get(message.stream)?.id ?? 0) > message.id;
  }

  #keepsOrderOf({ mayBeOvertaken, atMaxBytes }: Message): boolean {
    const { ordered, unorderedAtMaxBytes } = this.terms;
    return ordered && !mayBeOvertaken && !(atMaxBytes && unorderedAtMaxBytes);
  }
}

export interface Violation {
  readonly what: string;
  readonly step: number;
  readonly message?: Message;
}

export class Ledger {
  readonly messages: Message[] = [];
  readonly destinations: Destination[] = [];
  readonly violations: Violation[] = [];
  readonly steps: string[] = [];
  /** Drops that the broker has counted under a bound, by metric. */
  readonly counted = new Map<string, number>();
  /** Grows with every answer and every first arrival. A wait gives up only while it stands still. */
  progress = 0;
  /** The store may be refusing writes. */
  refusing = false;
  /** The provider has a `max_bytes` that it may reach. */
  atMaxBytes = false;
  /** How many messages had been published when everything owed had last arrived. */
  settled = 0;
  /** For each full disk, the ids of the messages that the broker may have handled during it. */
  readonly fullDisks: { from: number; below: number }[] = [];
  /** How many messages had been published when the stored data last went back. */
  #rolledBackAt = 0;

  /** Records that the stored data went back. Nobody is owed a message after the first `kept`. */
  rollBack(kept: number): void {
    for (const message of this.messages.slice(kept)) {
      if (message.state === "acknowledged") message.state = "sent";
    }
    this.#rolledBackAt = this.messages.length;
  }

  /** The broker may have forgotten that it delivered such a message, and under which identifier. */
  isBeforeRollback({ id }: Message): boolean {
    return id <= this.#rolledBackAt;
  }

  mayMeetFullDisk({ id }: Message): boolean {
    return this.fullDisks.some(({ from, below }) => id >= from && id < below);
  }

  step(text: string): void {
    this.steps.push(text);
  }

  destination(terms: Terms): Destination {
    const destination = new Destination(this, terms);
    this.destinations.push(destination);
    return destination;
  }

  get nextId(): number {
    return this.messages.length + 1;
  }

  create(stream: Stream, padding = 0): Message {
    const id = this.nextId;
    const message: Message = {
      id,
      stream,
      payload: JSON.stringify({ msg: id, value: id * 37 % 101, padding: "x".repeat(padding) }),
      state: "sent",
      finished: false,
      sends: 0,
      mayBeOvertaken: false,
      atMaxBytes: this.atMaxBytes,
      underBound: false,
      history: [],
    };
    this.messages.push(message);
    return message;
  }

  find(payload: string): Message | undefined {
    return this.messages[Number(/^\{"msg":(\d+),/.exec(payload)?.[1]) - 1];
  }

  sent(message: Message): void {
    this.note(message, message.sends++ === 0 ? "sent" : "sent again");
  }

  answered(message: Message, accepted: boolean, answer: string): void {
    message.state = accepted ? "acknowledged" : "refused";
    this.progress++;
    this.note(message, `${message.state} by ${answer}`);
    if (accepted && message.stream.forbidden) this.fail("a denied publish was accepted", message);
  }

  note(message: Message, event: string): void {
    message.history.push(`step ${this.steps.length}: ${event.trim()}`);
  }

  fail(what: string, message?: Message): void {
    this.violations.push({ what, step: this.steps.length, message });
  }

  /** Whether anything is missing that may yet arrive. */
  get awaitsArrivals(): boolean {
    return this.destinations.some((destination) =>
      destination.missing().some((message) =>
        !destination.mayDrop(message) && !destination.hasPassed(message)
      )
    );
  }

  /** Fails for each message that is missing, unless a bound allowed its drop and it was counted. */
  balance(): void {
    const dropped = new Map<string, Message[]>();
    for (const destination of this.destinations) {
      const { name, dropMetric = "", once } = destination.terms;
      for (const message of destination.missing()) {
        if (!destination.mayDrop(message)) this.fail(`${name} never received a message`, message);
        else dropped.set(dropMetric, [...dropped.get(dropMetric) ?? [], message]);
      }
      // Its publisher would send a refused message anew, and the application would have it twice.
      for (const message of destination.arrived) {
        if (once && message.stream.qos === 2 && message.state === "refused") {
          this.fail(`${name} received a QoS 2 message that was refused`, message);
        }
      }
    }
    for (const [metric, messages] of dropped) {
      const counted = this.counted.get(metric) ?? 0;
      if (messages.length <= counted) continue;
      this.fail(
        `${messages.length} deliveries are missing and ${metric} has ${counted}`,
        messages[0],
      );
    }
    this.settled = this.messages.length;
  }

  /** The values that the topic of `stream` may have now. It is empty if none was acknowledged. */
  possibleValues(stream: Stream): Message[] {
    const ofStream = this.messages.filter((message) => message.stream === stream);
    const last = ofStream.findLastIndex((message) => message.state === "acknowledged");
    if (last < 0) return [];
    // A message that was refused when it was sent again may have been stored the first time.
    return ofStream.filter((message, at) =>
      at === last || (at > last && message.sends > 1) ||
      (message.mayBeOvertaken && ofStream[last].mayBeOvertaken)
    );
  }
}
