import { type DeviceNote, isWell } from "./device.ts";
import { RuleWatch } from "./watch.ts";
import type { WatchDependencies } from "./watch_terms.ts";

/**
 * Keeps the alerts of the rules that are gone only because the page's file is missing. They stay as
 * they were: nothing fires, repeats or resolves.
 */
export class SuspendedRules {
  /** Returns true while the rule may be put back. */
  isAwaited: (rule: string) => boolean = () => false;
  readonly #watches = new Map<string, RuleWatch>();

  constructor(private readonly deps: WatchDependencies) {}

  get watches(): RuleWatch[] {
    return [...this.#watches.values()];
  }

  keep(note: DeviceNote): void {
    const subjects = [note.subject, ...note.aliases ?? []];
    const terms = { subjects, notesAll: true, sentence: () => "its rule is not in force" };
    const watch = this.#watches.getOrInsertComputed(
      note.rule,
      () => new RuleWatch(note.rule, terms, this.deps),
    );
    watch.paused = true;
    if (note.announced) watch.configure({ ...watch.terms, title: note.announced.title });
    watch.restore(note);
    const device = watch.find(note);
    if (device === undefined || !isWell(device)) return;
    // Nobody listens for the device meanwhile, so its silence must not count on.
    if (note.periods?.heardAt === undefined) device.stored = "open";
    else watch.note(device, undefined, "open");
  }

  /** Gives the states to the new watch of their rule, which must then read its table. */
  resume(watch: RuleWatch): void {
    const kept = this.#watches.get(watch.name);
    if (kept === undefined) return;
    this.#watches.delete(watch.name);
    if (!watch.isAbout(kept.terms.subjects)) return kept.close("the rule was changed");
    watch.paused = true;
    for (const note of kept.notes()) watch.restore(note);
  }

  /** Resolves the alerts of the rules that are no longer awaited. Call it every second. */
  tick(): void {
    for (const [name, watch] of this.#watches) {
      if (this.isAwaited(name)) continue;
      this.#watches.delete(name);
      watch.close("the rule was removed");
    }
  }
}
