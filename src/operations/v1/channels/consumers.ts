import type { AppendChannel } from "../../../broker/channels/append/channel.ts";
import { type HttpResponse, jsonResponse } from "../../../listeners/http/message.ts";
import { MOST_ROWS, timestamp } from "../rows.ts";
import type { Channel } from "../../../broker/channels/channel.ts";

/** Lists the readers of each `append` channel with their positions, slowest reader first. */
export async function consumers(channels: readonly Channel[]): Promise<HttpResponse> {
  const rows = [];
  for (const channel of channels) {
    if (channel.kind === "append") rows.push(await ofChannel(channel));
  }
  rows.sort((a, b) => a.channel < b.channel ? -1 : 1);
  return jsonResponse(200, { channels: rows });
}

async function ofChannel({ name, store, readerCount }: AppendChannel) {
  const stored = readerCount === 0 ? [] : await store.lowestPositions(MOST_ROWS);
  const next = store.next();
  return {
    channel: name,
    next_offset: next,
    consumers: readerCount,
    returned: stored.length,
    positions: stored.map(({ reader, offset, lastSeen }) => ({
      reader,
      offset,
      behind: next - offset,
      last_seen: timestamp(lastSeen),
    })),
  };
}
