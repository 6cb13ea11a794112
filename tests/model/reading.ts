/**
 * What readers of append channels are promised: every record, in order, once. The replay of an added
 * filter keeps only the order of each topic.
 */
import { AddedFilters } from "./added_filters.ts";
import {
  type Ack,
  at,
  Broken,
  type Consumer,
  type Facts,
  isAppend,
  matches,
  type SessionFacts,
  sharedFilter,
  type Subscription,
} from "./facts.ts";

/** `broker.session.ack_commit_interval` and a write, with time to spare: milliseconds. */
const KEPT_AFTER_MS = 400;

/** Something that is wrong unless retention took the record away from under a connected reader. */
interface Suspicion {
  readonly consumer: Consumer;
  readonly channel: string;
  readonly offset: number;
  readonly message: string;
}

/** Channels whose records a plain filter reaches. */
export function channelsOf(filter: string): string[] {
  if (sharedFilter(filter) !== undefined || filter.startsWith("$")) return [];
  const [first, second] = filter.split("/");
  const channel = second === "__dlq" ? `${first}__dlq` : first;
  return isAppend(channel) ? [channel] : [];
}

export class Reading {
  readonly #added: AddedFilters;

  constructor(private readonly slackMs: number) {
    this.#added = new AddedFilters(slackMs);
  }

  #suspicions: Suspicion[] = [];

  /** SUBACK granted `filter`: from where on its records are owed. */
  subscribed(
    facts: Facts,
    session: SessionFacts,
    subscription: Subscription,
    handling: number,
    now: number,
  ): void {
    const { filter } = subscription;
    const skips = handling === 2 && session.level === 5;
    for (const channel of channelsOf(filter)) {
      const floor = facts.floors.get(channel) ?? 1;
      const consumer = session.consumers.get(channel);
      if (consumer === undefined) {
        const beginning = this.#added.begin(floor, now);
        session.consumers.set(channel, { ...newConsumer(floor, Infinity), beginning });
        // Infinity is replaced by the next offset once everything has come to rest.
        subscription.from.set(channel, skips ? Infinity : floor);
        continue;
      }
      if (!subscription.from.has(channel)) {
        this.#noteOvertaken(facts, session, channel, consumer);
        const from = this.#adds(session, subscription, channel, skips, now);
        subscription.from.set(channel, from);
      }
      consumer.readTo = Infinity;
      consumer.doubtful = false;
    }
  }

