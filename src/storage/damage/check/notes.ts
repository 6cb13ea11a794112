/** Reports garbled notes, in the same words for every provider. */
import type { DatabaseSync } from "node:sqlite";
import { garbledKind, SELECT_NOTES } from "../../notes/catalogue.ts";
import type { StoredValueText } from "../../notes/kind.ts";
import { checkedRows } from "./each_row.ts";
import { CheckFindings, type CheckReport, survivableOf } from "./report.ts";

export class NoteCheck {
  readonly #refused: CheckFindings;
  readonly #passed: CheckFindings;
  /** A note may fail both its checksum and its shape. */
  readonly #reported = new Set<string>();

  constructor(report: CheckReport, about = "the database") {
    this.#refused = new CheckFindings(report, about);
    this.#passed = new CheckFindings(survivableOf(report), about);
  }

  /** Returns true if the value is a garbled note. */
  see(store: string, value: StoredValueText): boolean {
    const kind = garbledKind(store, value);
    if (kind === undefined) return false;
    const key = `${store} ${value.topic}`;
    if (this.#reported.has(key)) return true;
    this.#reported.add(key);
    (kind.guards === "rights" ? this.#refused : this.#passed)
      .add(`has a garbled note in ${store}`, `${value.topic}; ${kind.effect}`);
    return true;
  }

  end(): void {
    this.#refused.end();
    this.#passed.end();
  }
}

export function checkNoteRows(database: DatabaseSync, check: NoteCheck): void {
  for (const row of checkedRows<StoredValueText & { channel: string }>(database, SELECT_NOTES)) {
    // The check of the pages reports a cell of another type.
    if (row.payload instanceof Uint8Array) check.see(row.channel, row);
  }
  check.end();
}
