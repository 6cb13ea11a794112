/**
 * Lets a program read over HTTP what it has just published there. At QoS 0 its answer waits for no flush,
 * and readers get only flushed records, so the read brings that flush forward.
 */
import type { AppendChannel } from "../broker/channels/append/channel.ts";
import { failureOfWrite, flushedEnd } from "../storage/contract.ts";
import type { Offset } from "../storage/record.ts";

const lastPosted = new WeakMap<object, Offset>();

export function notePosted(channel: object, offset: Offset): void {
  lastPosted.set(channel, offset);
}

/** The provider reports a failed flush, and the read then has the earlier records. */
export async function flushPosted(channel: AppendChannel): Promise<void> {
  if ((lastPosted.get(channel) ?? -1) < flushedEnd(channel.store)) return;
  const flushed = channel.provider.flushes?.all();
  if (flushed !== undefined) await failureOfWrite(flushed);
}
