import type { Broker } from "../../broker/broker.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import { APPLIED_LIMITS } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";

const TOPIC = "applied";
const RETRY_MS = 300_000;

/** This bounds the note. Data that returns without its limits still waits before it is deleted. */
const MOST_FORMER = 256;

export type LimitsEntry = NoteOf<typeof APPLIED_LIMITS>[string];

/**
 * The limits that apply to the data of one provider, and their waits. They are a single note, so a
 * subject that it lacks was not configured in the last run, and cannot have been lost to damage.
 */
export class StoredLimits {
  entries = new Map<string, LimitsEntry>();
  /** False until the limits of the last run are read or guessed. */
  isKnown = false;
  #stored = "{}";
  #retry: Timer | undefined;
  readonly #writes = new Serial();

  /** @param isKept true once the key has been on. The note must then follow the file without it too. */
  constructor(
    private readonly provider: Provider,
    private readonly broker: Pick<Broker, "context" | "deletions">,
    public isKept: boolean,
  ) {}

  /** A note that cannot be read is logged, and counts as absent. */
  async load(): Promise<void> {
    if (!this.isKept) return;
    const note = await this.#notes().then((notes) => notes.read(TOPIC))
      .catch((error) => this.broker.deletions.failed(this.provider, error));
    if (!note) return;
    this.entries = new Map(Object.entries(note));
    this.#stored = JSON.stringify(note);
    this.isKnown = true;
  }

  /** Marks the subjects that have left the file. */
  markFormer(configured: ReadonlySet<string>): void {
    const former = [...this.entries].filter(([subject]) => !configured.has(subject));
    for (const [, entry] of former) entry.isFormer = true;
    for (const [subject] of former.slice(0, -MOST_FORMER)) this.entries.delete(subject);
  }

  /** Writes the entries if they have changed. A failure is logged, and the write is tried again. */
  store(): Promise<void> {
    const { context: { clock, timers }, deletions } = this.broker;
    return this.#writes.run(async () => {
      if (!this.isKept) return;
      const text = JSON.stringify(Object.fromEntries(this.entries));
      if (text === this.#stored) return;
      this.#retry?.cancel();
      try {
        await (await this.#notes()).writeWithReserve(TOPIC, JSON.parse(text), clock.wall());
        this.#stored = text;
      } catch (error) {
        deletions.failed(this.provider, error);
        this.#retry = timers.after(RETRY_MS, () => void this.store());
      }
    });
  }

  #notes() {
    return NoteStore.open(this.provider, APPLIED_LIMITS);
  }
}
