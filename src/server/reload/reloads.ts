import {
  ChangeRefused,
  type EditsChange,
  type EditsStore,
  failure,
  listOfSaved,
  NO_COPY,
  type RetainedOutcome,
} from "../../config/edits/change.ts";
import { EDITS_KEY, editsFileOf, editsMarkOf } from "../../config/edits/saved.ts";
import type { ConfigurationPair, ReloadRoom } from "../../config/in_force.ts";
import type { Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { Slots } from "../../platform/async/slots.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import type { Log } from "../../platform/log/log.ts";
import { type Doubt, doubt, type Problem } from "../../platform/problem.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import type { LoadedFiles } from "../loaded_files.ts";
import type { EditsCopy } from "./edits_copy.ts";
import { type Prepare, reload, type RunningSettings } from "./reload.ts";
import { RestartWait } from "./restart_wait.ts";

/** How often the broker looks whether the page's file is there, and whether its copy is behind. */
const LOOK_EVERY_MS = 30_000;

/** A database that does not answer must not hold up reloads. */
const COPY_WAIT_MS = 2_000;

export interface ReloadParts {
  /** In the order in which they are applied. */
  readonly all: readonly Prepare[];
  /** The parts for tables and alerts. */
  readonly ofEdits: readonly Prepare[];
  readonly ingest: () => Ingest | undefined;
  readonly provider: (name: string) => Provider | undefined;
  /** Deletes what the running broker still knows of a table that was dropped. */
  readonly forgetTable?: (name: string) => Promise<void> | undefined;
  readonly files?: () => LoadedFiles | undefined;
  readonly timers: Timers;
  readonly clock: Clock;
}

/** Holds the settings of a running broker. Reloads and the page's saves change them, one at a time. */
export class Reloads implements RunningSettings, EditsStore {
  written: Settings;
  readonly #turn = new Slots(1);
  readonly #restart: RestartWait;
  #lastSave: Promise<unknown> | undefined;
  #started: Promise<unknown> | undefined;
  #stopped = false;
  /** Undefined without an edits file, or without a database for tables. */
  #copy: EditsCopy | undefined;
  #timer: Timer | undefined;

  constructor(
    public inForce: ConfigurationPair,
    private readonly room: ReloadRoom,
    private readonly parts: ReloadParts,
    private readonly log: Log,
  ) {
    this.written = inForce.settings;
    this.#restart = new RestartWait(parts.clock);
  }

  /** Call it once the broker is active. */
  start(): void {
    this.#lastSave = this.#turn.run(() => this.#updateCopy());
    this.#started ??= this.#lastSave;
  }

  /** Returns false if nothing was reloaded. */
  reload(...first: readonly Prepare[]): Promise<boolean> {
    return this.#turn.run(async () => {
      const waiting = await reload(this, this.room, [...first, ...this.parts.all], this.log);
      if (waiting === undefined) return false;
      await Promise.all([this.#changed(waiting), this.parts.files?.()?.reloaded(this.written)]);
      return true;
    });
  }

  #changed(waiting?: readonly string[]): Promise<void> {
    this.#restart.update(this.inForce.settings, this.written, waiting);
    return this.#updateCopy();
  }

  get #provider(): Provider | undefined {
    const { configuration: { ingest, storageForTables } } = this.inForce;
    const name = editsFileOf(this.written) && (ingest?.storage ?? storageForTables);
    return name ? this.parts.provider(name) : undefined;
  }

  async #updateCopy(): Promise<void> {
    const provider = this.#provider;
    if (provider !== this.#copy?.provider) {
      this.#copy = provider &&
        new (await import("./edits_copy.ts")).EditsCopy(provider, this, this.log);
    }
    const updated = this.#copy?.update().then(() => this.#lookLater());
    if (updated) await endsWithin(updated, COPY_WAIT_MS, this.parts.timers);
  }

  #lookLater(): void {
    this.#timer?.cancel();
    if (this.#stopped || this.#copy === undefined) return;
    this.#timer = this.parts.timers.after(LOOK_EVERY_MS, () => {
      this.#copy?.look();
      if (this.#copy?.isBehind) this.start();
      else this.#lookLater();
    });
  }

  problems(): (Problem | Doubt)[] {
    return [...this.#restart.problems(), ...this.#problemsOfCopy()];
  }

  #problemsOfCopy(): (Problem | Doubt)[] {
    if (this.#provider === undefined) return [];
    return this.#copy?.isRead ? this.#copy.problems() : [doubt("edits_file", "")];
  }

  /** Returns true if the copy of a missing file has the rule, or cannot be read yet. */
  awaitsRule(name: string): boolean {
    if (this.#provider === undefined || editsMarkOf(this.written) === undefined) return false;
    return !this.#copy?.isRead || this.#copy.waiting?.rules.includes(name) === true;
  }

  list(): object | undefined {
    const { settings } = this.inForce;
    if (editsFileOf(settings) === undefined) return undefined;
    const copy = this.#copy?.waiting;
    return {
      ...listOfSaved(this.written, settings),
      ...copy && { waiting_copy: { tables: copy.tables, rules: copy.rules } },
    };
  }

  async #removed() {
    const { RemovedTables } = await import("./removed_tables.ts");
    return this.#copy && new RemovedTables(this.#copy.provider, this, this.#copy);
  }

  async removedTables(): Promise<readonly object[]> {
    await this.#started;
    const removed = await this.#removed();
    return await removed?.list().catch(failure("the stored tables cannot be read")) ?? [];
  }

  save(change: EditsChange, mayDeleteRows: boolean, ...last: readonly Prepare[]): Promise<void> {
    return this.#lastSave = this.#turn.run(async () => {
      if (this.#stopped) throw new ChangeRefused("not_stored", "the broker is stopping");
      if (change.change === "delete-table") return this.#deleteTable(change.table, mayDeleteRows);
      if (change.change === "discard-copy") return this.#discardCopy();
      const { save } = await import("./save.ts");
      const { room, log, written } = this;
      const parts = [...this.parts.ofEdits, ...last];
      try {
        await save(change, mayDeleteRows, this, { room, parts, log, copy: this.#copy });
      } finally {
        this.parts.files?.()?.saved(this.written);
        if (this.written !== written) await this.#changed();
      }
    });
  }

  async saveWithRetained(change: EditsChange, mayDeleteRows: boolean): Promise<RetainedOutcome> {
    const { RetainedRequest } = await import("./retained_request.ts");
    const request = new RetainedRequest(change, this.parts, this.log);
    await this.save(change, mayDeleteRows, request.prepare);
    return await request.store();
  }

  async #deleteTable(table: string, isConfirmed: boolean): Promise<void> {
    const removed = await this.#removed();
    if (!removed) throw new ChangeRefused("not_found", `this needs ${EDITS_KEY} and a database`);
    await removed.delete(table, isConfirmed, () => this.#stopped, this.parts.forgetTable)
      .catch(failure(`table ${table} is not wholly deleted`));
  }

  async #discardCopy(): Promise<void> {
    if (!this.#copy?.waiting) throw new ChangeRefused("not_found", NO_COPY);
    await this.#copy.discard().catch(failure("the copy cannot be discarded"));
  }

  /** Refuses further saves, and waits for the one that has begun. Its caller gets its failure. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await Promise.allSettled([this.#lastSave]);
  }
}
