/** Types the demonstration of README.md into one shell, in a folder that has only the executable. */
import assert from "node:assert/strict";
import { example } from "../manual/pages.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { linkExecutable } from "../support/shell_broker.ts";
import { until } from "../support/wait.ts";
import { matches, readTour, type Step } from "./tour.ts";

/** Ctrl-C does not reach the shell's own process group, but it closes the shell's input. */
const END_JOBS_AT_EXIT = "trap 'kill -9 0' EXIT";

/** One bash, so that `$!` means what it does for a reader. */
class Terminal implements AsyncDisposable {
  readonly #place = temporaryPlace();
  readonly #shell: Deno.ChildProcess;
  readonly #keyboard: WritableStreamDefaultWriter<Uint8Array>;

  constructor() {
    const { directory, port } = this.#place;
    linkExecutable(directory);
    // The mosquitto clients read their default options from files of their own name.
    for (const client of ["mosquitto_pub", "mosquitto_sub"]) {
      Deno.writeTextFileSync(`${directory}/${client}`, `-p ${port}\n`);
    }
    const ports = { SAGUIN_MQTT_PORT: `${port}`, SAGUIN_HTTP_PORT: `${freePort()}` };
    this.#shell = new Deno.Command("bash", {
      cwd: directory,
      env: { ...ports, XDG_CONFIG_HOME: directory },
      detached: true,
      stdin: "piped",
      stdout: "null",
      stderr: "null",
    }).spawn();
    this.#keyboard = this.#shell.stdin.getWriter();
  }

  #send(line: string): Promise<void> {
    return this.#keyboard.write(new TextEncoder().encode(`${line}\n`));
  }

  #read(name: string): string {
    return Deno.readTextFileSync(`${this.#place.directory}/${name}`);
  }

  /** Types a command, and returns the lines that it prints. Of a broker it returns only the first. */
  async type({ command, line }: Step): Promise<string[]> {
    const [screen, status] = [`screen-${line}`, `status-${line}`];
    for (const name of [screen, status]) {
      Deno.writeTextFileSync(`${this.#place.directory}/${name}`, "");
    }
    await this.#send(`${END_JOBS_AT_EXIT}; { ${command}\n} >${screen} 2>&1; echo $? >${status}`);
    const code = await until(`the end of ${command}`, () => this.#read(status).trim() || false);
    assert.equal(code, "0", `${command}\n${this.#read(screen)}`);
    // The shell reports a killed job at a moment of its own choice.
    const lines = () => this.#read(screen).split("\n").filter((text) => /^(?!bash: )./.test(text));
    if (!command.endsWith("&")) return lines();
    return [await until(`the start of ${command}`, () => lines()[0])];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The shell may be waiting for a subscriber that never gets its messages, so end its whole group.
    Deno.kill(-this.#shell.pid, "SIGKILL");
    await this.#shell.status;
    await this.#keyboard.close();
    Deno.removeSync(this.#place.directory, { recursive: true });
  }
}

export async function typeDemonstration(): Promise<void> {
  const block = example("README.md", "Publish, kill, replay", "console");
  const steps = readTour("README.md", "```console\n" + block + "```") as Step[];
  assert.ok(steps.some(({ command }) => command.startsWith("kill -9")));
  await using terminal = new Terminal();
  for (const step of steps) {
    const printed = await terminal.type(step);
    assert.ok(matches(printed, step.expected), `${step.command} printed:\n${printed.join("\n")}`);
  }
}
