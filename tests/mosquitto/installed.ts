/** An installation of fixtures/mosquitto in a directory of its own, with free ports on this machine. */
import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";

const FIXTURES = fileURLToPath(new URL("../../fixtures/mosquitto/", import.meta.url));

export class Installed implements Disposable {
  readonly directory = temporaryPlace().directory;
  readonly #ports = new Map<number, number>();

  constructor(name: string) {
    cpSync(FIXTURES + name, this.directory, { recursive: true });
    this.rewrite(
      /\.conf$/,
      (text) =>
        text.replace(/\b(188\d|888\d|9001)\b/g, (port) => `${this.port(Number(port))}`)
          .replace(/\w+\.example/g, "localhost")
          .replace(/\/(etc|var\/lib)\/mosquitto/g, () => this.directory),
    );
  }

  /** What stands for a port of the fixture. */
  port(written: number): number {
    if (!this.#ports.has(written)) this.#ports.set(written, freePort());
    return this.#ports.get(written)!;
  }

  read(name: string): string {
    return readFileSync(`${this.directory}/${name}`, "utf8");
  }

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.directory}/${name}`, text);
  }

  rewrite(names: RegExp, change: (text: string) => string): void {
    for (const name of readdirSync(this.directory, { recursive: true }).map(String)) {
      if (names.test(name)) this.write(name, change(this.read(name)));
    }
  }

  get command(): string[] {
    return [
      "--from-mosquitto",
      `${this.directory}/mosquitto.conf`,
      "--output",
      `${this.directory}/new`,
    ];
  }

  /** Runs the command, which ends well, and returns what it printed. */
  async move(): Promise<string> {
    const { code, stdout, stderr } = await runToEnd(this.command);
    assert.deepEqual([code, stderr], [0, ""], stdout + stderr);
    return stdout;
  }

  /** Starts what the command wrote. */
  start(): Promise<BrokerProcess> {
    const place = { ...temporaryPlace(), port: this.port(1883) };
    return BrokerProcess.start(() => this.read("new/saguin.yaml"), place);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}
