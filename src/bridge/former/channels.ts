/** Counts what a bridge has left unsent in `append` channels, and forgets its positions there. */
import { doneStretches } from "../../broker/channels/append/acknowledged.ts";
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import { Pace } from "../../platform/async/pace.ts";
import { inRanges } from "../../storage/logs/offset_ranges.ts";
import { HELD_TOPIC } from "../../storage/notes/bridge_kinds.ts";
import { forgetStream } from "../../storage/notes/sent_streams.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import { ruleOfReader } from "../../storage/sessions/readers.ts";
import { TopicMapping } from "../../topics/template.ts";
import type { BridgeCore } from "../core.ts";
import { heldPrefix } from "../outbound/held_notes.ts";
import { mayCross, readerOf } from "../outbound/rule.ts";
import type { RosterEntry } from "./roster.ts";

const PAGE_RECORDS = 1_024;
const PAGE_BYTES = 1024 * 1024;
/** A start waits for the count. After so many pages with unsent records, the rest counts unread. */
const MOST_PAGES = 16;

/** Some unsent records, and the offset of their last. It tells when retention has deleted them. */
interface UnsentRun {
  readonly records: number;
  readonly last: Offset;
}

export interface FormerBacklog {
  readonly channel: string;
  readonly reader: string;
  readonly runs: readonly UnsentRun[];
}

/** @throws StorageFailure */
export async function* backlogsOf(
  broker: BridgeCore,
  { name, isWebhook, rules, ends = [] }: RosterEntry,
): AsyncGenerator<FormerBacklog> {
  const mappings = rules.map(({ filter }) => new TopicMapping(filter, undefined));
  const ruleOf = (topic: string) => rules[mappings.findIndex((each) => each.matches(topic))];
  for (const [channelName, end] of ends) {
    const channel = broker.routes.channel(channelName);
    if (channel?.kind !== "append") continue;
    const { found } = await heldIn(channel, name);
    const held = new Map(found.flatMap(({ note }) => note ? [[note.topic, note]] : []));
    for (const rule of rules) {
      const reader = readerOf(name, rule);
      const position = await channel.store.position(reader);
      if (position === undefined) continue;
      const done = doneStretches(position);
      const isUnsent = ({ offset, message }: StoredRecord) =>
        ruleOf(message.topic) === rule && !inRanges(done, offset) &&
        offset > (held.get(message.topic)?.last ?? -1) &&
        (isWebhook || mayCross(name, rule, broker.peers.relays, message));
      const runs = [
        ...held.values().filter(({ topic }) => ruleOf(topic) === rule),
        // A garbled note stands for at least one record.
        ...found.filter(({ note }) => !note).map(() => ({ records: 1, last: end - 1 })),
        ...await runsIn(broker, channel, rule.filter, [position.offset, end], isUnsent),
      ];
      yield { channel: channelName, reader, runs };
    }
  }
}

async function runsIn(
  { context }: BridgeCore,
  { store }: AppendChannel,
  filter: string,
  [from, end]: [Offset, Offset],
  isUnsent: (record: StoredRecord) => boolean,
): Promise<UnsentRun[]> {
  const runs: UnsentRun[] = [];
  // A salvage can shorten the log.
  end = Math.min(end, store.next());
  for (const pace = new Pace(context.clock); from < end; await pace.yieldIfDue()) {
    if (runs.length === MOST_PAGES) return [...runs, { records: end - from, last: end - 1 }];
    const page = await store.readMatching(from, [filter], PAGE_RECORDS, PAGE_BYTES);
    from = Math.max(from + 1, page.belowFloor ? page.floor : page.next);
    if (page.belowFloor) continue;
    const unsent = page.records.filter((record) => record.offset < end && isUnsent(record));
    if (unsent.length > 0) runs.push({ records: unsent.length, last: unsent.at(-1)!.offset });
  }
  return runs;
}

async function heldIn({ provider, name }: AppendChannel, bridge: string) {
  const notes = await NoteStore.open(provider, HELD_TOPIC);
  return { notes, found: await Array.fromAsync(notes.scan(`${heldPrefix(bridge, name)}+`)) };
}

/** @throws StorageFailure */
export async function forgetPositions({ channels }: BridgeCore, bridge: string): Promise<void> {
  for (const channel of channels) {
    if (channel.kind !== "append") continue;
    const readers = [...channel.store.readers()].map(([reader]) => reader)
      .filter((reader) => ruleOfReader(reader)?.startsWith(`${bridge} `));
    if (readers.length === 0) continue;
    const { notes, found } = await heldIn(channel, bridge);
    await notes.remove(found);
    for (const reader of readers) {
      await forgetStream(channel.provider, reader, channel.name);
      await channel.store.dropPosition(reader, "departed");
    }
  }
}
