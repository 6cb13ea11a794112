/**
 * Completes the line ends of an answer that uses LF alone (RFC 9112, section 2.2), and leaves its
 * body as it is. The lenient mode of the runtime's parser misreads such chunks, and would also
 * accept an answer whose length is ambiguous.
 */
import { Buffer } from "node:buffer";

const CR = 0x0d;
const LF = 0x0a;
const LINE_END = Buffer.of(CR, LF);

/** The start of a line says all that is needed here. */
const KEPT_CHARACTERS = 256;

/** Follows one answer: status -> headers -> (chunks -> trailers). An interim answer starts again. */
export class LineEnds {
  #part: "status" | "headers" | "chunks" | "trailers" = "status";
  #line = "";
  #lastByte = 0;
  #isInterim = false;
  #isChunked = false;
  /** How many bytes of the body come before the next line. */
  #bodyBytes = 0;

  complete(bytes: Buffer): Buffer {
    const pieces: Buffer[] = [];
    let copied = 0;
    for (let at = 0; at < bytes.length;) {
      if (this.#bodyBytes > 0) {
        const skipped = Math.min(this.#bodyBytes, bytes.length - at);
        this.#bodyBytes -= skipped;
        at += skipped;
        continue;
      }
      const byte = bytes[at++];
      if (byte === LF) {
        if (this.#lastByte !== CR) {
          pieces.push(bytes.subarray(copied, at - 1), LINE_END);
          copied = at;
        }
        this.#read(this.#line.trim());
        this.#line = "";
      } else if (this.#line.length < KEPT_CHARACTERS) this.#line += String.fromCharCode(byte);
      this.#lastByte = byte;
    }
    return copied === 0 ? bytes : Buffer.concat([...pieces, bytes.subarray(copied)]);
  }

  #read(line: string): void {
    if (this.#part === "headers") return this.#readHeader(line);
    if (line === "") return;
    if (this.#part === "status") {
      this.#isInterim = /^\S+ 1/.test(line);
      this.#isChunked = false;
      this.#part = "headers";
    } else if (this.#part === "chunks") {
      this.#bodyBytes = parseInt(line, 16);
      if (!(this.#bodyBytes > 0)) this.#part = "trailers";
    }
  }

  #readHeader(line: string): void {
    if (/^transfer-encoding:/i.test(line)) this.#isChunked = /[:,]\s*chunked$/i.test(line);
    if (line !== "") return;
    if (this.#isInterim) this.#part = "status";
    else if (this.#isChunked) this.#part = "chunks";
    else this.#bodyBytes = Infinity;
  }
}
