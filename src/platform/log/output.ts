/** Keeps a log reader that stops reading from blocking the event loop. */
import { fstatSync, writeSync } from "node:fs";
import { Socket } from "node:net";
import { endsWithin } from "../async/waiting.ts";
import { Fifo } from "../collections/fifo.ts";

const STDOUT = 1;

/** This much waits for the reader. Further lines are lost, and the log counts them. */
export const MOST_WAITING_BYTES = 4 * 1024 * 1024;

const RETRY_MS = 20;

/** How long the end of the process waits for the reader. */
const LAST_LINES_MS = 3_000;

/** The part of Deno's socket that its types leave out. */
interface BlockingSocket {
  readonly _handle: { setBlocking(blocking: boolean): void };
}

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
    if (this.#bytes >= MOST_WAITING_BYTES) throw new Error("the reader of the log is behind");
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

export function standardOutput(): LogOutput {
  const handle = streamHandle();
  if (handle === undefined) return new LogOutput((bytes) => Deno.stdout.writeSync(bytes));
  return new LogOutput((bytes) => {
    handle.setBlocking(false);
    try {
      return writeSync(STDOUT, bytes);
    } catch (error) {
      if (Object(error).code === "EAGAIN") return 0;
      throw error;
    } finally {
      // Other programs may write to the same pipe, and share this flag.
      handle.setBlocking(true);
    }
  });
}

/** Returns undefined unless standard output is a pipe or a stream socket, such as the journal's. */
function streamHandle(): BlockingSocket["_handle"] | undefined {
  try {
    const kind = fstatSync(STDOUT);
    if (!kind.isFIFO() && !kind.isSocket()) return undefined;
    const socket = new Socket({ fd: STDOUT, readable: false }).unref();
    const handle = (socket as unknown as BlockingSocket)._handle;
    handle.setBlocking(true);
    return handle;
  } catch {
    // The descriptor is closed, or is a socket for datagrams.
    return undefined;
  }
}
