/**
 * Creates the message sources of an outbound bridge rule, which supply the local messages that the
 * rule forwards.
 */
import type { Broker } from "../../broker/broker.ts";
import type { AppendChannel } from "../../broker/channels/append.ts";
import type { Provider } from "../../storage/contract.ts";
import { covers } from "../../topics/filter.ts";
import { KeptSource } from "./kept_source.ts";
import { LatestSource } from "./latest_source.ts";
import { LiveSource } from "./live_source.ts";
import { LogSource, type Readable } from "./log_source.ts";
import type { BridgeOutbox } from "./outbox.ts";
import type { OutboundRule } from "./rule.ts";

/**
 * Creates the message sources of an outbound bridge rule. There is one for each message log
 * (`append` channel) and last-value store (`latest` channel) that matches the rule's filter. One
 * more source covers ordinary MQTT topics. Job queues (`queue` channels) are never forwarded.
 * @param home the storage provider that holds the broker's sessions
 * @throws StorageFailure
 */
export async function openSources(
  rule: OutboundRule,
  { routes, publisher }: Broker,
  home: Provider,
  outbox: BridgeOutbox,
): Promise<void> {
  const { filter, keep } = rule.settings;
  for (const channel of routes.touched(filter)) {
    if (channel.kind === "append") {
      const source = await LogSource.open(rule, readable(rule, channel), outbox.lane(filter, true));
      channel.bridgeReaders.add(rule.reader);
      channel.watch([filter], () => source.fill());
      rule.sources.push(source);
    } else if (channel.kind === "latest") {
      const source = await LatestSource.open(rule, channel, outbox.lane(filter, true));
      channel.watchers.push((offset, message) => source.changed(offset, message));
      rule.sources.push(source);
    }
  }
  const source = keep === undefined
    ? new LiveSource(rule, home, outbox.lane(filter, false))
    : await KeptSource.open(rule, home, outbox.lane(filter, true));
  rule.sources.push(source);
  const claims = [...routes.placements()].flatMap(({ filters }) => filters);
  if (claims.some((claim) => covers(claim, filter))) return;
  publisher.copying.push({
    takes: (topic) => rule.carries(topic),
    copies: (message) =>
      routes.route(message.topic).kind === "broadcast" && rule.takes(message)
        ? source.copies(message)
        : undefined,
  });
}

function readable({ deps, reader, filter }: OutboundRule, channel: AppendChannel): Readable {
  return {
    channel,
    provider: channel.provider,
    start: channel.start,
    perishable: false,
    passed: (position, floor) => {
      channel.passed(reader, "bridge", position, floor);
      const reason = `retention removed records of ${channel.name} before they were sent`;
      deps.notSent("retention", filter, reason, floor - position);
    },
    lost: (topic, count) =>
      deps.notSent("retention", topic, "retention removed records of a parked topic", count),
  };
}
