/** Writes to standard output and standard error without waiting for a pipe, a socket or a terminal. */
import { fstatSync, writeSync } from "node:fs";
import { Socket } from "node:net";
import { LogOutput, type QueuedOutput, TerminalOutput } from "./output.ts";

const STDOUT = 1;
const STDERR = 2;

/** The part of Deno's socket that its types leave out. */
interface BlockingSocket {
  readonly _handle: { setBlocking(blocking: boolean): void };
}

export interface StandardStreams {
  readonly stdout: QueuedOutput;
  readonly stderr: QueuedOutput;
}

let streams: StandardStreams | undefined;

export function standardStreams(): StandardStreams {
  if (streams !== undefined) return streams;
  const stdout = outputOf(STDOUT);
  const out = fstatSync(STDOUT);
  const error = fstatSync(STDERR);
  // One reader gets one queue, so that its lines stay whole and in order.
  const sameReader = out.ino !== 0 && out.ino === error.ino && out.dev === error.dev;
  streams = { stdout, stderr: sameReader ? stdout : outputOf(STDERR) };
  return streams;
}

function outputOf(fd: number): QueuedOutput {
  const stream = fd === STDOUT ? Deno.stdout : Deno.stderr;
  if (stream.isTerminal()) return new TerminalOutput(stream);
  const handle = streamHandle(fd);
  if (handle === undefined) return new LogOutput((bytes) => stream.writeSync(bytes));
  return new LogOutput((bytes) => {
    handle.setBlocking(false);
    try {
      return writeSync(fd, bytes);
    } catch (error) {
      if (Object(error).code === "EAGAIN") return 0;
      throw error;
    } finally {
      // Other programs may write to the same pipe, and share this flag.
      handle.setBlocking(true);
    }
  });
}

/** Returns undefined unless the descriptor is a pipe or a stream socket, such as the journal's. */
function streamHandle(fd: number): BlockingSocket["_handle"] | undefined {
  try {
    const kind = fstatSync(fd);
    if (!kind.isFIFO() && !kind.isSocket()) return undefined;
    const socket = new Socket({ fd, readable: false }).unref();
    const handle = (socket as unknown as BlockingSocket)._handle;
    handle.setBlocking(true);
    return handle;
  } catch {
    // The descriptor is closed, or is a socket for datagrams.
    return undefined;
  }
}
