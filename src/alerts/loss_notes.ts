import type { Context } from "../broker/context.ts";
import type { Timer } from "../platform/time/timers.ts";
import type { Provider } from "../storage/contract.ts";
import { SUBSCRIBER_LOSSES, TOLD_ABSENCES } from "../storage/notes/broker_kinds.ts";
import { NoteStore } from "../storage/notes/store.ts";
import { type AlertJournal, OF_LOSSES } from "./journal.ts";

const RECENT = `${OF_LOSSES}recent`;
const ABSENT = `${OF_LOSSES}absent`;

/** Stores the losses of subscribers while `alerts.broker` is on, so that a restart neither hides nor repeats one. */
export class LossNotes {
  /** Undefined until the first `configure`. */
  #isOn: boolean | undefined;
  readonly #storedKeys = new Set<string>();
  #storedVersion = 0;
  /** The delay of the save that is planned. */
  #withinMs = Infinity;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(private readonly context: Context, private readonly journal: AlertJournal) {}

  /** @throws StorageFailure */
  async load(provider: Provider): Promise<void> {
    const { subscriberLosses: losses } = this.context;
    const recent = await new NoteStore(provider, SUBSCRIBER_LOSSES).read(RECENT);
    const absent = await new NoteStore(provider, TOLD_ABSENCES).read(ABSENT);
    if (recent !== undefined) {
      losses.load(recent);
      this.#storedKeys.add(RECENT);
    }
    losses.absences.load(absent ?? []);
    if (absent !== undefined) this.#storedKeys.add(ABSENT);
  }

  configure(isOn: boolean): void {
    if (isOn === this.#isOn) return;
    const { subscriberLosses: losses } = this.context;
    // Nobody has heard of the absences from the time without the alert.
    if (!isOn || this.#isOn === false) losses.absences.load([]);
    this.#isOn = isOn;
    losses.changed = isOn ? (withinMs) => this.#saveWithin(withinMs) : undefined;
    if (!isOn) { for (const key of this.#storedKeys) this.#note(key, undefined); }
  }

  /** Sessions can still lose messages afterwards, and that is then stored without delay. */
  stop(): void {
    this.#stopped = true;
    this.#save();
  }

  #saveWithin(ms: number): void {
    if (this.#stopped) ms = 0;
    if (ms >= this.#withinMs) return;
    this.#withinMs = ms;
    this.#timer?.cancel();
    // A memory provider evicts in the middle of a write, where no other may begin.
    if (ms === 0) queueMicrotask(() => this.#save());
    else this.#timer = this.context.timers.after(ms, () => this.#save());
  }

  #save(): void {
    if (this.#withinMs === Infinity) return;
    this.#withinMs = Infinity;
    this.#timer?.cancel();
    if (!this.#isOn) return;
    const { note, absences } = this.context.subscriberLosses;
    this.#note(RECENT, note);
    if (absences.version !== this.#storedVersion) {
      const { digests, version } = absences;
      this.#storedVersion = version;
      this.#note(ABSENT, digests.length > 0 ? digests : undefined);
    }
    this.journal.flush();
  }

  #note(key: string, content: Parameters<AlertJournal["note"]>[1]): void {
    if (content !== undefined) this.#storedKeys.add(key);
    else if (!this.#storedKeys.delete(key)) return;
    this.journal.note(key, content);
  }
}
