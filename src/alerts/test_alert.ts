/** The message with which an operator tries the way of alerts. */
import type { PublishRequest } from "../broker/publishing/publish.ts";
import { ALERTS } from "../topics/filter.ts";

/** No rule's name begins with an underscore. */
const TEST_RULE = "_test";
export const TEST_TOPIC = ALERTS + TEST_RULE;

/** A test that a receiver refuses must not be retried for ever. */
export const TEST_LASTS_MS = 600_000;

export function testAlert(brokerId: string, wallMs: number): PublishRequest {
  const time = new Date(wallMs).toISOString();
  const message = {
    state: "test",
    rule: TEST_RULE,
    topic: "",
    value: null,
    since: time,
    text: "Test: this is a test of saguin's alerts. Nothing is wrong.",
    broker: brokerId,
    time,
  };
  return {
    topic: TEST_TOPIC,
    payload: new TextEncoder().encode(JSON.stringify(message)),
    qos: 1,
    retain: false,
    properties: { messageExpiry: TEST_LASTS_MS / 1_000 },
  };
}
