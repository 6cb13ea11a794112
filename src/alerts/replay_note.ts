import type { Context } from "../broker/context.ts";
import type { ReplayNote } from "../broker/drops/replays.ts";
import { errorText } from "../platform/log/log.ts";
import type { Timer } from "../platform/time/timers.ts";
import { failureOfWrite, type Provider } from "../storage/contract.ts";
import { REPLAYS } from "../storage/notes/broker_kinds.ts";
import { storeRows } from "../storage/notes/rows.ts";
import { NoteStore } from "../storage/notes/store.ts";

const TOPIC = "replays";

/** Most replays are over by then, and need no write. A long note waits longer, which spares the disk. */
const SAVE_AFTER_MS = { least: 200, forEachReader: 10 };

/**
 * Stores the readers that replay history, while `alerts.broker` is on. Without the note there is only an
 * alert too many, so it uses no reserve. It bypasses the journal, where a refused note holds up the alerts.
 */
export class ReplayNoteWriter {
  #notes: NoteStore<ReplayNote> | undefined;
  /** The note of the last write, or undefined if that has failed. */
  #written: string | undefined = "[]";
  #length = 0;
  #timer: Timer | undefined;
  #isOn = false;

  constructor(private readonly context: Context) {}

  /** @throws StorageFailure */
  async load(provider: Provider): Promise<void> {
    this.#notes = new NoteStore(provider, REPLAYS);
    const note = await this.#notes.read(TOPIC) ?? [];
    this.#written = JSON.stringify(note);
    this.context.readerLosses.replays.load(note);
  }

  configure(isOn: boolean): void {
    this.#isOn = isOn;
    this.context.readerLosses.replays.changed = isOn ? () => this.#saveSoon() : undefined;
    if (!isOn && this.#written !== "[]") this.#saveSoon();
  }

  /** Hands a planned write to storage before it returns. */
  stop(): void {
    this.context.readerLosses.replays.changed = undefined;
    if (this.#timer !== undefined || this.#written === undefined) void this.#save();
  }

  #saveSoon(): void {
    const ms = SAVE_AFTER_MS.least + SAVE_AFTER_MS.forEachReader * this.#length;
    this.#timer ??= this.context.timers.after(ms, () => void this.#save());
  }

  async #save(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    const note = this.#isOn ? this.context.readerLosses.replays.note : [];
    const [notes, text] = [this.#notes!, JSON.stringify(note)];
    if (text === this.#written) return;
    this.#written = text;
    this.#length = note.length;
    const row = note.length === 0 ? notes.deletion(TOPIC) : notes.row(TOPIC, note);
    const failure = await failureOfWrite(storeRows(notes.provider, [row]));
    if (failure === undefined) return;
    this.#written = undefined;
    this.context.log.debug("the readers that replay history are not stored", {
      reason: errorText(failure),
    });
  }
}
