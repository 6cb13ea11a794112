/**
 * Knows whether a crash can have lost Sparkplug births that waited for a commit. The stored deaths and
 * bdSeqs from before such a crash prove nothing, since a lost birth may have followed any of them.
 */
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { type MessageRecordRow, storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { BIRTH_WAITS } from "../../storage/notes/table_kinds.ts";

/** This note exists while births may wait, so a start that finds it follows a crash. */
const ALLOWED = "waits/allowed";

/** The first start after a crash writes this note. */
const CRASHED = "waits/crashed";

export class BirthWaits {
  /** True once storage says so. Until then, a birth that changes anything must commit at once. */
  areAllowed = false;
  /** A note in the store of births is older than the last crash if its offset is below this one. */
  crashOffset = 0;
  /** True if `ALLOWED` has to stay, because it is the only sign of the last crash. */
  #isOnlySign = false;

  private constructor(private readonly notes: NoteStore<true>, private readonly log: Log) {}

  /** The store of births must be open. */
  static async open(provider: Provider, log: Log): Promise<BirthWaits> {
    const notes = new NoteStore(provider, BIRTH_WAITS);
    const waits = new BirthWaits(notes, log);
    if (await notes.find(ALLOWED) === undefined) {
      waits.crashOffset = (await notes.find(CRASHED))?.offset ?? 0;
    } else {
      waits.crashOffset = Infinity;
      waits.#isOnlySign = !await waits.#store(notes.row(CRASHED, true), notes.deletion(ALLOWED));
    }
    return waits;
  }

  async allow(): Promise<void> {
    this.areAllowed ||= await this.#store(this.notes.row(ALLOWED, true));
  }

  /** Call it before a stop. Its write commits the births that wait. */
  async end(): Promise<void> {
    if (!this.areAllowed || this.#isOnlySign) return;
    this.areAllowed = false;
    await this.#store(this.notes.deletion(ALLOWED));
  }

  /** Returns false if it fails, so that the broker can start even if the disk is full. */
  async #store(...rows: MessageRecordRow[]): Promise<boolean> {
    try {
      await storeRows(this.notes.provider, rows);
      return true;
    } catch (error) {
      this.log.warn("cannot store Sparkplug births; the next start tries again", {
        error: errorText(error),
      });
      return false;
    }
  }
}
