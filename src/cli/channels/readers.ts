/** Lists who has a stored position in a channel. */
import { owedRanges } from "../../broker/channels/append/acknowledged.ts";
import type { ChannelCounters, ChannelData } from "../../storage/channels/channel_data.ts";
import { decodedLevel, HELD_TOPIC, VALUE_POSITION } from "../../storage/notes/bridge_kinds.ts";
import { type NoteKind, parseNote } from "../../storage/notes/kind.ts";
import { sizeOf, subtract } from "../../storage/logs/offset_ranges.ts";
import { clientOfReader, groupOfReader, ruleOfReader } from "../../storage/sessions/readers.ts";
import type { Message, Offset } from "../../storage/record.ts";
import { matches } from "../../topics/filter.ts";

export interface ListedReader {
  readonly kind: "session" | "group" | "bridge";
  /** A client id, a shared subscription, or a bridge's name with its rule. */
  readonly name: string;
  /** The lowest offset that it has not acknowledged. */
  readonly position: Offset;
  /** The stored records that it has not acknowledged, of any topic. */
  readonly behind: number;
  /** The records that retention has deleted before it came to them. */
  readonly missed: number;
}

/** The reader that is furthest behind comes first. */
export async function readersOf(
  source: ChannelData,
  channel: ChannelCounters,
): Promise<ListedReader[]> {
  const readers = await (channel.kind === "latest" ? ofValues : ofLog)(source, channel);
  return readers.sort((a, b) => b.behind - a.behind || (a.name < b.name ? -1 : 1));
}

async function ofLog(source: ChannelData, channel: ChannelCounters): Promise<ListedReader[]> {
  const positions = await source.positions(channel);
  // A running broker may have moved on, and no position should seem to lie beyond the end.
  const { floor, next } = await source.channel(channel.name) ?? channel;
  const readers = positions.flatMap((stored) => {
    const { reader, offset: position } = stored;
    const behind = sizeOf(subtract(owedRanges(stored), [[0, floor], [next, Infinity]]));
    const named = nameOf(reader);
    return named ? { ...named, position, behind, missed: Math.max(0, floor - position) } : [];
  });
  const bridges = readers.filter(({ kind }) => kind === "bridge");
  if (bridges.length === 0) return readers;
  // A bridge's position passes the records of a refused topic, whose note names no rule.
  for await (const stored of notesOf(source, HELD_TOPIC, "held/+", channel.name, "+")) {
    const held = parseNote(HELD_TOPIC, stored);
    if (held === undefined) continue;
    const bridge = `${decodedLevel(stored.topic, 1)} `;
    const rules = bridges.filter(({ name }) => name.startsWith(bridge));
    const rule = rules.find(({ name }) => matches(name.split(" ")[1], held.topic)) ?? rules.at(0);
    if (rule === undefined || held.records === 0) continue;
    rule.behind += held.records;
    rule.position = Math.min(rule.position, Math.max(floor, held.offset));
  }
  return readers;
}

/** In a `latest` channel only bridges have positions, and these are notes. */
async function ofValues(source: ChannelData, channel: ChannelCounters): Promise<ListedReader[]> {
  const readers: ListedReader[] = [];
  for await (const stored of notesOf(source, VALUE_POSITION, "+", channel.name)) {
    const named = nameOf(decodedLevel(stored.topic, 0) ?? "");
    if (named === undefined) continue;
    // After a garbled note, the bridge sends all values.
    const position = parseNote(VALUE_POSITION, stored) ?? 0;
    const behind = await source.countValues(channel, position);
    readers.push({ ...named, position, behind, missed: 0 });
  }
  return readers;
}

/** Yields the notes of a kind whose topics have the channel's name between the other levels. */
async function* notesOf<T>(
  source: ChannelData,
  kind: NoteKind<T>,
  before: string,
  channel: string,
  ...after: string[]
): AsyncGenerator<Message> {
  const notes = await source.channel(kind.store);
  if (notes === undefined) return;
  const filter = [before, encodeURIComponent(channel), ...after].join("/");
  for await (const page of source.pages(notes, { from: 0, end: Infinity, filters: [filter] })) {
    for (const { message } of page.filter((each) => "message" in each)) {
      const { topic, payload } = message;
      if (payload.length > 0 && kind.topics.test(topic) && matches(filter, topic)) yield message;
    }
  }
}

function nameOf(reader: string): Pick<ListedReader, "kind" | "name"> | undefined {
  const client = clientOfReader(reader);
  const group = groupOfReader(reader);
  if (client !== undefined) return { kind: "session", name: client };
  if (group !== undefined) return { kind: "group", name: group };
  const rule = ruleOfReader(reader);
  return rule === undefined ? undefined : { kind: "bridge", name: rule };
}
