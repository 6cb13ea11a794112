/** Keeps a log reader that stops reading from blocking the event loop. */
import { Buffer } from "node:buffer";
import { endsWithin } from "../async/waiting.ts";
import { Fifo } from "../collections/fifo.ts";

/** This much waits for the reader. Further lines are lost, and the log counts them. */
export const MOST_WAITING_BYTES = 4 * 1024 * 1024;

const RETRY_MS = 20;

/** How long the end of the process waits for the reader. */
const LAST_LINES_MS = 3_000;

const BEHIND = "the reader of the log is behind";

/** Writes at once while the reader keeps up, so a crash loses no line. */
export class LogOutput {
  readonly #waiting = new Fifo<Uint8Array>();
  /** What is left of the oldest waiting line. */
  #rest: Uint8Array | undefined;
  #bytes = 0;
  #retrying: Promise<void> | undefined;

  /** @param writeNow returns 0 if the reader has no room */
  constructor(private readonly writeNow: (bytes: Uint8Array) => number) {}

  /** @throws the operating system's error, or an error if too much waits */
  writeSync(bytes: Uint8Array): number {
    if (this.#writeWaiting()) {
      const written = this.writeNow(bytes);
      if (written > 0) return written;
    }
    if (this.#bytes >= MOST_WAITING_BYTES) throw new Error(BEHIND);
    this.#waiting.push(bytes.slice());
    this.#bytes += bytes.length;
    this.#retrying ??= this.#retry();
    return bytes.length;
  }

  /** Gives the reader a last chance to take what waits. */
  async finish(): Promise<void> {
    await endsWithin(this.#retrying, LAST_LINES_MS);
  }

  /** Returns true if nothing waits any more. */
  #writeWaiting(): boolean {
    while (this.#bytes > 0) {
      const rest = this.#rest ??= this.#waiting.shift()!;
      const written = this.writeNow(rest);
      if (written === 0) return false;
      this.#rest = written < rest.length ? rest.subarray(written) : undefined;
      this.#bytes -= written;
    }
    return true;
  }

  async #retry(): Promise<void> {
    try {
      do await new Promise((resolve) => setTimeout(resolve, RETRY_MS)); while (
        !this.#writeWaiting()
      );
    } catch {
      // The reader has gone. The next line tries again, and is counted if that fails.
    }
    this.#retrying = undefined;
  }
}

/**
 * Lets a thread of the runtime wait for a terminal. The non-blocking stream of `node:tty` does not
 * always go on when the terminal has room again.
 */
export class TerminalOutput {
  readonly #waiting: Uint8Array[] = [];
  #bytes = 0;
  #writing: Promise<void> | undefined;

  constructor(private readonly terminal: { write(bytes: Uint8Array): Promise<number> }) {}

  /** @throws Error if too much waits */
  writeSync(bytes: Uint8Array): number {
    if (this.#bytes >= MOST_WAITING_BYTES) throw new Error(BEHIND);
    this.#waiting.push(bytes.slice());
    this.#bytes += bytes.length;
    this.#writing ??= this.#writeWaiting();
    return bytes.length;
  }

  async finish(): Promise<void> {
    await endsWithin(this.#writing, LAST_LINES_MS);
  }

  async #writeWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      const bytes = Buffer.concat(this.#waiting.splice(0));
      for (let at = 0; at < bytes.length;) {
        // A write fails once the terminal has hung up, and then nobody is left to tell.
        at += await this.terminal.write(bytes.subarray(at)).catch(() => bytes.length);
      }
      this.#bytes -= bytes.length;
    }
    this.#writing = undefined;
  }
}

export type QueuedOutput = LogOutput | TerminalOutput;
