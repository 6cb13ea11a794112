/** Learns from all lines of a CSV file what a single line does not show. */
import { bracketsOf } from "./documents.ts";
import { splitUnit } from "./numbers.ts";
import { cited, type ImportRemark, ImportStopped } from "./reading.ts";
import { shellWord } from "../platform/text/for_shell.ts";

/** A number of cells is usual if it recurs within this many lines. A lone short line may be torn. */
const NEARBY_LINES = 10;
const MOST_UNITS = 5;

export class CellSurvey {
  readonly usualWidths = new Set<number>();
  #line = 0;
  readonly #lineOfWidth = new Map<number, number>();
  readonly #lastCells = new Map<string, { heading: string; cell: string; line: number }>();
  readonly #units = new Map<string, Set<string>>();
  readonly #brackets = new Map<string, { heading: string; text: string }>();

  constructor(private readonly remark: ImportRemark) {}

  line(width: number): void {
    this.#line++;
    const last = this.#lineOfWidth.get(width) ?? -Infinity;
    if (this.#line - last <= NEARBY_LINES) this.usualWidths.add(width);
    this.#lineOfWidth.set(width, this.#line);
  }

  /** Two spellings of a name may take turns in a column, unless their brackets differ. */
  fills(column: string, heading: string, cell: string | undefined): void {
    if (!cell) return;
    const last = this.#lastCells.get(column);
    if (last?.line === this.#line && last.cell === cell) return;
    this.#lastCells.set(column, { heading, cell, line: this.#line });
    if (last?.heading === heading) return;
    if (last?.line === this.#line) throw conflict(column, last.heading, heading);
    const text = bracketsOf(heading);
    const other = this.#brackets.get(column);
    if (text && other && other.text !== text) throw conflict(column, other.heading, heading);
    if (text) this.#brackets.set(column, { heading, text });
    if (last === undefined) return;
    const example = `from ${cited(last.heading)} to ${cited(heading)}`;
    this.remark(`Changes between headings that share ${column}`, example);
  }

  number(heading: string, unit: string | undefined): void {
    const units = this.#units.get(heading) ?? new Set();
    if (unit === "" || unit && units.size < MOST_UNITS) this.#units.set(heading, units.add(unit));
  }

  /** Grafana scales each value by itself, so that 950 W is followed by 1.2 kW. */
  checkUnits(): void {
    for (const [heading, units] of this.#units) {
      if (units.size === 1 || units.has("")) continue;
      throw new ImportStopped(
        `${cited(heading)} has several units (${[...units].join(", ")}); ` +
          'export plain numbers, in Grafana without "Formatted data"',
      );
    }
  }

  /** Removes the unit only if all numbers under the heading have it. */
  withoutUnit(heading: string, cell: string): string {
    const units = this.#units.get(heading);
    if (units === undefined || units.has("")) return cell;
    const [number, unit = ""] = splitUnit(cell);
    return units.has(unit) ? number : cell;
  }
}

function conflict(column: string, first: string, second: string): ImportStopped {
  return new ImportStopped(
    `${cited(first)} and ${cited(second)} would both fill ${column}; ` +
      `choose one, as in --column ${shellWord(`${column}=${first}`)}`,
  );
}
