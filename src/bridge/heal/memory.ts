import type { LogPlace } from "../../broker/values/places.ts";
import { toMilliseconds } from "../../platform/clock.ts";
import { errorText } from "../../platform/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { matches } from "../../topics/filter.ts";
import type { BridgeContext } from "../context.ts";
import { Note } from "../notes.ts";

/** The maximum number of the peer's `append` channels for which the last record is remembered. */
const MOST_CHANNELS = 1_024;

/** The last record that the bridge has handled from one `append` channel of the peer. */
interface HandledUpTo {
  readonly offset: number;
  /** The earliest and the latest time of the handled records, on the peer's clock. */
  readonly firstMs: number;
  readonly lastMs: number;
}

interface HealingNote {
  /** True if the bridge has had a session at the peer. */
  readonly met: boolean;
  readonly owesValues: boolean;
  /** For each outbound filter, the Unix time in ms from which its values are sent. */
  readonly starts: [filter: string, ms: number][];
  readonly handled: [channel: string, upTo: HandledUpTo][];
}

/** The facts about a bridge's peer that healing needs after a restart. */
export class HealingMemory {
  readonly #note: Note<HealingNote>;
  #met = false;
  #owesValues = false;
  #starts = new Map<string, number>();
  #handled = new Map<string, HandledUpTo>();
  #dirty = false;
  #writing: Promise<void> | undefined;
  #failing = false;

  constructor(private readonly deps: BridgeContext, home: Provider) {
    const { name, peer, clientId } = deps.settings;
    this.#note = new Note(home, name, peer.text, clientId, "healing");
  }

  /**
   * Loads the stored facts.
   * @param ranBefore true if a rule has a stored position. An older release stored no facts.
   * @throws StorageFailure
   */
  async load(ranBefore: boolean): Promise<void> {
    const stored = await this.#note.read();
    this.#met = stored?.met ?? ranBefore;
    this.#owesValues = stored?.owesValues ?? false;
    this.#starts = new Map(stored?.starts);
    this.#handled = new Map(stored?.handled);
    const { settings, context } = this.deps;
    const start = settings.sendExistingValues ? 0 : toMilliseconds(context.clock.wall());
    for (const { direction, filter } of settings.rules) {
      const known = this.#starts.get(filter);
      if (direction === "in" || (known !== undefined && (known === 0 || start > 0))) continue;
      this.#starts.set(filter, start);
      this.#owesValues ||= start === 0;
      this.#dirty = true;
    }
    await this.save();
  }

  /** True if the peer may lack values that the bridge has sent before. */
  get owesValues(): boolean {
    return this.#owesValues;
  }

  set owesValues(owes: boolean) {
    this.#dirty ||= owes !== this.#owesValues;
    this.#owesValues = owes;
  }

  /** Notes a new connection. Returns true if the peer has lost the bridge's session. */
  connected(sessionPresent: boolean): boolean {
    const lost = this.#met && !sessionPresent;
    if (lost) this.oweAll();
    this.#dirty ||= !this.#met;
    this.#met = true;
    void this.save();
    return lost;
  }

  /** Notes that the peer needs all values, including those from before a rule was added. */
  oweAll(): void {
    for (const filter of this.#starts.keys()) this.#starts.set(filter, 0);
    this.#owesValues = this.#dirty = true;
  }

  /** Returns true if a value of `topic` from the time `ms` is older than the rules for the topic. */
  precedesRule(topic: string, ms: number): boolean {
    for (const [filter, start] of this.#starts) {
      if (ms >= start && matches(filter, topic)) return false;
    }
    return true;
  }

  /**
   * Returns true if the bridge has handled the peer's record at `place` before. A restored peer
   * uses offsets again, so the record's time must also lie among the times of handled records.
   */
  hasHandled({ channel, offset, ms }: LogPlace): boolean {
    const upTo = this.#handled.get(channel);
    return upTo !== undefined && offset <= upTo.offset && ms >= upTo.firstMs && ms <= upTo.lastMs;
  }

  /** Notes that the bridge has stored or dropped the peer's record at `place`. */
  handled(place: LogPlace): void {
    const { channel, offset, ms } = place;
    const before = this.#handled.get(channel);
    if (this.hasHandled(place) || (!before && this.#handled.size >= MOST_CHANNELS)) return;
    const firstMs = Math.min(ms, before?.firstMs ?? ms);
    // After the peer has started to use offsets again, a later time of an old record means nothing.
    const lastMs = before === undefined || offset <= before.offset
      ? ms
      : Math.max(ms, before.lastMs);
    this.#handled.set(channel, { offset, firstMs, lastMs });
    this.#dirty = true;
  }

  /** Stores the facts if they have changed. A failure is logged, and the next call tries again. */
  async save(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
    if (!this.#dirty) return;
    this.#dirty = false;
    await (this.#writing = this.#write().finally(() => this.#writing = undefined));
  }

  async #write(): Promise<void> {
    try {
      await this.#note.write({
        met: this.#met,
        owesValues: this.#owesValues,
        starts: [...this.#starts],
        handled: [...this.#handled],
      });
      this.#failing = false;
    } catch (error) {
      this.#dirty = true;
      if (!this.#failing) {
        this.deps.warn("a bridge cannot store what it knows of its peer", {
          error: errorText(error),
        });
      }
      this.#failing = true;
    }
  }
}
