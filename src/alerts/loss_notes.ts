import type { Context } from "../broker/context.ts";
import type { ToldAbsences } from "../broker/drops/absences.ts";
import type { Timer } from "../platform/time/timers.ts";
import type { Provider } from "../storage/contract.ts";
import { READER_LOSSES, SUBSCRIBER_LOSSES, TOLD_ABSENCES } from "../storage/notes/broker_kinds.ts";
import { NoteStore } from "../storage/notes/store.ts";
import { type AlertJournal, OF_LOSSES } from "./journal.ts";
import { ReplayNoteWriter } from "./replay_note.ts";

const RECENT = `${OF_LOSSES}recent`;
const ABSENT = `${OF_LOSSES}absent`;
const READERS = `${OF_LOSSES}readers`;
const PASSED = `${OF_LOSSES}passed`;

type LossNote = Parameters<AlertJournal["note"]>[1];

/** What one alert keeps of its losses. */
interface NotedLosses {
  readonly note: LossNote;
  readonly absences: ToldAbsences;
  changed: ((withinMs: number) => void) | undefined;
}

/**
 * Stores the losses of subscribers and readers while `alerts.broker` is on, so that a restart neither
 * hides nor repeats one.
 */
export class LossNotes {
  readonly #ofSubscribers: LossWriter;
  readonly #ofReaders: LossWriter;
  readonly #ofReplays: ReplayNoteWriter;

  constructor(private readonly context: Context, journal: AlertJournal) {
    this.#ofSubscribers = new LossWriter(
      context,
      journal,
      context.subscriberLosses,
      RECENT,
      ABSENT,
    );
    this.#ofReaders = new LossWriter(context, journal, context.readerLosses, READERS, PASSED);
    this.#ofReplays = new ReplayNoteWriter(context);
  }

  /** @throws StorageFailure */
  async load(provider: Provider): Promise<void> {
    const recent = await new NoteStore(provider, SUBSCRIBER_LOSSES).read(RECENT);
    if (recent !== undefined) this.context.subscriberLosses.load(recent);
    await this.#ofSubscribers.load(provider, recent !== undefined);
    const readers = await new NoteStore(provider, READER_LOSSES).read(READERS);
    if (readers !== undefined) this.context.readerLosses.load(readers);
    await this.#ofReaders.load(provider, readers !== undefined);
    await this.#ofReplays.load(provider);
  }

  configure(isOn: boolean): void {
    for (const writer of [this.#ofSubscribers, this.#ofReaders, this.#ofReplays]) {
      writer.configure(isOn);
    }
  }

  stop(): void {
    for (const writer of [this.#ofSubscribers, this.#ofReaders, this.#ofReplays]) writer.stop();
  }
}

/** Writes the two notes of one alert: its recent losses, and the absences that it has told. */
class LossWriter {
  /** Undefined until the first `configure`. */
  #isOn: boolean | undefined;
  readonly #storedKeys = new Set<string>();
  #storedVersion = 0;
  /** The delay of the save that is planned. */
  #withinMs = Infinity;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(
    private readonly context: Context,
    private readonly journal: AlertJournal,
    private readonly losses: NotedLosses,
    private readonly recentKey: string,
    private readonly absentKey: string,
  ) {}

  /** @throws StorageFailure */
  async load(provider: Provider, hasRecent: boolean): Promise<void> {
    if (hasRecent) this.#storedKeys.add(this.recentKey);
    const absent = await new NoteStore(provider, TOLD_ABSENCES).read(this.absentKey);
    this.losses.absences.load(absent ?? []);
    if (absent !== undefined) this.#storedKeys.add(this.absentKey);
  }

  configure(isOn: boolean): void {
    if (isOn === this.#isOn) return;
    const { losses } = this;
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
    // Queues in a memory provider yield in the middle of a write, where no other may begin.
    if (ms === 0) queueMicrotask(() => this.#save());
    else this.#timer = this.context.timers.after(ms, () => this.#save());
  }

  #save(): void {
    if (this.#withinMs === Infinity) return;
    this.#withinMs = Infinity;
    this.#timer?.cancel();
    if (!this.#isOn) return;
    const { note, absences } = this.losses;
    this.#note(this.recentKey, note);
    if (absences.version !== this.#storedVersion) {
      const { digests, version } = absences;
      this.#storedVersion = version;
      this.#note(this.absentKey, digests.length > 0 ? digests : undefined);
    }
    this.journal.flush();
  }

  #note(key: string, content: LossNote): void {
    if (content !== undefined) this.#storedKeys.add(key);
    else if (!this.#storedKeys.delete(key)) return;
    this.journal.note(key, content);
  }
}
