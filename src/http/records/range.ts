/**
 * Turns the `from` and `to` of a request into offsets. A position is refused and never adjusted.
 */
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import { firstSince, type SearchableLog } from "../../broker/channels/future_records.ts";
import { offsetOfTarget } from "../../broker/control/seek.ts";
import type { SeekTarget } from "../../broker/control/seek_target.ts";
import { readAhead } from "../../broker/read_ahead.ts";
import { type Clock, withoutStep } from "../../platform/time/clock.ts";
import { flushedEnd } from "../../storage/contract.ts";
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import type { Message, Offset } from "../../storage/record.ts";
import { checksumOfReceived, checksumOfSkipped, isSigned, type RecordCursor } from "./cursor.ts";
import type { ReadStart } from "./parameters.ts";
import { badPosition, ReadRefusal } from "./refusals.ts";

/**
 * Returns the first offset to read.
 * @param chooses false if the caller may only start at the end, or go on where it has been
 * @throws ReadRefusal or StorageFailure
 */
export async function startOffset(
  channel: AppendChannel,
  from: ReadStart,
  chooses: boolean,
  clock: Clock,
): Promise<Offset> {
  const { store, name } = channel;
  if (from.kind === "cursor") {
    const { cursor } = from;
    const known = await checkCursor(store, cursor, (offset) => messageAt(channel, offset));
    const offset = cursor.after + 1;
    if (chooses || known || offset >= flushedEnd(store) || isSigned(name, cursor)) return offset;
  } else if (from.kind === "end") return flushedEnd(store);
  else if (chooses) {
    const place = await withoutStep(clock, () => offsetOfTarget(store, from, clock.wall(), clock));
    if (typeof place !== "number") {
      throw badPosition(place.word === "below-floor" ? "below-floor" : "beyond-end", store);
    }
    // The caller's first cursor names the record before this place, so that must survive a power cut.
    if (place > flushedEnd(store)) await channel.provider.flushes?.all();
    return place;
  }
  throw new ReadRefusal(
    "not-allowed",
    `subscribers of channel ${name} start at its end, and this user may not seek; ` +
      "start with from=-1",
  );
}

/**
 * Returns true if the cursor's record is still stored, and false if retention or an operator has
 * deleted it. Nothing can be compared then.
 * @throws ReadRefusal if reading on from the cursor would leave a gap
 */
export async function checkCursor(
  store: SearchableLog,
  cursor: RecordCursor,
  read: (offset: Offset) => Promise<Message | undefined>,
): Promise<boolean> {
  if (cursor.after >= store.next()) throw badPosition("beyond-end", store);
  const message = await read(cursor.after);
  if (cursor.after + 1 < store.floor()) throw badPosition("below-floor", store);
  if (message === undefined) return false;
  const { checksum } = cursor;
  if (checksum === checksumOfSkipped(message) || checksum === checksumOfReceived(message)) {
    return true;
  }
  throw badPosition("other-log", store);
}

/** Returns the message at `offset`, or undefined if it has been deleted or erased. */
export async function messageAt(
  { store, tail }: AppendChannel,
  offset: Offset,
): Promise<Message | undefined> {
  if (offset < store.floor()) return undefined;
  const cached = tail.at(offset);
  if (cached !== undefined) return cached.message;
  // Readers that come back together share this read, and its record counts as read ahead.
  for (;;) {
    const page = await readAhead.take({
      store,
      from: offset,
      filters: undefined,
      records: 1,
      bytes: 1,
    });
    const { dropped, records } = page;
    readAhead.release(page);
    if (dropped) continue;
    const message = records.find((record) => record.offset === offset)?.message;
    return message?.topic === ERASED_TOPIC ? undefined : message;
  }
}

/**
 * Returns the first offset that is not read, which may lie beyond the end of the channel, or
 * undefined for a time that has not come yet.
 */
export async function endOffset(
  { store }: { readonly store: SearchableLog },
  to: SeekTarget,
  clock: Clock,
): Promise<Offset | undefined> {
  if (to.kind === "offset") return to.offset;
  if (to.kind !== "time") return to.kind === "floor" ? store.floor() : store.next();
  if (to.time > clock.wall()) return undefined;
  const { offset, found } = await withoutStep(clock, () => firstSince(store, clock, to.time));
  return found ? offset : store.next();
}
