/**
 * Keeps a copy of the page's file in the database of the tables, and notes each saved table's routes.
 * While the file is missing, the copy waits for an operator. It is never applied here.
 */
import { isDeepStrictEqual } from "node:util";
import { MARK, markIn, waitsBeside, withoutMark } from "../../config/edits/missing.ts";
import { tableWithRoutes } from "../../config/edits/route_keys.ts";
import {
  editsFileOf,
  ENTRY_LISTS,
  ownTables,
  savedEntries,
  savedRules,
  savedTables,
} from "../../config/edits/saved.ts";
import { routesByTable, routesIn, rulesIn, type Settings } from "../../config/settings.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { critical, type Problem } from "../../platform/problem.ts";
import { textOf } from "../../platform/text/file_text.ts";
import { some } from "../../platform/text/some.ts";
import type { Provider } from "../../storage/contract.ts";
import { flushProviders } from "../../storage/contract/flushes.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { EDITS_COPY, SAVED_TABLE } from "../../storage/notes/table_kinds.ts";
import type { RunningSettings } from "./reload.ts";

const TOPIC = "file";

type FileCopy = NoteOf<typeof EDITS_COPY>;

export class EditsCopy {
  readonly #writes = new Serial();
  #copy: FileCopy | undefined;
  #isRead = false;
  #hasStore = false;
  /** The settings whose file has gone since they were applied. */
  #goneFrom: Settings | undefined;
  #looking: Promise<unknown> | undefined;
  /** True after a failure, until an update succeeds. */
  isBehind = false;

  constructor(
    readonly provider: Provider,
    private readonly running: RunningSettings,
    private readonly log: Log,
  ) {}

  get #file(): string {
    return editsFileOf(this.running.written)!;
  }

  get #hasVanished(): boolean {
    return this.#goneFrom === this.running.written;
  }

  get #applied(): string {
    return textOf(this.running.written.sources.get(this.#file));
  }

  /** Returns the copy if it waits beside a file with this text. A missing file has none. */
  waitingBeside(text: string): FileCopy | undefined {
    const copy = this.#copy;
    const isWorthIt = copy && (copy.tables.length + copy.rules.length > 0 || copy.hasEntries);
    return isWorthIt && waitsBeside(copy, markIn(text)) ? copy : undefined;
  }

  get waiting(): FileCopy | undefined {
    return this.waitingBeside(this.#hasVanished ? "" : this.#applied);
  }

  get isRead(): boolean {
    return this.#isRead;
  }

  /** Gives the new text of the file a mark while the copy may wait, and takes it away afterwards. */
  marked(old: string, text: string): string {
    if (this.#isRead && this.waitingBeside(old) === undefined) return withoutMark(text);
    return old === "" ? `${MARK}${crypto.randomUUID().slice(0, 8)}\n${text}` : text;
  }

  /** Call it after the file was applied. It never rejects. */
  async update(): Promise<void> {
    try {
      await this.#writes.run(() => this.#store());
      this.isBehind = false;
    } catch (error) {
      if (this.isBehind) return;
      this.isBehind = true;
      this.log.warn("the database's copy of the page's file is not up to date", {
        file: this.#file,
        error: errorText(error),
      });
    }
  }

  async #store(): Promise<void> {
    const { provider, running: { written } } = this;
    const text = this.#applied;
    this.#hasStore ||= provider.unopened?.includes(EDITS_COPY.store) === true;
    this.#isRead ||= !this.#hasStore;
    if (!this.#hasStore && text === "") return;
    const copies = await NoteStore.open(provider, EDITS_COPY);
    this.#hasStore = true;
    this.#copy = await copies.read(TOPIC);
    this.#isRead = true;
    const rows = await this.#changedTables();
    const isReplaced = text !== "" && text !== this.#copy?.text && !this.waitingBeside(text);
    const rules = savedRules(written).map(({ name }) => name);
    const tables = [...savedTables(written).keys()];
    const hasEntries = ENTRY_LISTS.some((key) => savedEntries(written, key).length > 0);
    const copy = { text, tables, rules, ...hasEntries && { hasEntries } };
    if (isReplaced) rows.push(copies.row(TOPIC, copy));
    if (rows.length > 0) await storeRows(provider, rows);
    if (isReplaced) this.#copy = copy;
  }

  async #changedTables() {
    const { settings, configuration } = this.running.inForce;
    const notes = new NoteStore(this.provider, SAVED_TABLE);
    const found = await Array.fromAsync(notes.sound("table/+"));
    const stored = new Map(found.map(({ topic, note }) => [topic, note]));
    const own = ownTables(settings);
    return (configuration.ingest?.tables ?? []).flatMap(({ name }) => {
      const topic = `table/${name}`;
      // A table that has moved to the main file may change there, so it loses its note.
      const note = own.has(name) ? tableWithRoutes(own.get(name)!) : undefined;
      if (isDeepStrictEqual(note, stored.get(topic))) return [];
      return note === undefined ? notes.deletion(topic) : notes.row(topic, note);
    });
  }

  /** @throws StorageFailure */
  async discard(): Promise<void> {
    const copies = new NoteStore(this.provider, EDITS_COPY);
    await this.#writes.run(async () => {
      const found = await copies.find(TOPIC);
      if (found !== undefined) await copies.remove([found]);
      await flushProviders([this.provider]);
      this.#copy = undefined;
    });
    if (!this.#hasVanished) await this.update();
  }

  /** Finds out whether the file is still there. A hanging disk gets only one such request. */
  look(): void {
    const { written } = this.running;
    this.#looking ??= Deno.stat(this.#file)
      .then(() => false, (error) => error instanceof Deno.errors.NotFound)
      .then((isGone) => {
        this.#goneFrom = isGone ? written : undefined;
        this.#looking = undefined;
      });
  }

  problems(): Problem[] {
    if (this.waiting === undefined) return [];
    const { written } = this.running;
    const routed = routesByTable(routesIn(written));
    const tables = this.waiting.tables.filter((name) => !routed.has(name)).length;
    const rules =
      new Set(this.waiting.rules).difference(new Set(rulesIn(written).map(({ name }) => name)))
        .size;
    const effect = tables + rules > 0
      ? `, so ${some(tables, "saved table")} and ${some(rules, "alert")} do not run`
      : this.waitingBeside(this.#applied)
      ? ""
      : ", so its tables and alerts will stop at a restart";
    const text =
      `The page's file is missing${effect}. The page can put back the database's copy, or discard it`;
    return [critical("edits_file", "", text)];
  }
}
