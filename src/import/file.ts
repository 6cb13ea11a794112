/** Reads a file of any size as lines, whether it is gzipped or not. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { bufferCollector } from "../platform/memory/garbage.ts";
import { encodingOf, type FileEncoding, fits, NOT_TEXT } from "../platform/text/file_text.ts";
import { cited, type FileReading, ImportStopped, type LineFormat } from "./reading.ts";

/** As large as the largest payload that a table decodes. */
const LONGEST_LINE = 1024 * 1024;

/** A quoted text may run over this many lines. Beyond them, its quote counts as a mistake. */
const MOST_JOINED = 100;

/** The lines from which the format, the header and the decimal mark are told. */
const SAMPLE_LINES = 1_000;

const BEYOND_ASCII = /[\x80-\xff]/;

export class ImportFile {
  /** Unless the file is in UTF-16, this is known from the first lines that are not ASCII. */
  #encoding: FileEncoding | undefined;
  /** The uncompressed bytes that the running pass over the file has read. */
  #read = 0;
  #size = 0;

  constructor(readonly path: string) {}

  /** The share of the file that has been read. It is known after `hash`. */
  get done(): number {
    return this.#read / this.#size;
  }

  /**
   * Hashes the uncompressed content, so that unpacking does not make it another file. This also
   * finds a damaged archive before any of it is stored.
   */
  async hash(progress: (bytes: number) => void): Promise<string> {
    const hash = createHash("sha256");
    for await (const chunk of this.#chunks()) {
      hash.update(chunk);
      this.#size = this.#read;
      progress(this.#size);
    }
    return hash.digest("hex");
  }

  async start(): Promise<Buffer> {
    for await (const chunk of this.#chunks()) return chunk;
    return Buffer.alloc(0);
  }

  async sample(): Promise<string[]> {
    const sample: string[] = [];
    for await (const lines of this.lines()) {
      sample.push(...lines.slice(0, SAMPLE_LINES - sample.length));
      if (sample.length === SAMPLE_LINES || this.#read > 4 * LONGEST_LINE) break;
    }
    return sample;
  }

  /** Yields batches of readings and of the reasons why lines are bad, each with its line number. */
  async *readings(format: LineFormat): AsyncIterable<[line: number, read: FileReading | string][]> {
    const isOdd = (line: string) => line.includes('"') && countOf(format.quotes, line) % 2 === 1;
    let waiting: string[] = [];
    let before = 0;
    const take = (isEnd: boolean) => {
      const taken: [number, FileReading | string][] = [];
      let at = 0;
      for (; at < waiting.length; at++) {
        const line = before + at + 1;
        let read = readLine(format, waiting[at], line);
        if (typeof read === "string" && isOdd(waiting[at])) {
          const next = waiting.slice(at + 1, at + MOST_JOINED);
          const more = next.findIndex(isOdd) + 1;
          const mayClose = next.length < MOST_JOINED - 1 && next.join("").length < LONGEST_LINE;
          if (more === 0 && mayClose && !isEnd) break;
          const whole = more && readLine(format, waiting.slice(at, at + more + 1).join("\n"), line);
          if (typeof whole === "object") {
            read = whole;
            at += more;
          }
        }
        if (read !== undefined) taken.push([line, read]);
      }
      waiting = waiting.slice(at);
      before += at;
      return taken;
    };
    for await (const lines of this.lines()) {
      waiting = waiting.concat(lines);
      yield take(false);
    }
    yield take(true);
  }

  /**
   * @param longest a longer line is cut, and stays longer than this
   * @param decode reads a line that is neither ASCII nor UTF-16, if the format allows no guess
   */
  async *lines(
    longest = LONGEST_LINE,
    decode?: (bytes: Buffer) => string,
  ): AsyncIterable<string[]> {
    let utf16: TextDecoder | undefined;
    let rest: string | undefined;
    let isInLine = false;
    const isRaw = (line: string) => !utf16 && line.length <= longest && BEYOND_ASCII.test(line);
    const decoded = (lines: string[]) =>
      lines.map((line) => {
        if (!isRaw(line)) return line;
        decode ??= this.#decoder(lines.filter(isRaw));
        return decode(Buffer.from(line, "latin1"));
      });
    for await (const chunk of this.#chunks()) {
      const encoding = rest === undefined && encodingOf(chunk);
      if (encoding === "UTF-16LE" || encoding === "UTF-16BE") utf16 = new TextDecoder(encoding);
      // Until a line is decoded, each of its characters stands for one byte.
      const text = utf16?.decode(chunk, { stream: true }) ?? chunk.toString("latin1");
      // Splitting a long line again with each chunk would take quadratic time.
      if (isInLine && !/[\r\n]/.test(text)) {
        if (rest!.length <= longest) rest += text;
        continue;
      }
      // A final CR waits for the next chunk, which may begin with its LF.
      const lines = ((rest ?? "") + text).split(/\r*\n|\r(?!\r*$)/);
      rest = lines.pop()!;
      isInLine = !rest.endsWith("\r");
      if (rest.length > longest) rest = rest.slice(0, longest) + rest.slice(-2);
      yield decoded(lines);
    }
    // Only the text can be trimmed, because the last byte of `à` would pass for a space.
    if (rest) yield [rest.length > longest ? rest : decoded([rest])[0].trimEnd()];
  }

  #decoder(rawLines: readonly string[]): (bytes: Buffer) => string {
    // With a line end in front, stray bytes at the start of a line are no byte order mark.
    const encoding = this.#encoding ??= encodingOf(
      Buffer.from(`\n${rawLines.join("\n")}`, "latin1"),
    );
    const decoder = new TextDecoder(encoding);
    return (bytes) => {
      const text = decoder.decode(bytes);
      if (fits(bytes, encoding)) return text;
      throw new ImportStopped(`it ${NOT_TEXT}, or split it at the line ${cited(text)}`);
    };
  }

  async *#chunks(): AsyncIterable<Buffer> {
    if (/^(-$|\/dev\/(stdin$|fd\/))/.test(this.path) || !Deno.statSync(this.path).isFile) {
      throw new ImportStopped("it is no regular file; save the data in one, and name that");
    }
    const start = Buffer.alloc(2);
    {
      using file = Deno.openSync(this.path);
      file.readSync(start);
    }
    const stored = createReadStream(this.path);
    // An error of either stream ends the loop below, so the callback has nothing to do.
    const plain = start.toString("hex") === "1f8b"
      ? pipeline(stored, createGunzip({ chunkSize: 64 * 1024 }), () => {})
      : stored;
    this.#read = 0;
    // A memory provider keeps what is imported, and that must not cause a collection at each chunk.
    const collectBuffers = bufferCollector(Infinity);
    try {
      for await (const chunk of plain) {
        this.#read += chunk.length;
        yield chunk;
        collectBuffers();
      }
    } catch (error) {
      throw new ImportStopped(`it cannot be read to its end: ${(error as Error).message}`);
    }
  }
}

function countOf(pattern: RegExp, text: string): number {
  return text.match(pattern)?.length ?? 0;
}

function readLine(
  format: LineFormat,
  text: string,
  line: number,
): FileReading | string | undefined {
  if (text.length > LONGEST_LINE) return "it is longer than 1 MiB";
  try {
    return format.read(text);
  } catch (error) {
    if (error instanceof ImportStopped) error.message = `line ${line}: ${error.message}`;
    throw error;
  }
}
