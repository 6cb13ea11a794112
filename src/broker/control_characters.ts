/**
 * MQTT lets a client close its connection on a string with a control character or a noncharacter
 * (MQTT 5, 1.5.4), and libmosquitto does. A retained or queued message of that kind locks such a
 * client out, because it comes again at every reconnect.
 */
import { ageOf, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import type { BorrowedMessage, Headers, PublishProperties } from "../storage/record.ts";
import { Reason, type Refusal } from "./refusals/reason.ts";

export const CONTROL_CHARACTER = /[\p{Cc}\p{Noncharacter_Code_Point}]/u;

const MOST_SIGHTINGS = 20;
const SIGHTING_MS = 3_600_000;

export const TOPIC_REFUSAL: Refusal = {
  code: Reason.TopicNameInvalid,
  reason: "the topic has a control character, and broker.mqtt.control_characters is refuse",
};

export const PROPERTY_REFUSAL: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "a property has a control character, and broker.mqtt.control_characters is refuse",
};

export function inProperties(
  { contentType = "", responseTopic = "" }: PublishProperties,
  headers: Headers | undefined,
): boolean {
  return CONTROL_CHARACTER.test(contentType + responseTopic) ||
    (headers?.some(([name, value]) => CONTROL_CHARACTER.test(name + value)) ?? false);
}

/** With `refuse`, the value of such a topic can still be deleted, but no subscriber is told. */
export function isHiddenDeletion(
  { refusesControlCharacters }: { readonly refusesControlCharacters?: boolean },
  { topic, payload }: Pick<BorrowedMessage, "topic" | "payload">,
): boolean {
  return payload.length === 0 && refusesControlCharacters === true &&
    CONTROL_CHARACTER.test(topic);
}

interface Sighting {
  readonly topic: string;
  readonly part: "topic" | "property";
  /** Empty for an AMQP client. */
  readonly clientId: string;
  readonly user: string;
  readonly lastSeen: Nanoseconds;
}

/** The first few topics on which such a message was seen in the last hour. */
export class Sightings {
  readonly #byTopic = new Map<string, Sighting>();

  /** Returns true if the topic is new to the list. */
  add(sighting: Sighting): boolean {
    const known = this.#byTopic.has(sighting.topic);
    if (!known && this.recent(sighting.lastSeen).length >= MOST_SIGHTINGS) return false;
    this.#byTopic.set(sighting.topic, sighting);
    return !known;
  }

  delete(topic: string): void {
    this.#byTopic.delete(topic);
  }

  recent(now: Nanoseconds): Sighting[] {
    for (const { topic, lastSeen } of this.#byTopic.values()) {
      if (toMilliseconds(ageOf(lastSeen, now)) >= SIGHTING_MS) this.#byTopic.delete(topic);
    }
    return [...this.#byTopic.values()];
  }
}
