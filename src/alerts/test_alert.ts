/** The message with which an operator tries the way of alerts. */
import type { PublishRequest } from "../broker/publishing/publish.ts";
import { ALERT_TEST, ALERTS } from "../topics/filter.ts";

/** A test that a receiver refuses must not be retried for ever. */
export const TEST_LASTS_MS = 600_000;

export function testAlert(brokerId: string, wallMs: number): PublishRequest {
  const time = new Date(wallMs).toISOString();
  const message = {
    state: "test",
    rule: ALERT_TEST.slice(ALERTS.length),
    topic: "",
    value: null,
    since: time,
    text: "Test: this is a test of saguin's alerts. Nothing is wrong.",
    broker: brokerId,
    time,
  };
  return {
    topic: ALERT_TEST,
    payload: new TextEncoder().encode(JSON.stringify(message)),
    qos: 1,
    retain: false,
    properties: { messageExpiry: TEST_LASTS_MS / 1_000 },
  };
}
