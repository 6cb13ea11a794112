/** Lists who has a stored position in a channel. */
import { owedRanges } from "../../broker/channels/append/acknowledged.ts";
import type { ChannelCounters, ChannelData } from "../../storage/channels/channel_data.ts";
import { decodedLevel, VALUE_POSITION } from "../../storage/notes/bridge_kinds.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import { sizeOf, subtract } from "../../storage/offset_ranges.ts";
import { clientOfReader, groupOfReader } from "../../storage/readers.ts";
import type { Offset } from "../../storage/record.ts";

export interface ListedReader {
  readonly kind: "session" | "group" | "bridge";
  /** A client id, a shared subscription, or a bridge's name with its rule. */
  readonly name: string;
  readonly position: Offset;
  /** The stored records that it has not acknowledged, of any topic. */
  readonly behind: number;
  /** The records that retention has deleted before it came to them. */
  readonly missed: number;
}

const BRIDGE_PREFIX = "bridge:";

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
  return positions.flatMap((standing) => {
    const { reader, offset: position } = standing;
    const behind = sizeOf(subtract(owedRanges(standing), [[0, floor], [next, Infinity]]));
    const named = nameOf(reader);
    return named ? { ...named, position, behind, missed: Math.max(0, floor - position) } : [];
  });
}

/** In a `latest` channel only bridges have positions, and these are notes. */
async function ofValues(source: ChannelData, channel: ChannelCounters): Promise<ListedReader[]> {
  const notes = await source.channel(VALUE_POSITION.store);
  if (notes === undefined) return [];
  const readers: ListedReader[] = [];
  const filters = [`+/${encodeURIComponent(channel.name)}`];
  for await (const page of source.pages(notes, { from: 0, end: Infinity, filters })) {
    for (const { message } of page.filter((each) => "message" in each)) {
      const { topic } = message;
      if (!VALUE_POSITION.topics.test(topic) || decodedLevel(topic, 1) !== channel.name) continue;
      const named = nameOf(decodedLevel(topic, 0) ?? "");
      if (named === undefined || message.payload.length === 0) continue;
      // After a garbled note, the bridge sends all values.
      const position = parseNote(VALUE_POSITION, message) ?? 0;
      const behind = await source.countValues(channel, position);
      readers.push({ ...named, position, behind, missed: 0 });
    }
  }
  return readers;
}

function nameOf(reader: string): Pick<ListedReader, "kind" | "name"> | undefined {
  const [client, group] = [clientOfReader(reader), groupOfReader(reader)];
  if (client !== undefined) return { kind: "session", name: client };
  if (group !== undefined) return { kind: "group", name: group };
  if (!reader.startsWith(BRIDGE_PREFIX)) return undefined;
  return { kind: "bridge", name: reader.slice(BRIDGE_PREFIX.length) };
}
