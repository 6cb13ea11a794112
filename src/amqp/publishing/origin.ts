/**
 * Records the original MQTT topic of a message in a header, which survives a restart. The ACL rules
 * for that topic can then be applied when the message is dead-lettered.
 */
import type { DeadLetterOrigin } from "../exchanges/route_guard.ts";
import { passesTopics } from "../exchanges/router.ts";
import type { Topology } from "../exchanges/walk.ts";
import type { AmqpMessage } from "../message.ts";
import { headersOf, withHeader } from "../wire/headers.ts";
import { textField, textOf } from "../wire/table.ts";
import { deathsOf } from "./client_deaths.ts";
import { furtherKeys } from "./further_keys.ts";

/** Forging the header gains nothing, because it can only restrict where the dead letter goes. */
const TOPIC_HEADER = "x-mqtt-topic";

export function withTopic(message: AmqpMessage, topic: string): AmqpMessage {
  return withHeader(message, TOPIC_HEADER, textField(topic));
}

/** Reads from `x-death` how a dead letter was first published, ignoring a client's entries. */
export function originOf(topology: Topology, deadLetter: AmqpMessage): DeadLetterOrigin {
  const headers = headersOf(deadLetter);
  const blindKeys = furtherKeys(headers.get("BCC"));
  const addresses = deathsOf(headers).byBroker.flatMap((death) => {
    const exchange = textOf(death.get("exchange")) ?? "";
    const keys = [...furtherKeys(death.get("routing-keys")), ...blindKeys];
    return keys.map((key) => ({ exchange, key }));
  });
  return {
    topic: textOf(headers.get(TOPIC_HEADER)),
    crossedUnder: (matches) =>
      addresses.some(({ exchange, key }) =>
        matches(key) && passesTopics(topology, deadLetter, exchange, key)
      ),
  };
}