  /** Nobody read for the session: what was not read then is owed now. Else only what is to come. */
  #resumes(session: SessionFacts, filter: string, channel: string, consumer: Consumer): number {
    for (const [other, { from, sure }] of session.subscriptions) {
      const reads = from.has(channel) || mayReach(other, sure, channel);
      if (other !== filter && reads) return Infinity;
    }
    return consumer.readTo;
  }

  /** Returns where a new filter begins. */
  #adds(
    session: SessionFacts,
    subscription: Subscription,
    channel: string,
    skips: boolean,
    now: number,
  ): number {
    const consumer = session.consumers.get(channel)!;
    const reached = this.#resumes(session, subscription.filter, channel, consumer);
    const others = filtersOf(session, channel).filter((other) => other !== subscription);
    if (!others.some(({ from }) => from.has(channel))) {
      // Only a durable session is promised that it begins again.
      const isSure = others.length === 0 && session.expiry > 0 && !consumer.doubtful;
      consumer.beginning = isSure ? this.#added.begin(reached, now) : this.#added.unknown();
    }
    if (skips) return Infinity;
    const beginning = consumer.beginning!;
    if (this.#added.mayReplay(beginning, now)) consumer.replaysBelow = Infinity;
    return this.#added.mustReplay(beginning, now) ? beginning.offset : reached;
  }

  /** Call it before a new filter counts, so that it excuses nothing that the others are owed. */
  #noteOvertaken(facts: Facts, session: SessionFacts, channel: string, consumer: Consumer): void {
    const delivered = new Set<string | undefined>();
    const newestFirst = [...facts.records.get(channel) ?? []].sort(([a], [b]) => b - a);
    for (const [offset, { mark }] of newestFirst) {
      const topic = facts.publishes.get(mark)?.topic;
      if (consumer.had.has(offset)) delivered.add(topic);
      else if (delivered.has(topic) && !this.#owes(facts, session, channel, offset)) {
        consumer.overtaken.add(offset);
      }
    }
  }

  delivered(
    facts: Facts,
    session: SessionFacts,
    channel: string,
    offset: number,
    { topic, qos, dup }: { topic: string; qos: number; dup: boolean },
    now: number,
  ): void {
    const consumer = at(session.consumers, channel, () => newConsumer(offset, Infinity));
    const what = `record ${offset} of ${channel} for ${session.client}`;
    if (offset < consumer.base) {
      throw new Broken("1", `${what} lies before ${consumer.base}, where the reader began`);
    }
    const last = offset < consumer.replaysBelow ? consumer.lastOf.get(topic) ?? 0 : consumer.last;
    if (offset <= last) throw new Broken("1", `${what} comes after record ${last}`);
    const isResent = dup || consumer.had.has(offset);
    const matching = filtersOf(session, channel).filter(({ filter }) => matches(filter, topic));
    if (
      !isResent && matching.length > 0 &&
      matching.every(({ skippedBelow }) => offset < skippedBelow)
    ) {
      throw new Broken("Retain Handling 2", `${what} was stored before its filter was subscribed`);
    }
    const ack = consumer.acked.get(offset);
    if (ack?.state === "sure" || ack?.state === "stored") {
      throw new Broken("18", `${what} comes again after its acknowledgement was ${ack.state}`);
    }
    for (const skipped of this.#skipped(facts, session, channel, consumer, offset, topic)) {
      this.#suspicions.push({
        consumer,
        channel,
        offset: skipped,
        message: `record ${skipped} of ${channel} was stepped over for ${session.client}, ` +
          `which got ${offset} after ${consumer.last}`,
      });
    }
    consumer.last = Math.max(consumer.last, offset);
    consumer.lastOf.set(topic, offset);
    consumer.had.add(offset);
    if (qos === 0) consumer.acked.set(offset, { state: "sure", at: now });
    else {
      consumer.acked.delete(offset);
      consumer.inFlight.add(offset);
    }
  }

  #skipped(
    facts: Facts,
    session: SessionFacts,
    channel: string,
    consumer: Consumer,
    offset: number,
    topic: string,
  ): number[] {
    const skipped: number[] = [];
    for (const [record, { mark }] of facts.records.get(channel) ?? []) {
      const isReplayed = record < consumer.replaysBelow;
      if (isReplayed && facts.publishes.get(mark)?.topic !== topic) continue;
      const last = isReplayed ? consumer.lastOf.get(topic) ?? 0 : consumer.last;
      if (record <= last || record >= offset || consumer.inFlight.has(record)) continue;
      if (consumer.acked.has(record) || !this.#owes(facts, session, channel, record)) continue;
      skipped.push(record);
    }
    return skipped;
  }

  /** Whether a filter that has been held long enough matches the record. */
  #owes(facts: Facts, session: SessionFacts, channel: string, offset: number): boolean {
    const seen = facts.records.get(channel)?.get(offset);
    if (seen === undefined || session.consumers.get(channel)?.overtaken.has(offset)) return false;
    const topic = facts.publishes.get(seen.mark)?.topic;
    for (const { filter, from, sure } of session.subscriptions.values()) {
      if (!sure || offset < (from.get(channel) ?? Infinity)) continue;
      if (channel.endsWith("__dlq") || topic !== undefined && matches(filter, topic)) return true;
    }
    return false;
  }

  /** PUBACK or PUBCOMP went for a delivery. */
  acknowledging(session: SessionFacts, channel: string, offset: number, now: number): void {
    const consumer = session.consumers.get(channel);
    if (consumer === undefined || !consumer.inFlight.delete(offset)) return;
    // The position waited for it, and is stored with it.
    for (const [above, ack] of consumer.acked) {
      if (above > offset && ack.state === "sure") ack.at = now;
    }
    consumer.acked.set(offset, { state: "sent", at: now });
  }

  /** An UNSUBSCRIBE goes: what came in the last moment it may have read. */
  unsubscribing(session: SessionFacts, filter: string): void {
    for (const channel of channelsOf(filter)) {
      const consumer = session.consumers.get(channel);
      if (consumer !== undefined) consumer.readTo = Infinity;
    }
  }

  /** A seek was answered with `offset`: a new epoch begins there. */
  sought(session: SessionFacts, channel: string, offset: number): void {
    const consumer = at(session.consumers, channel, () => newConsumer(offset, offset));
    consumer.acked.clear();
    consumer.inFlight.clear();
    consumer.had.clear();
    consumer.epoch++;
    consumer.doubtful = false;
    consumer.last = 0;
    consumer.lastOf.clear();
    consumer.replaysBelow = 0;
    consumer.overtaken.clear();
    this.#forgetBeginning(session, channel, consumer);
    consumer.base = offset;
    const reading = [...session.subscriptions.values()].filter(({ from }) => from.has(channel));
    for (const { from } of reading) from.set(channel, offset);
    consumer.readTo = reading.length > 0 ? Infinity : offset;
  }

  /** A seek or a SUBSCRIBE was not answered: where the reader stands, nobody knows. */
  unheard(session: SessionFacts, channel: string): void {
    const consumer = at(session.consumers, channel, () => newConsumer(1, Infinity));
    for (const offset of [...consumer.inFlight, ...consumer.acked.keys()]) {
      consumer.acked.set(offset, { state: "maybe", at: 0 });
    }
    consumer.inFlight.clear();
    this.#forgetBeginning(session, channel, consumer);
    consumer.replaysBelow = Infinity;
    consumer.doubtful = true;
    consumer.base = 1;
    consumer.readTo = Infinity;
    for (const { from } of session.subscriptions.values()) {
      if (from.has(channel)) from.set(channel, Infinity);
    }
  }

  /** A seek outranks both the first 30 seconds and Retain Handling 2. */
  #forgetBeginning(session: SessionFacts, channel: string, consumer: Consumer): void {
    consumer.beginning = this.#added.unknown();
    for (const subscription of filtersOf(session, channel)) subscription.skippedBelow = 0;
  }

  /** Everything that could move has moved. */
  settled(facts: Facts, session: SessionFacts, now: number): void {
    for (const [channel, consumer] of session.consumers) {
      const next = facts.nexts.get(channel) ?? 1;
      if (consumer.readTo === Infinity) consumer.readTo = next;
      if (consumer.replaysBelow === Infinity) consumer.replaysBelow = next;
      if (consumer.beginning?.offset === Infinity) consumer.beginning.offset = next;
      let read = false;
      for (const { filter, from, sure } of session.subscriptions.values()) {
        if (from.get(channel) === Infinity) from.set(channel, next);
        read ||= from.has(channel) || mayReach(filter, sure, channel);
      }
      if (read && session.connection !== undefined) consumer.readTo = next;
      if (session.connection === undefined) continue;
      if (read) consumer.floorMet = facts.floors.get(channel) ?? 1;
      const lowest = lowestOf(consumer.inFlight);
      for (const [offset, ack] of consumer.acked) {
        settle(ack, now - this.slackMs, now, offset < lowest);
      }
    }
  }

  /** A clean DISCONNECT was answered by the close: every acknowledgement before it is kept. */
  left(session: SessionFacts): void {
    for (const { acked, inFlight } of session.consumers.values()) {
      const lowest = lowestOf(inFlight);
      for (const [offset, ack] of acked) {
        if (ack.state !== "maybe") ack.state = offset < lowest ? "stored" : "sure";
      }
    }
  }

  /** A CONNACK must name a gap if retention took an owed record meanwhile. */
  toldOfGaps(facts: Facts, session: SessionFacts, named: readonly string[]): void {
    for (const channel of named) {
      const base = session.consumers.get(channel)?.base ?? Infinity;
      if (base < (facts.floors.get(channel) ?? 1)) continue;
      throw new Broken("1", `${session.client} was told of a gap in ${channel}, and has none`);
    }
    if (session.connection !== undefined) return;
    for (const [channel, { floorMet, had, doubtful }] of session.consumers) {
      if (doubtful || named.includes(channel)) continue;
      for (let offset = floorMet; offset < (facts.floors.get(channel) ?? 1); offset++) {
        if (had.has(offset) || !this.#owes(facts, session, channel, offset)) continue;
        throw new Broken("1", `${session.client} lost record ${offset} of ${channel} untold`);
      }
    }
  }

  connected(facts: Facts, session: SessionFacts, now: number): void {
    for (const [channel, consumer] of session.consumers) {
      consumer.floorMet = facts.floors.get(channel) ?? 1;
      if (consumer.beginning !== undefined) this.#added.connected(consumer.beginning, now);
    }
  }

  connectionGone(session: SessionFacts, now: number): void {
    for (const [channel, consumer] of session.consumers) {
      // It may have read what came in the last moment.
      if ([...session.subscriptions.values()].some(({ from }) => from.has(channel))) {
        consumer.readTo = Infinity;
      }
      consumer.last = 0;
      consumer.lastOf.clear();
      if (consumer.beginning !== undefined) this.#added.connectionGone(consumer.beginning, now);
      for (const ack of consumer.acked.values()) if (ack.state === "sent") ack.state = "maybe";
    }
  }

  /** The broker is gone: from the lowest record not acknowledged on, everything may come again. */
  stopped(session: SessionFacts, graceful: boolean): void {
    for (const consumer of session.consumers.values()) {
      const lowest = lowestOf(consumer.inFlight);
      for (const [offset, ack] of consumer.acked) {
        const kept = ack.state === "stored" || (graceful && ack.state === "sure");
        ack.state = kept && offset < lowest ? "stored" : "maybe";
      }
      consumer.inFlight.clear();
      consumer.last = 0;
      consumer.lastOf.clear();
      if (!graceful && consumer.beginning !== undefined) this.#added.killed(consumer.beginning);
    }
  }

  /** The broker went back to what it had before: its floors say nothing of what is suspected. */
  forgotten(): void {
    this.#suspicions = [];
  }

  /** Floors are known anew: what was stepped over below them is excused. */
  collected(facts: Facts): void {
    for (const { consumer, channel, offset, message } of this.#suspicions.splice(0)) {
      // A client that is not told offsets had it, as was found later.
      if (consumer.had.has(offset)) continue;
      if (offset >= (facts.floors.get(channel) ?? 1)) throw new Broken("1", message);
    }
  }

  finish(facts: Facts, session: SessionFacts): void {
    for (const [channel, consumer] of session.consumers) {
      const floor = facts.floors.get(channel) ?? 1;
      for (const offset of facts.records.get(channel)?.keys() ?? []) {
        if (offset < floor || consumer.had.has(offset)) continue;
        if (!this.#owes(facts, session, channel, offset)) continue;
        throw new Broken("1", `${session.client} never got record ${offset} of ${channel}`);
      }
    }
  }
}

function filtersOf(session: SessionFacts, channel: string): Subscription[] {
  return [...session.subscriptions.values()].filter(({ filter }) =>
    channelsOf(filter).includes(channel)
  );
}

/** A filter whose SUBACK never came may be held all the same. */
function mayReach(filter: string, sure: boolean, channel: string): boolean {
  return !sure && channelsOf(filter).includes(channel);
}

function newConsumer(base: number, readTo: number): Consumer {
  return {
    acked: new Map(),
    inFlight: new Set(),
    last: 0,
    lastOf: new Map(),
    beginning: undefined,
    replaysBelow: 0,
    overtaken: new Set(),
    base,
    readTo,
    floorMet: 1,
    had: new Set(),
    doubtful: false,
    epoch: 0,
  };
}

function lowestOf(offsets: ReadonlySet<number>): number {
  let lowest = Infinity;
  for (const offset of offsets) lowest = Math.min(lowest, offset);
  return lowest;
}

/** The broker has taken in what was sent; after an interval it has stored it, unless `mayWait`. */
export function settle(ack: Ack, storedUntil: number, now: number, stores = true): void {
  if (ack.state === "sent") {
    ack.state = "sure";
    ack.at = now;
  } else if (ack.state === "sure" && stores && storedUntil - ack.at >= KEPT_AFTER_MS) {
    ack.state = "stored";
  }
}
