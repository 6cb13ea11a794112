/** Carries the MQTT origin of a message into the routing of its dead letters, also over a restart. */
import type { DeadLetterOrigin } from "../exchanges/route_guard.ts";
import { passesTopics, type Topology } from "../exchanges/router.ts";
import type { AmqpMessage } from "../message.ts";
import { headersOf, withHeader } from "../wire/headers.ts";
import { textField, textOf } from "../wire/table.ts";
import { furtherKeys } from "./further_keys.ts";

/** A publisher that writes this header itself can only narrow the route of its own dead letters. */
const TOPIC_HEADER = "x-mqtt-topic";

/** Returns the message with a header that records its MQTT topic. */
export function withTopic(message: AmqpMessage, topic: string): AmqpMessage {
  return withHeader(message, TOPIC_HEADER, textField(topic));
}

/**
 * Reads the origin of a dead letter from its headers. `x-death` names the exchange and the routing keys with
 * which the message entered each queue that it has died in.
 */
export function originOf(topology: Topology, deadLetter: AmqpMessage): DeadLetterOrigin {
  const headers = headersOf(deadLetter);
  const deaths = headers.get("x-death");
  const blindKeys = furtherKeys(headers.get("BCC"));
  const addresses = (deaths?.type === "A" ? deaths.value : []).flatMap((death) => {
    if (death.type !== "F") return [];
    const exchange = textOf(death.value.get("exchange")) ?? "";
    const keys = [...furtherKeys(death.value.get("routing-keys")), ...blindKeys];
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
