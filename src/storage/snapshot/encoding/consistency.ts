import { bisect } from "../../../platform/collections/bisect.ts";
import { sessionReader } from "../../contract.ts";
import type { InFlight, Position, SessionImage } from "../../contract.ts";
import type { ChannelSnapshot } from "../../memory/state.ts";
import type { Offset, StoredRecord } from "../../record.ts";
import { channelsFiles } from "../files/file_names.ts";
import type { DecodedSession } from "./decode.ts";
import { SnapshotFault } from "./format.ts";
import { areValidRanges, rangesEnd, rangesField } from "../../sessions/acknowledged_ranges.ts";

/**
 * Yields the inconsistencies that a checksum cannot show, each to follow the channel's name. Reads
 * rely on ascending offsets, so one offset out of order would hide the records after it.
 */
export function* contradictions(channel: ChannelSnapshot): Generator<string> {
  const { next, floor } = channel;
  if (floor < 1 || floor > next) yield `has floor ${floor} and next offset ${next}`;
  let last = 0;
  for (const offset of offsetsOf(channel)) {
    if (offset <= last) yield `has offset ${offset} after ${last}`;
    if (offset < floor) yield `has offset ${offset} below its floor ${floor}`;
    if (offset >= next) yield `has offset ${offset} at or past its next offset ${next}`;
    last = offset;
  }
  if (channel.kind === "latest") {
    const topics = channel.records.map(({ message }) => message.topic);
    for (const topic of repeated(topics)) yield `has two values of topic ${topic}`;
  }
  const readers = channel.positions.map(({ reader }) => reader);
  for (const reader of repeated(readers)) yield `has two positions of ${reader}`;
  for (const { reader, offset, acknowledgedRanges = [] } of channel.positions) {
    if (offset > next) yield `has the position of ${reader} at ${offset}, past its end ${next}`;
    else if (!areValidRanges(acknowledgedRanges) || rangesEnd(offset, acknowledgedRanges) > next) {
      yield `has impossible acknowledgements of ${reader}`;
    }
  }
  const packets = channel.holds.map(({ clientId, packetId }) => `${packetId} of ${clientId}`);
  for (const packet of repeated(packets)) yield `holds packet ${packet} twice`;
}

function* offsetsOf({ kind, packed, records, jobs }: ChannelSnapshot): Generator<Offset> {
  if (packed !== undefined) yield* packed.offsets();
  for (const { offset } of kind === "queue" ? jobs : records) yield offset;
}

export function checkChannel(channel: ChannelSnapshot): void {
  for (const says of contradictions(channel)) {
    throw new SnapshotFault(`contradicts itself: channel ${channel.name} ${says}`);
  }
}

export function checkFileName(file: string, channels: readonly ChannelSnapshot[]): void {
  const owner = channelsFiles(channels.map(({ name, kind }) => ({ channel: name, kind })));
  if (owner.length !== 1 || owner[0].file !== file) {
    const names = channels.map(({ name }) => name).join(", ") || "no channel";
    throw new SnapshotFault(`holds ${names}, which belongs to a file of another name`);
  }
}

/** The broadcast log, against which the loaded sessions are validated. */
export interface LoadedLog {
  readonly next: Offset;
  readonly records: readonly StoredRecord[];
  readonly positions: readonly Position[];
}

/**
 * Gives each session its position from the broadcast log. A session without one has ended and is
 * dropped. An in-flight message of the log is dropped if it has QoS 1 and the log lacks it, or if it is
 * before the position and did not come through a shared subscription. Throws a SnapshotFault if a
 * session has more in flight than its Receive Maximum, or a message past the end of the log.
 */
export function joinSessions(
  stored: readonly DecodedSession[],
  log: LoadedLog,
): { readonly sessions: readonly SessionImage[]; readonly ended: number } {
  for (const clientId of repeated(stored.map(({ record }) => record.clientId))) {
    throw new SnapshotFault(`contradicts itself: it has two sessions of ${clientId}`);
  }
  const cursors = new Map(log.positions.map((position) => [position.reader, position]));
  const sessions: SessionImage[] = [];
  for (const { record, inFlight } of stored) {
    const { clientId, window } = record;
    checkWindow(clientId, window, inFlight, log.next);
    const position = cursors.get(sessionReader(clientId));
    if (position === undefined) continue;
    const { offset: cursor, acknowledgedRanges } = position;
    const kept = inFlight.filter(({ offset, qos, group, channel }) =>
      channel !== undefined ||
      ((offset >= cursor || group !== "") && (qos === 2 || has(log.records, offset)))
    );
    sessions.push({ record, cursor, ...rangesField(acknowledgedRanges), inFlight: kept });
  }
  return { sessions, ended: stored.length - sessions.length };
}

function checkWindow(
  clientId: string,
  window: number,
  inFlight: readonly InFlight[],
  logNext: Offset,
): void {
  if (inFlight.length > window) {
    throw new SnapshotFault(
      `contradicts itself: session ${clientId} has ${inFlight.length} messages in flight ` +
        `in a window of ${window}`,
    );
  }
  for (const packetId of repeated(inFlight.map(({ packetId }) => packetId))) {
    throw new SnapshotFault(`contradicts itself: session ${clientId} has two packets ${packetId}`);
  }
  for (const { offset, channel } of inFlight) {
    if (offset < logNext || channel !== undefined) continue;
    throw new SnapshotFault(
      `does not belong to its log: session ${clientId} has message ${offset} in flight, ` +
        `and the log's next one is ${logNext}`,
    );
  }
}

function has(records: readonly StoredRecord[], offset: Offset): boolean {
  const at = bisect(0, records.length, (i) => records[i].offset < offset);
  return records[at]?.offset === offset;
}

function* repeated<T>(items: readonly T[]): Generator<T> {
  const seen = new Set<T>();
  for (const item of items) {
    if (seen.has(item)) yield item;
    seen.add(item);
  }
}
