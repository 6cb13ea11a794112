import type { Log, LogFields } from "./log.ts";
import { type Clock, toMilliseconds } from "../time/clock.ts";
import type { Timers } from "../time/timers.ts";
import { coalesced } from "../async/coalesced.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** The pauses between the lines of one condition. The last one repeats. */
const PAUSES_MS = [10 * MINUTE_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS];

/** Further subjects of one message count as one, because clients can invent names. */
export const MOST_SUBJECTS = 100;

/** The fields that tell two conditions with one message apart. Topics and offsets do not. */
const SUBJECTS = [
  ...["bridge", "channel", "client", "group", "listener", "provider", "queue", "table", "url"],
  ...["by", "cause", "error", "limit", "question", "reason", "work"],
];

const SEVERAL = "";

export type ConditionLevel = "info" | "warn" | "error";

interface Condition {
  readonly level: ConditionLevel;
  /** The number of lines that were written since the condition began. */
  written: number;
  /** The number of lines that were left out since the last written one. */
  held: number;
  latest: LogFields;
  /** By the wall clock, so that a reader finds a line near each date after the clock was set. */
  writtenAt: number;
  /** By the monotonic clock. */
  seenAt: number;
  longestGapMs: number;
}

/**
 * Logs a condition when it begins, and then ever less often while it lasts. Nobody reports its end.
 * It begins anew when it was not seen for an hour and for much longer than ever before, so one that
 * shows only at a sweep every few hours still counts as lasting.
 */
export class Conditions {
  /** By message, and then by subject. */
  readonly #all = new Map<string, Map<string, Condition>>();

  constructor(
    private readonly under: Log,
    private readonly timers: Timers,
    private readonly clock: Clock,
  ) {}

  seen(level: ConditionLevel, msg: string, fields: LogFields): void {
    const now = this.clock.monotonic();
    const subjects = this.#all.get(msg) ?? this.#all.set(msg, new Map()).get(msg)!;
    let subject = SUBJECTS.map((name) => fields[name]).join("\0");
    if (!subjects.has(subject) && subjects.size >= MOST_SUBJECTS) subject = SEVERAL;
    const known = subjects.get(subject);
    const gapMs = now - (known?.seenAt ?? now);
    const longestGapMs = Math.max(gapMs, known?.longestGapMs ?? 0);
    if (known !== undefined && gapMs <= Math.max(HOUR_MS, 4 * known.longestGapMs)) {
      known.held++;
      known.latest = subject === SEVERAL ? { peers: "several" } : fields;
      known.seenAt = now;
      known.longestGapMs = longestGapMs;
      return this.#writeIfDue(msg, known);
    }
    if (known !== undefined) this.#write(msg, known);
    const times = { writtenAt: this.#wallMs(), seenAt: now, longestGapMs };
    subjects.set(subject, { level, written: 1, held: 0, latest: fields, ...times });
    this.under[level](msg, fields);
    this.#arm();
  }

  /** Writes what was left out, and lets the next line with `msg`, or any next line, through. */
  end(msg?: string): void {
    for (const [each, subjects] of this.#all) {
      if (msg !== undefined && each !== msg) continue;
      for (const condition of subjects.values()) this.#write(each, condition);
      this.#all.delete(each);
    }
  }

  #writeIfDue(msg: string, condition: Condition): void {
    const pauseMs = PAUSES_MS[Math.min(condition.written, PAUSES_MS.length) - 1];
    if (Math.abs(this.#wallMs() - condition.writtenAt) >= pauseMs) this.#write(msg, condition);
  }

  #write(msg: string, condition: Condition): void {
    if (condition.held === 0) return;
    this.under[condition.level](msg, { ...condition.latest, times: condition.held });
    condition.held = 0;
    condition.written++;
    condition.writtenAt = this.#wallMs();
  }

  #wallMs(): number {
    return toMilliseconds(this.clock.wall());
  }

  /** Writes the counts of conditions that have stopped, and forgets those after a day. */
  readonly #arm: () => void = coalesced((run) => this.timers.after(PAUSES_MS[0], run), () => {
    for (const [msg, subjects] of this.#all) {
      for (const [subject, condition] of subjects) {
        this.#writeIfDue(msg, condition);
        const isOver = this.clock.monotonic() - condition.seenAt > DAY_MS;
        if (isOver && condition.held === 0) subjects.delete(subject);
      }
      if (subjects.size === 0) this.#all.delete(msg);
    }
    if (this.#all.size > 0) this.#arm();
  });
}
