/**
 * The readers that lose records of `append` channels to retention, as one problem for each channel.
 * A loss is found in two ways: a reader goes past a gap, or a `survey` finds it standing before one.
 * Bridges report their own losses. `alerts/loss_notes.ts` stores the state.
 */
import { critical, type Problem, warning } from "../../platform/problem.ts";
import { quoted } from "../../platform/text/visible.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import { clientOfReader, groupOfReader } from "../../storage/sessions/readers.ts";
import { digestOf, ToldAbsences } from "./absences.ts";
import { keyOf, type ReaderOfChannel, theyWereFor } from "./names.ts";
import { PassedReaders, type ReaderLossNote } from "./passed_readers.ts";
import { HistoryReplays } from "./replays.ts";

const KIND = "reader_passed";

/** A kill must not hide a loss. It may shorten an alert, which spares the disk. */
const SAVE_WITHIN_MS = { news: 0, prolonged: 600_000 };

/** Alerts look only every few seconds, and must see a reader that returns right after its loss. */
const LEAST_MS = 10_000;

/** After a survey that has found many readers, the next waits so long for each further one. */
const SURVEY_PAUSE = { freeReaders: 1_000, msForEach: 0.5 };

interface LosingReader extends ReaderOfChannel {
  readonly isAway: boolean;
}

/** What a survey finds of a reader that has a position. */
export interface SurveyedReader extends LosingReader {
  /**
   * - `lost`: it stands before deleted records that it was owed.
   * - `history`: it does, but they are older than its subscription, or a seek has brought them back.
   * - `none`: it does not, but it went past a gap in its present absence.
   */
  readonly gap: "lost" | "history" | "none";
}

export class ReaderLosses {
  readonly absences = new ToldAbsences();
  readonly replays = new HistoryReplays();
  /** Is told within how many ms a change should be stored. Undefined while there are no alerts. */
  changed: ((withinMs: number) => void) | undefined;
  readonly #channels = new Map<string, PassedReaders>();
  /** The channels in which the last survey found a reader before a gap. */
  #standing = new Set<string>();
  #surveyFrom = -Infinity;

  constructor(private readonly clock: Clock) {}

  /** Call it when a reader goes past deleted records that it was owed. */
  passed(reader: LosingReader): void {
    if (reader.isAway) this.#raiseOnce(reader);
    else if (this.isTold(reader)) this.absenceEnded(reader);
    else this.#raise(reader, true);
  }

  /** Call it when a reader is back and stands before no gap. */
  absenceEnded(reader: ReaderOfChannel): void {
    if (!this.absences.isEmpty) this.#end(keyOf(reader));
  }

  isTold(reader: ReaderOfChannel): boolean {
    return !this.absences.isEmpty && this.absences.has(keyOf(reader));
  }

  #end(key: string): void {
    if (!this.absences.end(key)) return;
    const leastMs = this.changed === undefined ? 0 : LEAST_MS;
    this.#channels.get(key.slice(0, key.indexOf("\0")))?.end(digestOf(key), leastMs);
    this.changed?.(SAVE_WITHIN_MS.news);
  }

  #raiseOnce(reader: LosingReader): void {
    if (!this.absences.add(keyOf(reader))) return;
    this.#raise(reader, false);
    this.changed?.(SAVE_WITHIN_MS.news);
  }

  #raise(losing: LosingReader, wasConnected: boolean): void {
    const { channel, reader } = losing;
    const name = quoted(clientOfReader(reader) ?? groupOfReader(reader) ?? reader);
    const isNew = this.#channels.getOrInsertComputed(channel, () => new PassedReaders())
      .raise(digestOf(keyOf(losing)), name, wasConnected, this.clock.monotonic());
    this.changed?.(isNew ? SAVE_WITHIN_MS.news : SAVE_WITHIN_MS.prolonged);
  }

  get note(): ReaderLossNote | undefined {
    const [now, wallMs] = [this.clock.monotonic(), toMilliseconds(this.clock.wall())];
    const note = [...this.#channels].map(([channel, all]) => ({
      channel,
      ...all.note(now, wallMs),
    }));
    return note.length > 0 ? note : undefined;
  }

  /** Call it before the sessions are restored, which can already find losses. */
  load(note: ReaderLossNote): void {
    const [now, wallMs] = [this.clock.monotonic(), toMilliseconds(this.clock.wall())];
    for (const each of note) {
      this.#channels.getOrInsert(each.channel, PassedReaders.of(each, now, wallMs));
    }
  }

  /** Takes all positions that a start has found. */
  restored(readers: Iterable<ReaderOfChannel>): void {
    if (this.changed === undefined) return;
    for (const each of this.#channels.values()) each.outlastStart(this.clock.monotonic());
    if (this.absences.keepOnly(Iterator.from(readers).map(keyOf))) {
      this.changed(SAVE_WITHIN_MS.news);
    }
  }

  /** A reader that stays before its gap stays on the page, but is an alert for an hour only. */
  *problems(survey: Iterable<SurveyedReader>): Iterable<Problem> {
    const now = this.clock.monotonic();
    if (now >= this.#surveyFrom) this.#take(survey, now);
    for (const [channel, readers] of this.#channels) {
      if (readers.advance(now)) this.changed?.(SAVE_WITHIN_MS.news);
      if (readers.isEmpty) {
        this.#channels.delete(channel);
        continue;
      }
      const text = textOf(channel);
      yield {
        ...critical(KIND, channel, text),
        namingText: `${text}. ${theyWereFor(readers.names)}`,
        alert: { atOnce: true, text, namingText: `${text}. ${theyWereFor(readers.announced)}` },
      };
    }
    for (const channel of this.#standing) {
      if (!this.#channels.has(channel)) yield warning(KIND, channel, textOf(channel));
    }
  }

  #take(survey: Iterable<SurveyedReader>, now: number): void {
    const standing = this.#standing = new Set<string>();
    const found = new Set<string>();
    for (const each of survey) {
      found.add(keyOf(each));
      if (each.gap !== "none") standing.add(each.channel);
      if (each.gap !== "lost") continue;
      if (each.isAway) this.#raiseOnce(each);
      // A reader that is connected and takes nothing keeps its alert up. One that has only just
      // returned is about to pass the gap that was told.
      else if (!this.isTold(each)) this.#raise(each, true);
    }
    for (const key of this.absences.names()) if (!found.has(key)) this.#end(key);
    this.#surveyFrom = now + SURVEY_PAUSE.msForEach * (found.size - SURVEY_PAUSE.freeReaders);
  }
}

function textOf(channel: string): string {
  return `Retention of ${channel} is deleting records that a reader has not read`;
}
