import type { AlertRule } from "../config/resolve/alerts.ts";
import type { BridgeConfiguration } from "../config/resolve/bridges.ts";
import { intersects } from "../topics/filter.ts";
import { TopicMapping } from "../topics/template.ts";

/**
 * Sets `byOrigin` if a bridge may have brought rows of the rule's table. In any other table, a row with an
 * earlier time than the one before shows that this broker's clock went back.
 */
export function withBridgedRows(
  rule: AlertRule,
  bridges: readonly BridgeConfiguration[],
  hasGateways: boolean,
): AlertRule {
  const isFetched = bridges.flatMap(({ rules }) => rules).some(({ direction, filter, topic }) =>
    direction !== "out" &&
    rule.filters.some((each) => intersects(each, new TopicMapping(filter, topic).image))
  );
  return rule.receivedAt !== "here" && (hasGateways || isFetched)
    ? { ...rule, byOrigin: true }
    : rule;
}
