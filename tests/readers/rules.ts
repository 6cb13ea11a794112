/**
 * What a reader of a channel must get, and what it must not. A message that is in neither set may
 * come or not, for example if its PUBLISH and the SUBSCRIBE were on their way at the same time.
 */
import { plainMatches } from "../topics/oracle.ts";
import type { Client } from "./client.ts";
import type { History } from "./histories.ts";
import { type Arrival, type Exchange, type Message, NEVER, type Subscription } from "./journal.ts";

const REPLAY_MS = 30_000;
/** The rules demand nothing this close to the end of the 30 seconds. */
const MARGIN_MS = 1_500;

export class Violation extends Error {
  constructor(readonly rule: string, detail: string) {
    super(`${rule}: ${detail}`);
  }
}

export const REASONS = ["twin", "first replay", "added filter", "backlog"] as const;
export type Reason = typeof REASONS[number];

function before(first: Exchange, second: Exchange): boolean {
  return first.answered.tick < second.sent.tick;
}

function precedes(first: Message, second: Message): boolean {
  return before(first.publish, second.publish) ||
    first.by === second.by && first.qos === second.qos && first.number < second.number;
}

function matching(subscriptions: readonly Subscription[], { topic }: Message): Subscription[] {
  return subscriptions.filter(({ filter }) => plainMatches(filter, topic));
}

/** Returns the options that may have been in force at some time since the message was published. */
function optionsSince({ versions }: Subscription, { publish }: Message) {
  return versions.filter((_, i) => !versions[i + 1] || !before(versions[i + 1].subscribe, publish));
}

function wants(client: Client, subscription: Subscription, message: Message): boolean {
  const { name } = client;
  const mayHaveExpired = client.now().ms + MARGIN_MS > message.publish.sent.ms + message.lifeMs;
  return message.publish.answered !== NEVER && !mayHaveExpired &&
    optionsSince(subscription, message)
      .every(({ qos, noLocal }) => qos > 0 && !(noLocal && message.by === name));
}

/** True if a filter has asked for the message from before its PUBLISH until now. */
function stayedSubscribed(client: Client, message: Message): boolean {
  return matching(client.journal.subscribed, message).some((each) =>
    before(each.versions[0].subscribe, message.publish) && wants(client, each, message)
  );
}

export class ReaderRules {
  constructor(readonly reader: Client, readonly twin: Client, readonly start: History["start"]) {}

  /** Returns the messages that the reader must have once it has caught up. */
  owed(): { message: Message; reason: Reason }[] {
    const { reader, twin } = this;
    return reader.side.messages.flatMap((message) => {
      const reason = twin.journal.arrivals.has(message.number) && stayedSubscribed(reader, message)
        ? "twin"
        : matching(reader.journal.subscribed, message)
          .map((each) => this.#replays(each, message)).find(Boolean);
      return reason === undefined ? [] : [{ message, reason }];
    });
  }

  /** @param had is what counts as received */
  missing(had: "arrivals" | "finished" = "finished"): Violation | undefined {
    const { reader, twin } = this;
    // Without this check, a twin that gets nothing would excuse everything.
    const lost = twin.side.messages.find((message) =>
      !twin.journal.arrivals.has(message.number) && stayedSubscribed(twin, message)
    );
    if (lost !== undefined) return this.#violation("missing without a channel", lost);
    const owed = this.owed().find(({ message }) => !reader.journal[had].has(message.number));
    return owed && this.#violation(`missing (${owed.reason})`, owed.message);
  }

  /** Throws if something has arrived that should not have. */
  checkArrivals(): void {
    const { journal, side } = this.reader;
    const newest = new Map<string, Message>();
    for (const [number, arrivals] of journal.arrivals) {
      const message = side.messages[number];
      if (arrivals.filter(({ qos }) => qos === 2).length > 1) {
        throw this.#violation("doubled at QoS 2", message);
      }
      if (new Set(arrivals.map(({ at }) => at.connection)).size < arrivals.length) {
        throw this.#violation("repeated on one connection", message);
      }
      const objections = matching(journal.subscriptions, message)
        .map((each) => this.#objection(each, message, arrivals[0]));
      if (objections.every(Boolean)) {
        throw this.#violation(`unwanted (${objections.at(-1) ?? "no filter"})`, message);
      }
      if (this.#cameExpired(message, arrivals[0])) throw this.#violation("expired", message);
      const last = newest.get(message.topic);
      if (last && precedes(message, last) && !this.#mayBeLostAtQos0(message)) {
        throw this.#violation("out of order", message);
      }
      newest.set(message.topic, message);
      if (this.#differsFromTwin(message, arrivals[0])) {
        throw this.#violation("other RETAIN or identifiers than the twin's", message);
      }
    }
  }

  /** A delivery that has begun is finished. One at QoS 2 begins with a write, and others wait behind it. */
  #cameExpired({ publish, lifeMs }: Message, { at, dup }: Arrival): boolean {
    const mayHaveBegun = dup ||
      this.reader.journal.subscriptions.some(({ versions }) =>
        versions.some(({ qos }) => qos === 2)
      );
    return !mayHaveBegun && at.ms > publish.answered.ms + lifeMs + MARGIN_MS;
  }

  #violation(rule: string, { number, topic }: Message): Violation {
    return new Violation(rule, `message ${number} on ${topic}, for ${this.reader.name}`);
  }

  /** Says why a filter must get a record, even if the record is older than the filter. */
  #replays(subscription: Subscription, message: Message): Reason | undefined {
    const { versions: [added], beginning: { subscribe, left } } = subscription;
    if (added.retainHandling === 2 || !wants(this.reader, subscription, message)) return;
    if (!this.#isEarly(subscription) || this.#mayBeSpent(subscription, message)) return;
    if (left !== undefined) {
      return !this.reader.options.clean && before(left, message.publish) ? "backlog" : undefined;
    }
    if (this.start === "tail") return;
    return added.subscribe === subscribe ? "first replay" : "added filter";
  }

  /** True if the filter surely came in the first 30 seconds, or in those of the next connection. */
  #isEarly({ versions: [{ subscribe }], beginning }: Subscription): boolean {
    if (subscribe === beginning.subscribe) return true;
    const [began, { answered }] = [beginning.subscribe.sent, subscribe];
    const [first, next] = this.reader.journal.connections.slice(began.connection);
    const limit = REPLAY_MS - MARGIN_MS;
    if (answered.connection === began.connection) return answered.ms - began.ms < limit;
    return answered.connection === began.connection + 1 && first.ended.ms - began.ms < limit &&
      answered.ms - next.opened.ms < limit;
  }

