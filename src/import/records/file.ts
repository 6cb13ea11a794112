/** Reads a file of records in passes: first to check every line, and then to compare and store them. */
import { type Buffer, isUtf8 } from "node:buffer";
import { createHash, type Hash } from "node:crypto";
import { ImportFile } from "../file.ts";
import { ImportStopped } from "../reading.ts";
import type { RecordAdmission } from "./admission.ts";
import { identityOf, placeOf, PlaceRange, readRecordLine, type RecordLine } from "./line.ts";
import { recordSize } from "../../storage/record.ts";

const MOST_NAMED = 20;

/** Stands for a line that is not UTF-8. No decoded line has half a surrogate pair. */
const NOT_UTF8 = "\ud800";

/** The size of the UUID that a record gets if its line has no id. */
const ID_BYTES = 36;

export class RecordFile {
  /** These three are known after `check`. */
  records = 0;
  bytes = 0;
  readonly places = new PlaceRange();
  /**
   * The hash of all records, if the first has neither an id nor a time. Another file may well begin
   * with the same line, so such a file is known again only as a whole.
   */
  wholeHash = "";
  readonly #file: ImportFile;

  constructor(path: string, private readonly admission: RecordAdmission) {
    this.#file = new ImportFile(path);
  }

  /** @throws ImportStopped if a line is bad, after it has named the first few */
  async check(name: (fault: string) => void, progress: (text: string) => void): Promise<void> {
    let bad = 0;
    let whole: Hash | undefined;
    for await (const lines of this.#lines()) {
      for (const [number, line] of lines) {
        if (typeof line !== "string") {
          const { messageId, timestamp } = line.message;
          this.places.add(placeOf(line, this.records));
          if (this.records++ === 0 && !messageId && !timestamp) whole = createHash("sha256");
          whole?.update(identityOf(line));
          this.bytes += recordSize(line.message) + (messageId ? 0 : ID_BYTES);
        } else if (++bad <= MOST_NAMED) name(`line ${number}: ${line}`);
      }
      progress(`checked ${this.records + bad} lines`);
    }
    this.wholeHash = whole?.digest("hex") ?? "";
    if (bad === 0) return;
    throw new ImportStopped(
      `${bad === 1 ? "1 line is" : `${bad} lines are`} bad; nothing is stored`,
    );
  }

  /** Yields the checked records in pieces, and none that the file has gained since. */
  async *pieces(): AsyncGenerator<RecordLine[]> {
    let left = this.records;
    for await (const lines of this.#lines()) {
      const piece = lines.slice(0, left).map(([number, line]) => {
        if (typeof line !== "string") return line;
        throw new ImportStopped(`it has changed during the import; line ${number}: ${line}`);
      });
      yield piece;
      if ((left -= piece.length) === 0) break;
    }
    if (left > 0) throw new ImportStopped("it has become shorter during the import");
  }

  async *#lines(): AsyncGenerator<[number: number, line: RecordLine | string][]> {
    const { admission, admission: { longestLine } } = this;
    const read = (text: string) => {
      if (text === NOT_UTF8) return "it is not UTF-8";
      if (text.length > longestLine) return "it is longer than limits.max_message_size allows";
      const line = readRecordLine(text);
      return typeof line === "string" ? line : admission.fault(line.message) ?? line;
    };
    let number = 0;
    for await (const texts of this.#file.lines(longestLine, strictUtf8)) {
      const lines: [number, RecordLine | string][] = [];
      for (const text of texts) {
        number++;
        if (/\S/.test(text)) lines.push([number, read(text)]);
      }
      yield lines;
    }
  }
}

const UTF8 = new TextDecoder();

/** JSON has no single-byte encodings, and a guess at one would change the bytes of a payload. */
function strictUtf8(bytes: Buffer): string {
  return isUtf8(bytes) ? UTF8.decode(bytes) : NOT_UTF8;
}
