/**
 * Joins a device's readings of a state into runs, and finds the pause after which the state is
 * unknown. Only a device that regularly repeats an unchanged state has such a pause. The page uses
 * this file too.
 */
import {
  isSilence,
  longestUsualPause,
  SHORTEST_PAUSE_MS,
  SHORTEST_SILENCE_MS,
  silenceAfter,
  soundsLikeRest,
} from "./measurements.ts";

/** Readings of one state. A change ends a run, and so does a pause that may be a silence. */
export interface StateRun<State = string> {
  readonly from: number;
  readonly state: State;
  readonly lastAt: number;
  /**
   * A longer pause after `lastAt` is a silence. It is 0 if the state holds however long the pause
   * is, and null if the readings are too few to tell.
   */
  readonly silentAfterMs: number | null;
}

/** So many readings show whether a device repeats its state. */
export const ENOUGH_READINGS = 200;

/** A pause is compared with so many before it. */
const RECENT = 32;

/** Fewer pauses may be alike by chance. */
const FEWEST_ALIKE = 5;

/** So many long pauses in a row show a slower pace, if lost reports can explain how they differ. */
const PAUSES_OF_A_PACE = 3;
const SPREAD_OF_A_PACE = 3.5;

/** A repeat within this time may be the same report, sent twice. */
const ECHO_MS = 30_000;

/** So many quick repeats are more than a burst, although they take less time than a silence. */
const MORE_THAN_A_BURST = 100;

/** Reports that go on for so long are more than a burst too. */
const LONGEST_BURST_MS = 2 * 3_600_000;

/** A state that has no repeats of its own needs so much of the device's `Habit.evidence`. */
const EVIDENCE_FOR_OTHER_STATES = 5;

const MOST_STATES = 64;

/** A Will says this once, and the silence that follows confirms it. */
const GONE = /^(offline|unavailable|disconnected|lost)$/i;

interface Habit {
  readonly silentAfterMs: number;
  /** How many times the length of a silence the repeats have lasted. */
  readonly evidence: number;
}

/** The pauses between a device's repeats. */
class RepeatPauses {
  /** The recent ones, in no order. */
  readonly #pauses: number[] = [];
  #count = 0;

  add(pauseMs: number): void {
    this.#pauses[this.#count++ % RECENT] = pauseMs;
  }

