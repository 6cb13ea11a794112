/** `--channels`: lists the stored channels, whether a configuration still has them or not. */
import { visible, visibleJson } from "../../platform/text/visible.ts";
import { fromMilliseconds, toMilliseconds } from "../../platform/time/clock.ts";
import type { ChannelCounters, ChannelData } from "../../storage/channels/channel_data.ts";
import { moment } from "../../storage/snapshot/encoding/file_header.ts";
import { ENTRY_NOUNS } from "../../storage/opening/unconfigured.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import type { ChannelsCommand } from "./arguments.ts";
import { type ListedReader, readersOf } from "./readers.ts";
import { readChannels, snapshotAge } from "./reading.ts";

export function listChannels(
  { source, json }: ChannelsCommand,
  on: OutputStreams,
): Promise<number> {
  return readChannels(source, on, async (source, { write, note, progress }) => {
    const channels = [];
    for (const name of await source.names()) {
      progress(`reading channel ${name}`);
      const channel = await source.channel(name);
      if (channel !== undefined) channels.push(await described(source, channel));
    }
    if (source.savedAt !== undefined) note(snapshotAge(source.savedAt));
    if (json) write(`${visibleJson({ channels })}\n`);
    else if (channels.length === 0) write("no channel is stored here\n");
    else write(channels.flatMap(linesOf).map((line) => `${visible(line)}\n`).join(""));
    return 0;
  });
}

async function described(source: ChannelData, channel: ChannelCounters) {
  const { records, deletions, bytes, offsets, times } = await source.contents(channel);
  const [first, last] = times?.map(toMilliseconds) ?? [null, null];
  return {
    name: channel.name,
    type: channel.kind,
    records,
    ...channel.kind === "latest" && { values: records - deletions },
    bytes,
    first_offset: offsets?.[0] ?? null,
    last_offset: offsets?.[1] ?? null,
    next_offset: Math.max(channel.next, (offsets?.[1] ?? 0) + 1),
    first_time: first,
    last_time: last,
    readers: await readersOf(source, channel),
  };
}

function linesOf(channel: Awaited<ReturnType<typeof described>>): string[] {
  const { name, type, records, first_offset, last_offset, first_time, last_time } = channel;
  const timeText = (ms: number | null) => moment(fromMilliseconds(ms!));
  const { values = records } = channel;
  const facts = [
    counted(values, ENTRY_NOUNS[type], `${ENTRY_NOUNS[type]}s`),
    ...values < records ? [counted(records - values, "deleted key", "deleted keys")] : [],
    counted(channel.bytes, "byte", "bytes"),
    records === 0
      ? `next offset ${channel.next_offset}`
      : `offsets ${first_offset} to ${last_offset}`,
    ...first_time === null ? [] : [`${timeText(first_time)} to ${timeText(last_time)}`],
  ];
  return [`${name} (${type}): ${facts.join(", ")}`, ...channel.readers.map(readerLine)];
}

function readerLine({ kind, name, position, behind, missed }: ListedReader): string {
  const gone = missed === 0 ? "" : `, and ${missed} more deleted by retention`;
  return `  ${kind} ${name}: position ${position}, ${behind} behind${gone}`;
}
