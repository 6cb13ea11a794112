import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import type { Channel } from "../../broker/channels/channel.ts";
import type { AppendStore } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import { covers, isSystem } from "../../topics/filter.ts";
import { ChannelSource } from "./channel_source.ts";
import type { RuleHistory } from "./history.ts";
import { KeptSource } from "./kept_source.ts";
import type { BridgeLane } from "./lane.ts";
import { LatestSource } from "./latest_source.ts";
import { LiveSource } from "./live_source.ts";
import { LogSource, type Readable } from "./log_source.ts";
import { OrdinarySource } from "./ordinary_source.ts";
import type { BridgeOutbox } from "./outbox.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";
import type { BridgeCore } from "../core.ts";

/**
 * For a channel that a configuration reload has just added, returns the offset at which a bridge
 * starts to forward it. Returns undefined for other channels.
 */
export type AddedAt = (channel: Channel) => Offset | undefined;

/**
 * There is one source for each `append` and `latest` channel that matches the rule's filter. One
 * more source covers ordinary MQTT topics. `queue` channels are never forwarded.
 * @throws StorageFailure
 */
export async function openSources(
  rule: OutboundRule,
  broker: BridgeCore,
  history: RuleHistory,
  outbox: Pick<BridgeOutbox, "lane">,
  addedAt: AddedAt,
): Promise<void> {
  const { routes } = broker;
  const { filter } = rule;
  const newLane = (stored: boolean) => {
    const lane = outbox.lane(filter, stored);
    lane.maxQos = rule.settings.maxQos;
    return lane;
  };
  const source = rule.ordinary = await openOrdinary(rule, broker, history, newLane);
  rule.bypass = source.bypass;
  if (rule.settings.keep?.written === false) rule.defaultBuffers = source.buffers;
  const ofChannels = new Map<Channel | undefined, BridgeSource>([[undefined, source]]);
  for (const channel of routes.touched(filter)) {
    if (channel.kind === "queue") continue;
    const waits = await source.precedes(routes.placement(channel.name)!.filters);
    if (channel.kind === "append") {
      const start = await history.startIn(channel.store, rule) ??
        Math.min(channel.start, addedAt(channel) ?? Infinity);
      const isOfKnownRule = history.knows(rule) && addedAt(channel) === undefined;
      const isStoredThere = (each: string) => routes.touched(each).includes(channel);
      const takenFrom = history.takenFrom(channel.store, rule, isStoredThere);
      const hasOthers = !carriesAll(rule, broker, channel);
      const log = { ...readable(rule, channel, start), waits, isOfKnownRule, takenFrom, hasOthers };
      const takesAll = !hasOthers &&
        rule.deps.settings.rules.every(({ direction }) => direction === "out");
      const reader = await LogSource.open(rule, log, newLane(true));
      rule.sources.push(new ChannelSource(rule, channel, reader, takesAll));
    } else {
      const start = await history.startInLatest(channel, rule) ?? addedAt(channel);
      const values = await LatestSource.open(
        rule,
        channel,
        newLane(true),
        start,
        waits,
      );
      rule.latest.set(channel.name, values);
      rule.sources.push(values);
    }
    ofChannels.set(channel, rule.sources.at(-1)!);
  }
  rule.sources.push(source);
  const claims = [...routes.placements()].flatMap(({ filters }) => filters);
  if (!isSystem(filter) && claims.some((claim) => covers(claim, filter))) return;
  rule.copying = {
    takes: (topic) => rule.carries(topic),
    hasBypass: (topic) => rule.carries(topic) && source.hasBypass(topic),
    copies: (message, _origin, _rights, request) =>
      routes.holder(message.topic) === undefined && rule.takes(message) &&
        !rule.deps.skips(message.topic, message.clientId)
        ? source.copies(message, request)
        : undefined,
    passOn: (message, told) => {
      const from = ofChannels.get(routes.holder(message.topic));
      if (from === undefined || told.has(from.lane) || !rule.carries(message.topic)) return;
      // Older messages go first, unless storage keeps them from being read.
      const { connected, probing } = rule.deps;
      if (!connected && !probing || from.lag > 0 && from.lane.sendsBacklog) return;
      told.add(from.lane);
      const addressed = rule.addressed(message);
      return addressed && from.lane.addUnstored(addressed);
    },
  };
}

/**
 * Normally the rule reads only its own buffer. If a configuration change has replaced older rules
 * with this one, their buffers may still hold messages. The rule then reads those buffers too.
 */
async function openOrdinary(
  rule: OutboundRule,
  { retention: { limits } }: BridgeCore,
  history: RuleHistory,
  newLane: (stored: boolean) => BridgeLane,
): Promise<OrdinarySource> {
  const { keep } = rule.settings;
  const lane = newLane(true);
  // Without a written `keep`, ordinary topics must be as fast as they are without a buffer.
  lane.wholeWindow = keep?.written !== true;
  const buffers: KeptSource[] = [];
  const isOwn = (store: AppendStore) => store.channel === keep?.store;
  for (const store of history.buffers.toSorted((a, b) => Number(isOwn(a)) - Number(isOwn(b)))) {
    const start = await history.startIn(store, rule);
    if (!isOwn(store) && (start === undefined || !history.mayHold(store))) continue;
    const readers = history.bufferReaders.getOrInsert(store, []);
    const older = [...buffers];
    const waits = () => older.some(({ drained }) => !drained);
    const buffer = { store, provider: history.home, limits, start, readers, waits };
    buffers.push(await KeptSource.open(rule, buffer, lane));
  }
  const live = new LiveSource(rule, history.home, newLane(false));
  return new OrdinarySource(rule, live, buffers, keep && buffers.at(-1));
}

/** Returns true if `rule` carries every topic of `channel`. */
function carriesAll(rule: OutboundRule, { routes }: BridgeCore, { name }: AppendChannel): boolean {
  return !rule.shadowed &&
    routes.placement(name)!.filters.every((claim) => covers(rule.filter, claim));
}

function readable(
  { deps, reader, filter }: OutboundRule,
  channel: AppendChannel,
  start: Offset,
): Readable {
  return {
    channel,
    provider: channel.provider,
    start,
    perishable: false,
    causeOfTrimming: () => channel.hasYielded ? "room" : "retention",
    passed: (position, floor) => {
      channel.passed(reader, "bridge", position, floor);
      const reason = channel.hasYielded
        ? `the room of old records of ${channel.name} was needed before they were sent`
        : `retention removed records of ${channel.name} before they were sent`;
      deps.notSent("retention", filter, reason, floor - position);
    },
    passedGap: (start, end) => {
      channel.passedGap(reader, "bridge", start, end);
      deps.lostToDamage(filter, end - start);
    },
    lost: (topic, count) =>
      deps.notSent("retention", topic, "retention removed records of a parked topic", count),
  };
}
