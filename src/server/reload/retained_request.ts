import { type EditsChange, partsOf, type RetainedOutcome } from "../../config/edits/change.ts";
import { RetainedNotes } from "../../ingest/retained/notes.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { StorageFailure } from "../../storage/contract.ts";
import type { Prepare } from "./reload.ts";
import type { ReloadParts } from "./reloads.ts";

/** After this long, the page gets its answer and the work goes on. */
const ANSWER_WITHIN_MS = 10_000;

/** A database that does not answer must not keep a rule from being saved. */
const NOTE_MS = 2_000;

/** Carries out the `"retained": true` of one save. */
export class RetainedRequest {
  #tables: readonly string[] = [];

  constructor(
    private readonly change: EditsChange,
    private readonly parts: ReloadParts,
    private readonly log: Log,
  ) {}

  /** This step must run after the step for tables. */
  readonly prepare: Prepare = (_now, { ingest }) => {
    const { change, parts } = this;
    const named = new Set(
      partsOf(change).flatMap((each) =>
        "route" in each ? [each.route] : "rule" in each ? [each.rule] : []
      )
        .map(({ table }) => `${table}`.toLowerCase()),
    );
    const tables = this.#tables = (ingest?.savedTables ?? []).filter((name) =>
      change.change === "put-back" || named.has(name.toLowerCase())
    );
    // The note precedes the file, so that a saved rule judges the messages even after a kill.
    const note = (table: string) =>
      new RetainedNotes(parts.provider(ingest!.storage)!).noteTaking(table).catch((error) => {
        // A rule can be saved while storage fails. `store` writes the note again, and reports that.
        if (!(error instanceof StorageFailure)) throw error;
      });
    return {
      open: async () => void await endsWithin(Promise.all(tables.map(note)), NOTE_MS, parts.timers),
      apply: () => tables.forEach((table) => parts.ingest()!.retained!.takeFor(table)),
      report() {},
    };
  };

  /** Call it once the change is in force. A failure is part of the outcome. */
  async store(): Promise<RetainedOutcome> {
    const outcome = { stored: 0, skipped: 0, expired: 0, done: false };
    outcome.done = await endsWithin(this.#storeAll(outcome), ANSWER_WITHIN_MS, this.parts.timers);
    return outcome;
  }

  async #storeAll(outcome: RetainedOutcome): Promise<void> {
    const { change, log } = this;
    const saved = {
      filters: partsOf(change).flatMap((each) => "route" in each ? `${each.route.filter}` : []),
      rule: change.change === "replace-rule" ? change.name : undefined,
    };
    for (const table of this.#tables) {
      await this.parts.ingest()!.retained!.store(table, saved, outcome).catch((failure) => {
        const error = outcome.error = errorText(failure);
        log.warn("not all retained messages became rows", { table, error });
      });
    }
    const { stored, skipped, expired } = outcome;
    if (stored + skipped + expired === 0) return;
    log.info("a save has looked for retained messages without rows", { stored, skipped, expired });
  }
}