  /** True if an earlier filter may have dealt with the record for good, without its arrival. */
  #mayBeSpent(subscription: Subscription, message: Message): boolean {
    const { journal, side, name } = this.reader;
    const { subscribe } = subscription.versions[0];
    const earlier = matching(journal.subscriptions, message)
      .filter(({ versions }) => versions[0].subscribe.sent.tick < subscribe.sent.tick);
    return earlier.some(({ versions }) => {
      if (this.#mayBeLostAtQos0(message)) return true;
      if (message.by === name && versions.some(({ noLocal }) => noLocal)) return true;
      // A skipped record cannot follow a newer one of its topic.
      return versions[0].retainHandling === 2 &&
        side.messages.some((newer) =>
          newer.topic === message.topic && newer !== message && !precedes(newer, message) &&
          !before(newer.publish, versions[0].subscribe) && !before(subscribe, newer.publish)
        );
    });
  }

  #mayBeLostAtQos0(message: Message): boolean {
    const { subscriptions, connections } = this.reader.journal;
    return matching(subscriptions, message).flatMap((each) => optionsSince(each, message))
      .some(({ qos, subscribe }) =>
        qos === 0 && subscribe.sent.connection < connections.length - 1
      );
  }

  /** Says why this filter cannot be the reason for an arrival. */
  #objection(subscription: Subscription, message: Message, arrival: Arrival): string | undefined {
    const { journal, name, options } = this.reader;
    const { versions, unsubscribe, beginning } = subscription;
    const [{ publish }, [added]] = [message, versions];
    if (arrival.at.tick < added.subscribe.sent.tick) return "no filter";
    if (unsubscribe !== undefined && unsubscribe.answered.tick < arrival.at.tick) {
      // MQTT lets a broker finish a delivery that it has begun. One at QoS 2 waits for a write
      // before it is sent, and others wait behind it.
      const begun = arrival.dup || journal.subscriptions.flatMap((each) => each.versions)
        .some(({ qos, subscribe }) => qos === 2 && subscribe.sent.tick < unsubscribe.sent.tick);
      if (!begun || before(unsubscribe, publish)) return "unsubscribed";
    }
    if (message.by === name && versions.every(({ noLocal }) => noLocal)) return "No Local";
    if (!before(publish, added.subscribe)) return;
    if (versions.every(({ retainHandling }) => retainHandling === 2)) return "Retain Handling 2";
    if (this.start === "tail") {
      if (before(publish, journal.subscriptions[0].beginning.subscribe)) return "tail";
      const { left, subscribe } = beginning;
      if (options.clean && left && before(left, publish) && before(publish, subscribe)) {
        return "tail, clean session";
      }
    }
    return this.#isTooLate(subscription, message) ? "late filter" : undefined;
  }

  /**
   * A late filter begins at the session's position. That is known to be past a record only if the
   * reader was idle after the record and after its 30 seconds.
   */
  #isTooLate({ versions: [added], beginning }: Subscription, { publish }: Message): boolean {
    const { connections, idle } = this.reader.journal;
    const began = beginning.subscribe.answered;
    return idle.some(({ tick, ms, connection }) => {
      if (tick < Math.max(began.tick, publish.answered.tick)) return false;
      if (tick > added.subscribe.sent.tick) return false;
      const own = connections.slice(began.connection, connection + 1);
      let from = began.ms;
      for (let i = 1; i < own.length; i++) {
        const endedEarly = i === 1 && own[0].ended.ms - began.ms < REPLAY_MS + MARGIN_MS;
        // A killed broker may not have stored that the time was used up.
        if (endedEarly || own[i - 1].killed) from = own[i].opened.ms;
      }
      return ms - from > REPLAY_MS + MARGIN_MS;
    });
  }

  /** Compares only a message whose filters have not changed since it was published. */
  #differsFromTwin(message: Message, arrival: Arrival): boolean {
    const [twin, ...copies] = this.twin.journal.arrivals.get(message.number) ?? [];
    if (twin === undefined || copies.length > 0) return false;
    if (`${arrival.retain} ${arrival.identifiers}` === `${twin.retain} ${twin.identifiers}`) {
      return false;
    }
    return [this.reader, this.twin].every(({ journal, side }) =>
      matching(journal.subscriptions, message).every(({ versions, unsubscribe }) =>
        before(unsubscribe ?? versions.at(-1)!.subscribe, side.messages[message.number].publish)
      )
    );
  }
}