  /** Returns undefined unless most of the recent pauses are alike, or nearly all if `isStrict`. */
  habit(isStrict = false): Habit | undefined {
    const longest = longestUsualPause(this.#pauses);
    // A report that is sent twice has a far shorter pause.
    const pauses = this.#pauses.filter((ms) => ms >= longest / 100).sort((a, b) => a - b);
    const median = pauses[pauses.length >> 1];
    const alike = pauses.filter((ms) => Math.abs(ms - median) <= Math.max(median / 4, 30_000));
    const tooFew = isStrict ? 0.9 * this.#pauses.length : pauses.length / 2;
    if (alike.length < FEWEST_ALIKE || alike.length <= tooFew) return undefined;
    const silentAfterMs = Math.max(SHORTEST_SILENCE_MS, longest);
    const share = Math.max(median / silentAfterMs, 1 / MORE_THAN_A_BURST);
    return { silentAfterMs, evidence: this.#count * share };
  }
}

interface OpenRun<State> {
  readonly from: number;
  readonly state: State;
  lastAt: number;
  isRepeated: boolean;
  /** Set if the value was stale by the end of the pause after the run. */
  overdue?: { readonly habit: Habit | undefined };
}

/** Returns true if the repeats ended in a long pause, and the device has since changed more than once. */
function goesOnWithoutRepeats<State>(runs: readonly OpenRun<State>[]): boolean {
  const repeated = runs.findLastIndex(({ from, lastAt }) => lastAt - from >= SHORTEST_PAUSE_MS);
  const paused = runs.findIndex(({ overdue }, i) => overdue && i >= repeated);
  return paused >= 0 &&
    runs.filter(({ state }, i) => i > paused && state !== runs[i - 1].state).length > 1;
}

export class StateRuns<State = string> {
  readonly #runs: OpenRun<State>[] = [];
  /** The times of the newest reports. Messages within a second are one report. */
  readonly #times: number[] = [];
  readonly #ofState = new Map<State, RepeatPauses>();
  readonly #ofDevice = new RepeatPauses();
  /** The pauses before all reports, which are alike if the device is polled. */
  readonly #polls = new RepeatPauses();
  #wasRepeat = false;
  #readings = 0;
  #repeats = 0;

  /** @param most the most runs. The newest are kept. */
  constructor(private readonly most = Infinity) {}

  /** Takes the readings in the order of their times. */
  add(at: number, state: State): void {
    const run = this.#runs.at(-1);
    const isRepeat = run !== undefined && run.state === state;
    const isOverdue = run !== undefined && this.#isOverdue(at - run.lastAt);
    if (isOverdue) run.overdue = { habit: this.#ownHabitOf(run.state) ?? this.#deviceHabit() };
    if (isRepeat && at - run.from >= SHORTEST_PAUSE_MS) run.isRepeated = true;
    if (isRepeat && !isOverdue) run.lastAt = Math.max(run.lastAt, at);
    else if (this.#runs.push({ from: at, state, lastAt: at, isRepeated: false }) > 2 * this.most) {
      this.#runs.splice(0, this.most);
    }
    this.#count(at, state, isRepeat);
    if (this.#readings === RECENT) this.#judgeFirstPauses();
    if (isOverdue) this.#allowForSlowerPace();
  }

  /** The first pauses of a slower pace were overdue, and so may be the one that leads to it. */
  #allowForSlowerPace(): void {
    const runs = this.#runs.slice(-PAUSES_OF_A_PACE - 2);
    const pauses = runs.slice(1).map(({ from }, i) => from - runs[i].lastAt);
    const pace = pauses.slice(-PAUSES_OF_A_PACE);
    const most = SPREAD_OF_A_PACE * Math.min(...pace);
    const isUnbroken = runs.slice(-PAUSES_OF_A_PACE).every(({ from, lastAt }) =>
      lastAt - from < ECHO_MS
    );
    if (pace.length < PAUSES_OF_A_PACE || !isUnbroken || Math.max(...pace) > most) return;
    pauses.forEach((ms, i) => {
      if (ms <= most) runs[i].overdue = undefined;
    });
  }

  /** The first pauses have no earlier ones to be compared with, so the next ones stand in. */
  #judgeFirstPauses(): void {
    this.#runs.forEach((run, i) => {
      const next = this.#runs.at(i + 1);
      if (next && !this.#isOverdue(next.from - run.lastAt)) run.overdue = undefined;
    });
  }

  runs(): StateRun<State>[] {
    const runs = this.#runs.slice(-this.most);
    const habits = this.#habitsBy(runs);
    const unknown = this.#readings < ENOUGH_READINGS ? null : 0;
    return runs.map(({ from, state, lastAt, overdue }, i) => {
      const limit = habits.get(state)?.silentAfterMs;
      // No pause is a silence unless the value was stale by its end.
      const usualMs = i + 1 < runs.length ? runs[i + 1].from - lastAt : this.#staleAfterMs();
      const wasUsual = i + 1 < runs.length && !overdue && usualMs > SHORTEST_SILENCE_MS;
      const silentAfterMs = GONE.test(String(state))
        ? 0
        : limit === undefined
        ? (wasUsual ? 0 : unknown)
        : overdue
        ? overdue.habit?.silentAfterMs ?? limit
        : Math.max(limit, usualMs);
      return { from, state, lastAt, silentAfterMs };
    });
  }

  /** Returns the pause after which each state is unknown now, or 0 for one that holds. */
  silentAfterByState(): Map<State, number> {
    const habits = this.#habitsBy(this.#runs);
    return new Map(this.#runs.map(({ state }) => [
      state,
      GONE.test(String(state)) ? 0 : habits.get(state)?.silentAfterMs ?? 0,
    ]));
  }

  /** While the reports are few, any pause that is long enough may be a silence. */
  #staleAfterMs(): number {
    return this.#times.length > FEWEST_ALIKE ? silenceAfter(this.#times) : SHORTEST_SILENCE_MS;
  }

  #isOverdue(pauseMs: number): boolean {
    return this.#times.length > FEWEST_ALIKE
      ? isSilence(pauseMs, this.#times)
      : pauseMs > SHORTEST_SILENCE_MS;
  }

  #count(at: number, state: State, isRepeat: boolean): void {
    this.#readings++;
    this.#wasRepeat &&= isRepeat;
    const pauseMs = at - (this.#times.at(-1) ?? -Infinity);
    if (Math.abs(pauseMs) < SHORTEST_PAUSE_MS) return;
    // The clock went back, so earlier times say nothing about the next pause.
    if (pauseMs < 0) this.#times.length = 0;
    if (this.#times.push(at) > RECENT) this.#times.shift();
    if (this.#times.length === 1) return;
    this.#polls.add(pauseMs);
    if (isRepeat) this.#repeats++;
    // A change may come at any time between two heartbeats, so the pause after it shows nothing.
    if (this.#wasRepeat) {
      this.#ofDevice.add(pauseMs);
      if (!this.#ofState.has(state)) this.#ofState.set(state, new RepeatPauses());
      this.#ofState.get(state)!.add(pauseMs);
      if (this.#ofState.size > MOST_STATES) {
        this.#ofState.delete(this.#ofState.keys().next().value!);
      }
    }
    this.#wasRepeat = isRepeat;
  }

  #ownHabitOf(state: State): Habit | undefined {
    const own = this.#ofState.get(state)?.habit();
    return own && own.evidence >= 1 ? own : undefined;
  }

  /** Returns the habit for a state whose own repeats show none. */
  #deviceHabit(): Habit | undefined {
    const isPolled = this.#repeats >= FEWEST_ALIKE && 4 * this.#repeats >= this.#readings;
    const other = this.#ofDevice.habit() ?? (isPolled ? this.#polls.habit(true) : undefined);
    const isShown = other && other.evidence >= EVIDENCE_FOR_OTHER_STATES;
    return isShown ? { ...other, evidence: 0 } : undefined;
  }

  /**
   * Returns true if the device was overdue for most of the time, and its repeats were an exception. A
   * motion sensor sends only a burst for each pause. A door may have repeated while its link was bad.
   */
  #repeatsAreExceptions(runs: readonly OpenRun<State>[]): boolean {
    const pauses = runs.flatMap(({ overdue, lastAt }, i) =>
      overdue ? runs[i + 1].from - lastAt : []
    );
    if (pauses.length === 0) return false;
    const overdueMs = pauses.reduce((sum, ms) => sum + ms);
    const heardMs = runs.at(-1)!.lastAt - runs[0].from - overdueMs;
    const areBursts = heardMs < pauses.length * LONGEST_BURST_MS &&
      this.#readings < pauses.length * MORE_THAN_A_BURST;
    return heardMs < overdueMs && (areBursts || goesOnWithoutRepeats(runs));
  }

  /**
   * Returns the habit of each state that has one. A state has none if it too often went without
   * repeats, as a door's does between bursts, and a motion sensor's while nobody moves.
   */
  #habitsBy(runs: readonly OpenRun<State>[]): Map<State, Habit> {
    if (this.#repeatsAreExceptions(runs)) return new Map();
    const habits = new Map<State, Habit>();
    const ofDevice = this.#deviceHabit();
    for (const [state, places] of Map.groupBy(runs.keys(), (i) => runs[i].state)) {
      // Many machines report only while they work, and say once that they have stopped.
      if (soundsLikeRest(String(state)) && !places.some((i) => runs[i].isRepeated)) continue;
      const habit = this.#ownHabitOf(state) ?? ofDevice ??
        places.map((i) => runs[i].overdue?.habit).findLast(Boolean);
      if (habit === undefined) continue;
      let against = 0;
      for (const i of places) {
        const { lastAt, overdue } = runs[i];
        const next = runs.at(i + 1);
        const limit = (overdue?.habit ?? habit).silentAfterMs;
        // A pause that ends with a change is just what a door has, so it counts twice.
        if (next && next.from - lastAt > limit) {
          against += next.state !== state ? 2 : overdue ? 1 : 0;
        } // A state without repeats of its own is allowed one silence, and the last pause may be it.
        else if (!next && habit.evidence === 0 && against > 1) against++;
      }
      if (against <= 2 + habit.evidence) habits.set(state, habit);
    }
    return habits;
  }
}
