/** Reports garbled notes, in the same words for every provider. */
import type { DatabaseSync } from "node:sqlite";
import { garbledKind, SELECT_NOTES } from "../../notes/catalogue.ts";
import type { StoredValueText } from "../../notes/kind.ts";
import { checkedRows } from "./each_row.ts";
import { CheckFindings, type CheckReport, survivableOf } from "./report.ts";

export class NoteCheck {
  readonly #refused: CheckFindings;
  readonly #passed: CheckFindings;

  constructor(report: CheckReport, about = "the database") {
    this.#refused = new CheckFindings(report, about);
    this.#passed = new CheckFindings(survivableOf(report), about);
  }

  see(store: string, value: StoredValueText): void {
    const kind = garbledKind(store, value);
    if (kind === undefined) return;
    (kind.guards === "rights" ? this.#refused : this.#passed)
      .add(`has a garbled note in ${store}`, `${value.topic}; ${kind.effect}`);
  }

  end(): void {
    this.#refused.end();
    this.#passed.end();
  }
}

export function checkNoteRows(database: DatabaseSync, report: CheckReport): void {
  const check = new NoteCheck(report);
  for (const row of checkedRows<StoredValueText & { channel: string }>(database, SELECT_NOTES)) {
    // The check of the pages reports a cell of another type.
    if (row.payload instanceof Uint8Array) check.see(row.channel, row);
  }
  check.end();
}
