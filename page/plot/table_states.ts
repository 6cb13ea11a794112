// Reads the runs of a table's states, and what the recent rows say about their devices.
import type { StateRun } from "../../src/operations/topics/state_runs.ts";
import { type Cells, type DeviceAnswer, timeOf } from "../open_table.ts";
import { askInTime, state } from "../state.ts";
import type { PlotRange } from "./plot.ts";
import { continued, hasUnclearPause, judgedBy, silencesIn } from "./silences.ts";
import { type Trace, withoutRepeats } from "./traces.ts";

export class TableStates {
  /** The runs of each device, by the name of its line. */
  #runs = new Map<string, StateRun[]>();
  /** How far the clock of each device is behind, if that would look like a silence. */
  readonly #lags = new Map<string, number>();

  constructor(
    private readonly range: PlotRange,
    private readonly nameOf: (row: Cells) => string,
    private readonly field: string,
    private readonly stateOf: (cell: Cells[string]) => string,
  ) {}

  /**
   * Takes the answer for the whole range. If that is too short to show whether a device repeats its
   * state, the device's recent rows decide.
   */
  async begin(rows: readonly Cells[], devicesRoute: string): Promise<void> {
    this.#runs = this.#runsOf(rows);
    if (![...this.#runs.values()].some((runs) => hasUnclearPause(runs, this.range))) return;
    const devices = await askInTime<DeviceAnswer>(`${devicesRoute}&_runs=1`);
    devices.rows.forEach((row, i) => {
      const name = this.nameOf(row);
      const { silent_after_ms: limits = [] } = devices.row_marks[i];
      const known = new Map(limits.map(([cell, ms]) => [this.stateOf(cell), ms]));
      if (this.#runs.has(name)) this.#runs.set(name, judgedBy(this.#runs.get(name)!, known));
    });
  }

  /** A device that is heard is not silent, however old the times in its payloads are. */
  allowForClocks(devices: readonly Cells[]): void {
    for (const row of devices.filter(({ _silent, _dead }) => !_silent && !_dead)) {
      const lagMs = state.me.now_ms - timeOf(row);
      const limit = this.#runs.get(this.nameOf(row))?.at(-1)?.silentAfterMs;
      if (limit && lagMs > limit) this.#lags.set(this.nameOf(row), lagMs);
    }
  }

  /** Takes the answer for the part of the range from `edge` on. */
  update(rows: readonly Cells[], edge: number): void {
    for (const [name, newest] of this.#runsOf(rows)) {
      this.#runs.set(name, continued(this.#runs.get(name) ?? [], newest, edge));
    }
  }

  get mostRuns(): number {
    return [...this.#runs.values()].reduce((most, { length }) => Math.max(most, length), 0);
  }

  of(name: string): Pick<Trace, "changes" | "silences"> {
    const runs = this.#runs.get(name) ?? [];
    const last = runs.at(-1);
    const lagMs = this.#lags.get(name);
    const allowed = lagMs && last?.silentAfterMs
      ? runs.with(-1, { ...last, silentAfterMs: last.silentAfterMs + lagMs })
      : runs;
    return {
      changes: withoutRepeats(runs.map(({ from, state }) => [from, state])),
      silences: silencesIn(allowed, this.range),
    };
  }

  #runsOf(rows: readonly Cells[]): Map<string, StateRun[]> {
    const runOf = (row: Cells): StateRun => ({
      from: timeOf(row),
      state: this.stateOf(row[this.field]),
      lastAt: row._last_ms as number,
      silentAfterMs: row._silent_after_ms as number | null,
    });
    return new Map(
      [...Map.groupBy(rows, this.nameOf)].map(([name, own]) => [name, own.map(runOf)]),
    );
  }
}
