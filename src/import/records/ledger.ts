/**
 * Knows which lines of a file an earlier import has stored.
 *
 * A line is known by its record and all records before it. So two equal records are two lines, while
 * a file that was rewritten, cut short or continued has the same lines at its beginning. Each batch is
 * stored with a note. The note is found by the hash of the file up to the batch's first line, and has
 * a checksum of each line's record, its mark.
 */
import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import { ERASED_TOPIC } from "../../storage/erased.ts";
import { IMPORTED_LINES, MARK_LENGTH } from "../../storage/notes/broker_kinds.ts";
import { type NoteOf, parseNote } from "../../storage/notes/kind.ts";
import type { Message, Offset } from "../../storage/record.ts";
import { ImportStopped } from "../reading.ts";
import type { ImportTarget } from "./target.ts";

export type LinesNote = readonly [topic: string, note: NoteOf<typeof IMPORTED_LINES>];

export class ImportLedger {
  readonly #hash = createHash("sha256");
  #mark = "";
  /** The marks of the earlier batch that the file has followed so far, and the place in them. */
  #known = "";
  #at = 0;
  #isNew = false;
  #batch: { readonly topic: string; marks: string } | undefined;

  /** @param wholeHash as in `RecordFile` */
  constructor(
    private readonly channel: string,
    private readonly target: ImportTarget,
    wholeHash: string,
  ) {
    this.#hash.update(wholeHash);
  }

  /** Must be given every line in order. Returns true if an earlier import has dealt with it. */
  advance(identity: string): boolean | Promise<boolean> {
    this.#hash.update(identity);
    this.#mark = crc32(identity).toString(16).padStart(MARK_LENGTH, "0");
    if (this.#isNew) return this.#add();
    if (!this.#known.startsWith(this.#mark, this.#at)) return this.#lookUp();
    this.#at += MARK_LENGTH;
    return true;
  }

  /**
   * Returns the note for the new lines since the last call.
   * @param end the channel's next offset after the batch
   * @param last the batch's last record or job
   */
  note(end: Offset, last: Message | undefined): LinesNote {
    const { topic, marks } = this.#batch!;
    this.#batch = undefined;
    return [topic, { marks, end, ...last && { witness: witnessOf(last) } }];
  }

  get #topic(): string {
    return `${encodeURIComponent(this.channel)}/${this.#hash.copy().digest("base64url")}`;
  }

  #add(): false {
    this.#isNew = true;
    (this.#batch ??= { topic: this.#topic, marks: "" }).marks += this.#mark;
    return false;
  }

  async #lookUp(): Promise<boolean> {
    const stored = await this.target.note(IMPORTED_LINES.store, this.#topic);
    if (stored === undefined) return this.#add();
    const note = parseNote(IMPORTED_LINES, stored);
    if (note === undefined) {
      throw new ImportStopped(
        "an earlier import has stored some of it, and its note of these lines is garbled; " +
          "--export shows what the channel has, so import a file with only the rest",
      );
    }
    if (!await this.#holds(note)) return this.#add();
    this.#known = note.marks;
    this.#at = MARK_LENGTH;
    return true;
  }

  /** A memory provider saves the notes before the channel, so a kill can leave them without it. */
  async #holds({ end, witness }: LinesNote[1]): Promise<boolean> {
    if (end > this.target.next) return false;
    const last = witness === undefined ? undefined : await this.target.messageAt(end - 1);
    return last === undefined || last.topic === ERASED_TOPIC || witnessOf(last) === witness;
  }
}

function witnessOf({ messageId, topic }: Message): number {
  return crc32(messageId + topic);
}
