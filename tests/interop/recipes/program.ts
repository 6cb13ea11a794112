/** Another program that runs beside the broker until its scope ends. */
import { patient, until } from "../../support/wait.ts";

const START_MS = patient(60_000);

export class Program implements AsyncDisposable {
  /** Both of its outputs so far. */
  output = "";
  readonly #child: Deno.ChildProcess;
  readonly #ended: Promise<unknown>;
  #running = true;

  constructor(private readonly command: string, ...args: string[]) {
    const options = { args, stdin: "null", stdout: "piped", stderr: "piped" } as const;
    this.#child = new Deno.Command(command, options).spawn();
    const read = [this.#child.stdout, this.#child.stderr].map(async (stream) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) this.output += text;
    });
    this.#ended = Promise.all([...read, this.#child.status.then(() => this.#running = false)]);
  }

  /** @throws Error with its output, when it ends first or takes too long */
  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await until(what, () => {
        if (!this.#running) throw new Error("it ended");
        return holds();
      }, START_MS);
    } catch (cause) {
      throw new Error(`${this.command} wrote:\n${this.output}`, { cause });
    }
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#running) this.#child.kill("SIGTERM");
    await this.#ended;
  }
}
