/**
 * A driver is a small program around one client library. It reads commands and prints events, one
 * a line. Bytes are written in hex, and "-" stands for a value that is empty or unknown.
 *
 *     start ID TRANSPORT PORT LEVEL DURABLE QOS WILL_TOPIC FILTER...
 *     publish ID QOS TOPIC PAYLOAD RESPONSE_TOPIC CORRELATION_DATA
 *     stop ID
 *
 *     message ID INPUT TOPIC QOS RETAIN PAYLOAD RESPONSE_TOPIC CORRELATION_DATA
 *     stopped ID
 *
 * `start` connects as the client ID, with automatic reconnection, and subscribes to the filters in
 * their order after each connection. A Will says "gone". INPUT is the filter whose callback ran.
 * The user is `device`, with the password in MQTT_PASSWORD. The working directory has `ca.pem`, and
 * the Unix socket `PORT.sock`.
 */
import assert from "node:assert/strict";
import { TextLineStream } from "../lines.ts";

const KEPT_LINES = 20;

/** Compiles a driver in the directory in which it will run. */
export async function build([program, ...args]: readonly string[], cwd: string): Promise<void> {
  const { success, stderr } = await new Deno.Command(program, { args, cwd }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
}

export class Driver {
  /** The last lines that were no events, for the report of a failure. */
  readonly output: string[] = [];
  /** Who gets the events of each client id. */
  readonly listeners = new Map<string, (event: string, fields: string[]) => void>();
  readonly #child: Deno.ChildProcess;
  readonly #commands: WritableStreamDefaultWriter<Uint8Array>;
  readonly ended: Promise<unknown>;
  running = true;

  constructor([program, ...args]: readonly string[], cwd: string, password: string) {
    const pipes = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const env = { MQTT_PASSWORD: password };
    this.#child = new Deno.Command(program, { args, cwd, env, ...pipes }).spawn();
    this.#commands = this.#child.stdin.getWriter();
    this.ended = Promise.all([
      this.#read(this.#child.stdout),
      this.#read(this.#child.stderr),
      this.#child.status.then(({ code, signal }) => {
        this.running = false;
        this.output.push(`the driver ended with ${signal ?? code}`);
      }),
    ]);
  }

  send(...commands: (string | number)[][]): Promise<void> {
    const lines = commands.map((words) => `${words.join(" ")}\n`);
    return this.#commands.write(new TextEncoder().encode(lines.join("")));
  }

  async #read(stream: ReadableStream<Uint8Array>): Promise<void> {
    const lines = stream.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream());
    for await (const line of lines) {
      const [event, id, ...fields] = line.split(" ");
      if (event === "message" || event === "stopped") this.listeners.get(id)?.(event, fields);
      else if (this.output.push(line.slice(0, 300)) > KEPT_LINES) this.output.shift();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.running) this.#child.kill("SIGKILL");
    await this.ended;
    await this.#commands.abort();
  }
}
