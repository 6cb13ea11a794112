/** A device's program in a Node process of its own, which a test can command and kill. */
import { ROOT } from "../../manual/pages.ts";
import { until } from "../../support/wait.ts";
import { TextLineStream } from "../lines.ts";

export class DeviceProcess implements AsyncDisposable {
  readonly #lines: string[] = [];
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #ended: Promise<unknown>;
  #isKilled = false;

  /** It connects only at the command `start`. */
  constructor(program: "sparkplug_node" | "vehicle", port: number, readonly name: string) {
    this.#child = new Deno.Command("node", {
      args: [`${import.meta.dirname}/${program}.cjs`, String(port), name],
      env: { NODE_PATH: `${ROOT}.interop/plant/node_modules` },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    const read = this.#child.stdout.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream())
      .pipeTo(new WritableStream({ write: (line) => void this.#lines.push(line) }));
    this.#ended = Promise.all([read, this.#child.status]);
  }

  count(word: string): number {
    return this.#lines.filter((line) => line === word).length;
  }

  async do(command: string, argument?: unknown): Promise<void> {
    const before = this.count("done");
    await this.#input.write(new TextEncoder().encode(JSON.stringify([command, argument]) + "\n"));
    await until(`${this.name} to ${command}`, () => this.count("done") > before);
  }

  async is(state: "online" | "offline"): Promise<void> {
    const last = () => this.#lines.findLast((line) => /^o(n|ff)line$/.test(line));
    await until(`${this.name} to be ${state}`, () => last() === state);
  }

  async kill(): Promise<void> {
    if (this.#isKilled) return;
    this.#isKilled = true;
    this.#child.kill("SIGKILL");
    await this.#ended;
    await this.#input.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}
