/** Lists the notes that earlier imports into a channel have left, and reads one at a time. */
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import { IMPORTED_LINES } from "../../storage/notes/broker_kinds.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import { type NotedLines, witnessOf } from "./ledger.ts";
import type { PlaceRange } from "./line.ts";
import type { ImportTarget } from "./target.ts";

export class EarlierImportNotes {
  readonly garbled = new Set<string>();
  /** True if an import has stored lines without noting their digests. */
  hasUnnotedLines = false;
  readonly #ranges = new Map<string, Pick<PlaceRange, "lowest" | "highest">>();

  private constructor(private readonly target: ImportTarget) {}

  static async list(channel: string, target: ImportTarget): Promise<EarlierImportNotes> {
    const notes = new EarlierImportNotes(target);
    for await (const stored of target.notes(`${encodeURIComponent(channel)}/+`)) {
      const note = parseNote(IMPORTED_LINES, stored);
      if (note === undefined) notes.garbled.add(stored.topic);
      else if (note.lines === undefined) notes.hasUnnotedLines ||= await notes.wasStored(note);
      else {
        const { lowest, highest } = note.lines;
        notes.#ranges.set(stored.topic, { lowest, highest });
      }
    }
    return notes;
  }

  has(topic: string): boolean {
    return this.#ranges.has(topic);
  }

  /** Returns the topics of the notes whose digests may be those of lines in this range. */
  within({ lowest, highest }: PlaceRange): string[] {
    return this.#ranges.entries()
      .filter(([, range]) => range.lowest <= highest && range.highest >= lowest)
      .map(([topic]) => topic).toArray();
  }

  async read(topic: string): Promise<NotedLines | undefined> {
    const stored = await this.target.note(topic);
    return stored && parseNote(IMPORTED_LINES, stored);
  }

  /** A memory provider saves the notes before the channel, so a kill can leave them without it. */
  async wasStored({ end, witness }: NotedLines): Promise<boolean> {
    if (end > this.target.next) return false;
    if (witness === undefined) return true;
    for await (const { message } of this.target.records(end - 1, end)) {
      return message.topic === ERASED_TOPIC || witnessOf(message) === witness;
    }
    return true;
  }
}
