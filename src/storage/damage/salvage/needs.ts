/**
 * Tells the lost records of a log that somebody still needed from those that all its readers had passed.
 * The topic of a lost record is unknown, so a reader needs each one ahead of it, whatever its filter.
 */
import { bisect } from "../../../platform/collections/bisect.ts";
import { readRanges } from "../../sessions/acknowledged_ranges.ts";
import { BROADCAST_LOG } from "../../contract.ts";
import { readOrigin } from "../../sessions/in_flight.ts";
import { BRIDGE_NOTES } from "../../notes/rows.ts";
import { decodedLevel, HELD_TOPIC, SENT_STREAM } from "../../notes/bridge_kinds.ts";
import { parseNote, type StoredValueText } from "../../notes/kind.ts";
import { GROUP_START, isBridgeReader, readerInWords } from "../../sessions/readers.ts";
import type { Offset } from "../../record.ts";
import { trustedPositions } from "../../sqlite/checksums/positions.ts";
import { iterate } from "../../sqlite/workers/connection/statements.ts";
import type { ChannelLoss, LossNeeds } from "./report.ts";
import { namesOf, type Salvaging } from "./table_copy.ts";

/** `to` is exclusive. */
type OffsetSpan = readonly [from: Offset, to: Offset];

const EVERYTHING: OffsetSpan = [0, Infinity];

/** Offsets that somebody needs. `name` says who, or why it is only possible. */
interface OffsetClaim {
  readonly name: string;
  readonly span: OffsetSpan;
}

/** Call it when all other losses are known. */
export function findNeeds(salvaging: Salvaging): void {
  const { target, losses } = salvaging;
  for (const name of namesOf(target, "SELECT name FROM channels WHERE kind = 'append'")) {
    const loss = losses.channels.get(name);
    if (loss !== undefined && name !== BROADCAST_LOG) loss.needs = needsOf(salvaging, loss);
  }
}

function needsOf(salvaging: Salvaging, { channel, count, offsets }: ChannelLoss): LossNeeds {
  const { target, losses } = salvaging;
  const positions = trustedPositions(target, channel)
    .filter(({ reader }) => reader !== GROUP_START);
  const certain = [
    ...positions.flatMap(({ reader, offset, beyond }) =>
      unacknowledged(offset, beyond).map((span) => ({ name: readerInWords(reader), span }))
    ),
    ...inFlight(salvaging, channel),
  ];
  const bridges = positions.filter(({ reader }) => isBridgeReader(reader));
  const furthest = bridges.reduce((most, { offset }) => Math.max(most, offset), 0);
  const possible = [...owedByBridges(salvaging, channel, furthest)];
  const doubt = (name: string) => possible.push({ name, span: EVERYTHING });
  if (losses.touches("positions")) doubt("positions of readers are lost too");
  else if (positions.length === 0) doubt("no reader has a stored position");
  if (bridges.length > 0 && losses.touches("latest_values")) doubt("notes of bridges may be lost");
  if (bridges.length < positions.length && losses.touches("session_inflight")) {
    doubt("messages in flight are lost too");
  }

  const lostIn = lostCounter(offsets);
  const byName = (claims: readonly OffsetClaim[]) =>
    Array.from(
      Map.groupBy(claims, ({ name }) => name),
      ([name, own]) => ({ name, count: lostIn(own) }),
    ).filter(({ count }) => count > 0).sort((a, b) => b.count - a.count);
  const needed = lostIn(certain);
  const unknown = lostIn([...certain, ...possible]) - needed;
  return {
    needed,
    readers: byName(certain),
    unknown,
    doubts: unknown === 0 ? [] : byName(possible).map(({ name }) => name),
    passed: count - needed - unknown,
  };
}

function unacknowledged(offset: Offset, beyond: string | null): OffsetSpan[] {
  const { acknowledgedRanges: lengths = [] } = readRanges(beyond);
  const spans: OffsetSpan[] = [];
  for (let at = 0; at < lengths.length; at += 2) {
    spans.push([offset, offset + lengths[at]]);
    offset += lengths[at] + lengths[at + 1];
  }
  return [...spans, [offset, Infinity]];
}

/** A client has a record once it has answered with PUBREC. */
function* inFlight({ target }: Salvaging, log: string): Generator<OffsetClaim> {
  const rows = iterate<{ client: string; offset: Offset; origin: string }>(
    target,
    "SELECT client, offset, share_group AS origin FROM session_inflight " +
      "WHERE state = 'sent' AND share_group IS NOT NULL",
  );
  for (const { client, offset, origin } of rows) {
    const { channel, group } = readOrigin(origin);
    const name = group === "" ? `client ${client}` : `group ${group}`;
    if (channel === log) yield { name, span: [offset, offset + 1] };
  }
}

/**
 * A bridge's position has passed the records of its held topics, and those that its peer has lost.
 * @param position that of the furthest bridge. The note of a held topic may lag behind it.
 */
function* owedByBridges(
  { target }: Salvaging,
  log: string,
  position: Offset,
): Generator<OffsetClaim> {
  const select = "SELECT topic, payload FROM latest_values WHERE channel = ?";
  for (const stored of iterate<StoredValueText>(target, select, [BRIDGE_NOTES])) {
    const level = (at: number) => decodedLevel(stored.topic, at);
    if (HELD_TOPIC.topics.test(stored.topic) && level(2) === log) {
      const { offset = 0, last = 0 } = parseNote(HELD_TOPIC, stored) ?? {};
      const name = `bridge ${level(1)} had a refused topic waiting among them`;
      yield { name, span: [offset, Math.max(last + 1, position)] };
    } else if (SENT_STREAM.topics.test(stored.topic) && level(1) === log) {
      if (parseNote(SENT_STREAM, stored)?.loss === undefined) continue;
      yield {
        name: `the peer of ${readerInWords(level(0) ?? "")} has lost records`,
        span: EVERYTHING,
      };
    }
  }
}

/** Returns a function that counts the lost offsets which any of the claims covers. */
function lostCounter(lost: ChannelLoss["offsets"]): (claims: readonly OffsetClaim[]) => number {
  const before = [0];
  for (const [first, last] of lost) before.push(before.at(-1)! + last + 1 - first);
  const lostBelow = (offset: Offset) => {
    const at = bisect(0, lost.length, (i) => lost[i][1] < offset);
    return before[at] + (at < lost.length ? Math.max(0, offset - lost[at][0]) : 0);
  };
  return (claims) => {
    let count = 0;
    let end = 0;
    for (const [from, to] of claims.map(({ span }) => span).sort(([a], [b]) => a - b)) {
      if (to <= Math.max(from, end)) continue;
      count += lostBelow(to) - lostBelow(Math.max(from, end));
      end = to;
    }
    return count;
  };
}
