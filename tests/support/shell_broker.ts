/** Commands as a user types them in a folder, with variables: those that end, and a broker that runs. */
import { executable } from "./broker_process.ts";
import { reportFailedInvariants } from "./invariants.ts";
import { patient, until, within } from "./wait.ts";

const START_MS = patient(30_000);

export interface Shell {
  /** The working directory. It holds the executable as `./saguin`. */
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly uid?: number;
}

/** Makes `./saguin` in `directory` the executable under test. */
export function linkExecutable(directory: string): void {
  Deno.symlinkSync(executable(), `${directory}/saguin`);
}

function spawn(command: string, { cwd, env, uid }: Shell): Deno.ChildProcess {
  return new Deno.Command("sh", {
    args: ["-c", `exec ${command.trim()} 2>&1`],
    cwd,
    env,
    uid,
    gid: uid,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
}

/** Runs a command to its end. `output` has both standard output and standard error. */
export async function typed(command: string, shell: Shell, input = "", ready?: Promise<void>) {
  const child = spawn(command, shell);
  const writer = child.stdin.getWriter();
  if (input !== "") await writer.write(new TextEncoder().encode(input));
  await writer.close();
  const ended = child.output();
  // A command that waits for something else gets its time once that is ready.
  await Promise.race([ready, ended]);
  const { code, stdout } = await within(`the end of ${command}`, ended, START_MS);
  return { code, output: new TextDecoder().decode(stdout) };
}

export class ShellBroker implements AsyncDisposable {
  output = "";
  #running = true;
  readonly #ended: Promise<number>;

  private constructor(private readonly child: Deno.ChildProcess) {
    this.#ended = (async () => {
      await child.stdin.close();
      for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
        this.output += text;
      }
      this.#running = false;
      reportFailedInvariants(this.output.split("\n"));
      return (await child.status).code;
    })();
  }

  /** Starts a broker and waits until its output matches `ready`. */
  static async start(command: string, shell: Shell, ready = /Recovered .*\n/) {
    const broker = new ShellBroker(spawn(command, shell));
    try {
      await broker.prints(ready);
    } catch (error) {
      await broker.end("SIGKILL");
      throw new Error(`${command} did not start, and wrote:\n${broker.output}`, { cause: error });
    }
    return broker;
  }

  async prints(pattern: RegExp): Promise<void> {
    await until(`output like ${pattern}`, () => {
      if (pattern.test(this.output)) return true;
      if (!this.#running) throw new Error(`the broker ended and wrote:\n${this.output}`);
      return false;
    }, START_MS);
  }

  signal(signal: Deno.Signal): void {
    this.child.kill(signal);
  }

  /** Sends the signal, and returns the exit code. */
  async end(signal: Deno.Signal = "SIGTERM"): Promise<number> {
    try {
      if (this.#running) this.signal(signal);
    } catch (error) {
      // The process has ended, and its last output is still being read.
      if (!(error instanceof TypeError)) throw error;
    }
    return await within("the broker's end", this.#ended, START_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end("SIGKILL");
  }
}
