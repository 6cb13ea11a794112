import { Serial } from "../../../platform/async/serial.ts";
import { errorText } from "../../../platform/log/log.ts";
import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import { storeRows } from "../../../storage/notes/rows.ts";
import { gatewayTopicOf, KNOWN_GATEWAY } from "../../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import { NoteStore } from "../../../storage/notes/store.ts";
import { recordSize } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { OptionalSpace } from "../../publishing/optional_space.ts";

/** Changes wait, so that a fleet that leaves or returns shares a few commits. */
const WAIT_MS = { newGateway: 1_000, change: 10_000, failure: 60_000 };
const NOTES_A_COMMIT = 500;

type GatewayNote = NoteOf<typeof KNOWN_GATEWAY>;

export interface StoredGateway {
  readonly note: GatewayNote;
  /** When it connected or left. This is the note's timestamp, which follows a step of the clock. */
  since: Nanoseconds;
  isStored: boolean;
}

/** Keeps the list of gateways in storage. No client waits for it, and no failure of it refuses one. */
export class GatewayStore {
  readonly #changed = new Set<StoredGateway>();
  readonly #writes = new Serial();
  #notes: NoteStore<GatewayNote> | undefined;
  #timer: Timer | undefined;
  #hasFailed = false;
  #stopped = false;

  /** @param found takes the stored gateways, once and before the first write */
  constructor(
    private readonly room: OptionalSpace,
    private readonly context: Context,
    private readonly found: (gateways: StoredGateway[]) => void,
  ) {}

  changed(gateway: StoredGateway): void {
    this.#changed.add(gateway);
    this.#syncIn(gateway.isStored ? WAIT_MS.change : WAIT_MS.newGateway);
  }

  /** Reads the notes if it has not yet, and writes the changes. A failure is logged and retried. */
  sync(): Promise<void> {
    return this.#writes.run(async () => {
      this.#timer?.cancel();
      this.#timer = undefined;
      try {
        await this.#write(await this.#open());
        this.#hasFailed = false;
      } catch (error) {
        if (!this.#hasFailed) this.warn(error);
        this.#hasFailed = true;
        this.#syncIn(WAIT_MS.failure);
      }
    });
  }

  warn(error: unknown): void {
    this.context.log.warn("cannot keep the list of gateways in storage", {
      error: errorText(error),
    });
  }

  /**
   * It also works in a full provider.
   * @throws StorageFailure
   */
  remove(gateways: readonly StoredGateway[]): Promise<void> {
    return this.#writes.run(async () => {
      const notes = await this.#open();
      const stored = [];
      for (const { note } of gateways) stored.push(await notes.find(gatewayTopicOf(note)));
      await notes.remove(stored.filter((each) => each !== undefined));
      for (const gateway of gateways) {
        gateway.isStored = false;
        this.#changed.delete(gateway);
      }
    });
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#writes.ended();
    if (this.#changed.size > 0) await this.sync();
  }

  #syncIn(delayMs: number): void {
    if (!this.#stopped) this.#timer ??= this.context.timers.after(delayMs, () => void this.sync());
  }

  async #open(): Promise<NoteStore<GatewayNote>> {
    if (this.#notes !== undefined) return this.#notes;
    const notes = await NoteStore.open(this.room.provider, KNOWN_GATEWAY);
    const stored = await Array.fromAsync(notes.sound("#"));
    this.found(stored.map(({ note, timestamp }) => ({ note, since: timestamp, isStored: true })));
    return this.#notes = notes;
  }

  async #write(notes: NoteStore<GatewayNote>): Promise<void> {
    const due = [...this.#changed];
    let lacksRoom = false;
    while (due.length > 0) {
      const taken = [];
      const rows = [];
      for (const gateway of due.splice(0, NOTES_A_COMMIT)) {
        const { note, since, isStored } = gateway;
        if (lacksRoom && !isStored) continue;
        const row = notes.row(gatewayTopicOf(note), note, adjustForClockStep(since));
        if (isStored || this.room.take(recordSize(row.message))) {
          this.#changed.delete(gateway);
          taken.push(gateway);
          rows.push(row);
        } else lacksRoom = true;
      }
      try {
        if (rows.length > 0) await storeRows(notes.provider, rows);
      } catch (error) {
        for (const gateway of taken) this.#changed.add(gateway);
        throw error;
      }
      for (const gateway of taken) gateway.isStored = true;
    }
    if (lacksRoom) throw new Error("the provider is nearly full; raise its max_bytes");
  }
}
