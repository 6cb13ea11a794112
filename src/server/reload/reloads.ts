import {
  ChangeRefused,
  type EditsChange,
  type EditsStore,
  listOfSaved,
} from "../../config/edits/change.ts";
import { editsFileOf } from "../../config/edits/saved.ts";
import type { ConfigurationPair, ReloadRoom } from "../../config/in_force.ts";
import type { Settings } from "../../config/settings.ts";
import { Slots } from "../../platform/async/slots.ts";
import type { Log } from "../../platform/log/log.ts";
import { type Prepare, reload, type RunningSettings } from "./reload.ts";

export interface ReloadParts {
  /** In the order in which they are applied. */
  readonly all: readonly Prepare[];
  /** The parts for tables and alerts. */
  readonly ofEdits: readonly Prepare[];
}

/** Holds the settings of a running broker. Reloads and the page's saves change them, one at a time. */
export class Reloads implements RunningSettings, EditsStore {
  written: Settings;
  readonly #turn = new Slots(1);
  #lastSave: Promise<unknown> | undefined;
  #stopped = false;

  constructor(
    public inForce: ConfigurationPair,
    private readonly room: ReloadRoom,
    private readonly parts: ReloadParts,
    private readonly log: Log,
  ) {
    this.written = inForce.settings;
  }

  /** Returns false if nothing was reloaded. */
  reload(...first: readonly Prepare[]): Promise<boolean> {
    return this.#turn.run(() => reload(this, this.room, [...first, ...this.parts.all], this.log));
  }

  list(): object | undefined {
    const { settings } = this.inForce;
    return editsFileOf(settings) === undefined ? undefined : listOfSaved(this.written, settings);
  }

  save(change: EditsChange, mayDeleteRows: boolean): Promise<void> {
    return this.#lastSave = this.#turn.run(async () => {
      if (this.#stopped) throw new ChangeRefused("not_stored", "the broker is stopping");
      const { save } = await import("./save.ts");
      await save(change, mayDeleteRows, this, this.room, this.parts.ofEdits, this.log);
    });
  }

  /** Refuses further saves, and waits for the one that has begun. Its caller gets its failure. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.allSettled([this.#lastSave]);
  }
}
