/**
 * Remembers how late the deleted records of a log were, so that a search for a later time is known to
 * miss nothing. Each provider writes this note itself, in the commit of the deletion, and nothing else
 * opens its store.
 *
 * A note counts only while it names the log's floor, which may have moved without it. For example, a
 * note says that the records below offset 500 were of 09:00 or earlier, so a search for 09:30 misses
 * nothing. If the floor is at offset 800, the note says nothing about the records in between.
 *
 * Its timestamp is the time of the deletion, and is corrected like any other when the clock is stepped.
 */
import { EARLIEST_TRUE_TIME, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import { afterStep, type ClockStep } from "../../platform/time/stepping_clock.ts";
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";
import type { DeletedTimes } from "../contract.ts";
import { diedAt, type MessageTimes } from "../jobs/death_time.ts";
import { retainedText } from "./rows.ts";
import { FIRST_OFFSET, type Message, type Offset } from "../record.ts";
import { noteKind, parseNote } from "./kind.ts";
import { count, fields } from "./shapes.ts";
import { crc32c } from "../hashes/crc32c.ts";

const shape = fields(
  { floor: count, at: count, latest: count, unknown: count, checksum: count },
  { beforeHandled: fields({ floor: count, latest: count, checksum: count }) },
);

/** The topic is the log's name. `at` is the note's timestamp as it was written, in ms. */
export const DELETED_TIMES = noteKind({
  store: "$saguin/deleted-times",
  topics: /^/,
  shape,
  belongs: (note, topic) =>
    [note, { ...note, ...note.beforeHandled }].every((each) =>
      each.checksum === checksumOf(topic, each)
    ),
  effect: "a time before the channel's oldest record is refused",
});

export type DeletedTimesNote = Pick<Message, "payload" | "timestamp">;

/** A log's floor and its note, from one view of a database. */
export type DeletedTimesRow = readonly [floor: Offset, note: DeletedTimesNote | undefined];

export interface DeletionTime {
  readonly now: Nanoseconds;
  /** The clock's last step, for which stored timestamps may not be corrected yet. */
  readonly step?: ClockStep | undefined;
  /** True if it deletes dead letters that an operator has retried or purged. */
  readonly areHandled?: boolean | undefined;
}

function checksumOf(log: string, note: DeletedTimes & { floor: Offset; at: number }): number {
  return crc32c(
    new TextEncoder().encode([log, note.floor, note.at, note.latest, note.unknown].join()),
  );
}

/** An unset clock says nothing about how late a record can be. */
function capped(ms: number, deletedAt: number): number {
  return deletedAt < EARLIEST_TRUE_TIME ? ms : Math.min(ms, deletedAt);
}

/**
 * Returns undefined if the note is absent, garbled or of another floor.
 * @param correct applies the clock's steps to a stored timestamp
 */
export function deletedTimesIn(
  log: string,
  [floor, stored]: DeletedTimesRow,
  correct = (stamp: Nanoseconds) => stamp,
): DeletedTimes | undefined {
  if (floor === FIRST_OFFSET) return { latest: 0, unknown: 0 };
  const note = stored && parseNote(DELETED_TIMES, { topic: log, payload: stored.payload });
  if (stored === undefined || note?.floor !== floor) return undefined;
  const at = toMilliseconds(correct(stored.timestamp));
  // Nobody knows which of the records a step would have moved, so the later possibility counts. Say that
  // records up to 09:00 were deleted at 10:00. If a step corrects 10:00 to 12:00, they count as up to
  // 11:00. If it corrects it to 09:30, they still count as up to 09:00.
  const stepped = (ms: number) =>
    ms === 0 || at === note.at ? ms : capped(ms + Math.max(0, at - note.at), at);
  const { beforeHandled: before } = note;
  return {
    latest: stepped(note.latest),
    unknown: stepped(note.unknown),
    ...before && { beforeHandled: { floor: before.floor, latest: stepped(before.latest) } },
  };
}

/** Collects the times of the records of one deletion. */
export class DeletedRecords {
  /** If this is false, `add` needs no headers. */
  readonly areDeadLetters: boolean;
  #latest = 0n;

  constructor(private readonly log: string, private readonly time: DeletionTime) {
    this.areDeadLetters = log.endsWith(DEAD_LETTER_SUFFIX);
  }

  /** The timestamp of a dead letter counts too, because a client seeks by it. */
  add(record: MessageTimes): void {
    const stamp = afterStep(record.timestamp, this.time.step);
    if (stamp > this.#latest) this.#latest = stamp;
    const died = this.areDeadLetters ? diedAt({ ...record, timestamp: stamp }) : 0n;
    if (died > this.#latest) this.#latest = died;
  }

  /** Returns the note for the new floor, or undefined if nothing limits the earlier deletions. */
  note(before: DeletedTimesRow, floor: Offset): Message | undefined {
    const { log, time: { now, step, areHandled } } = this;
    const at = toMilliseconds(now);
    const earlier = deletedTimesIn(log, before, (stamp) => afterStep(stamp, step));
    if (earlier === undefined && at < EARLIEST_TRUE_TIME) return undefined;
    const latest = Math.max(earlier?.latest ?? 0, capped(toMilliseconds(this.#latest), at));
    const note = { floor, at, latest, unknown: earlier?.unknown ?? at };
    const sealed = (part: object) => ({ ...part, checksum: checksumOf(log, { ...note, ...part }) });
    const beforeHandled = areHandled
      ? sealed(earlier?.beforeHandled ?? { floor: before[0], latest: earlier?.latest ?? 0 })
      : undefined;
    return retainedText(log, JSON.stringify({ ...sealed(note), beforeHandled }), now);
  }
}
