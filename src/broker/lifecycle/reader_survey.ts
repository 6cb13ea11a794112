/** Finds the readers that stand before deleted records. It uses no storage, and visits only those sessions. */
import { clientOfReader, groupReader } from "../../storage/sessions/readers.ts";
import type { Offset } from "../../storage/record.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { Channel } from "../channels/channel.ts";
import type { ConsumerGroups } from "../channels/groups/consumer_groups.ts";
import type { Context } from "../context.ts";
import type { Sessions } from "./sessions.ts";
import type { SurveyedReader } from "../drops/reader_losses.ts";

interface SurveyedBroker {
  readonly context: Context;
  readonly channels: readonly Channel[];
  readonly sessions: Sessions;
  readonly groups: ConsumerGroups;
}

export function* surveyReaders(broker: SurveyedBroker): Iterable<SurveyedReader> {
  for (const channel of broker.channels) {
    if (channel.kind === "append") yield* ofSessions(channel, broker.sessions);
  }
  for (const { group, channel, hasGap, owedFrom } of broker.groups.readers()) {
    const reader = { channel: channel.name, reader: groupReader(group.name) };
    if (!hasGap && !broker.context.readerLosses.isTold(reader)) continue;
    yield { ...reader, isAway: !group.connected, gap: hasGap ? gapOf(channel, owedFrom) : "none" };
  }
}

function* ofSessions(channel: AppendChannel, sessions: Sessions): Iterable<SurveyedReader> {
  const floor = channel.store.floor();
  for (const [reader, offset] of channel.store.readers()) {
    const clientId = offset < floor ? clientOfReader(reader) : undefined;
    const session = clientId === undefined ? undefined : sessions.get(clientId);
    if (!session?.durable || !sessions.positions.hasGap(session, channel)) continue;
    const owedFrom = channel.consumer(session)?.cursor.owedFrom ?? channel.owedBeforeStart(reader);
    const gap = gapOf(channel, owedFrom);
    yield { channel: channel.name, reader, isAway: session.link === undefined, gap };
  }
}

function gapOf({ store }: AppendChannel, owedFrom: Offset): SurveyedReader["gap"] {
  return store.floor() > owedFrom ? "lost" : "history";
}

/** Yields every stored position with its reader and channel. */
export function* storedReaders(channels: readonly AppendChannel[]) {
  for (const { name, store } of channels) {
    for (const [reader, offset] of store.readers()) yield { channel: name, reader, offset };
  }
}
