/** Compiles and runs generator.c, which makes the loads of the table of who stores before it answers. */
import { fileURLToPath } from "node:url";

export type Load = Record<"connections" | "window" | "warmup" | "measure", number>;

export interface Generated {
  /** Acknowledged publishes a second. */
  readonly rate: number;
  /** The median microseconds between two answers, which a lone publisher waits. */
  readonly p50: number;
  /** The generator's processor time, as a share of one core. */
  readonly generatorCpu: number;
}

export class Generator implements Disposable {
  readonly #directory = Deno.makeTempDirSync({ prefix: "saguin-generator-" });
  readonly #file = `${this.#directory}/generator`;

  static async compile(): Promise<Generator> {
    const generator = new Generator();
    const source = fileURLToPath(new URL("generator.c", import.meta.url));
    await output("cc", ["-O2", "-o", generator.#file, source]);
    return generator;
  }

  async run(protocol: "mqtt" | "nats", port: number, load: Load): Promise<Generated> {
    const args = [protocol, port, load.connections, load.window, load.warmup, load.measure];
    return JSON.parse(await output(this.#file, args.map(String)));
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

async function output(command: string, args: string[]): Promise<string> {
  const { success, stdout } = await new Deno.Command(command, { args, stderr: "inherit" }).output();
  if (!success) throw new Error(`${command} ${args.join(" ")} failed`);
  return new TextDecoder().decode(stdout);
}
