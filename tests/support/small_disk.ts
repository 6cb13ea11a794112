/** A small tmpfs in a mount namespace of its own, which outlives the brokers that run on it. */
import assert from "node:assert/strict";
import { executable } from "./broker_process.ts";

export class SmallDisk implements AsyncDisposable {
  #filling: ReturnType<typeof setInterval> | undefined;

  /** @param path where the broker sees the disk */
  private constructor(readonly path: string, private readonly holder: Deno.ChildProcess) {}

  static async mount(size: string): Promise<SmallDisk> {
    const path = Deno.makeTempDirSync({ prefix: "saguin-disk-" });
    const script = `mount -t tmpfs -o size=${size} tmpfs "$0" && echo mounted && exec cat`;
    const holder = new Deno.Command("unshare", {
      args: ["--map-root-user", "--mount", "sh", "-c", script, path],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const output = holder.stdout.getReader();
    assert.equal((await output.read()).done, false, "the disk was not mounted");
    await output.cancel();
    return new SmallDisk(path, holder);
  }

  /** The command line of a program that sees the disk. */
  command(program = executable()): string[] {
    return ["nsenter", "-t", `${this.holder.pid}`, "-U", "-m", "--preserve-credentials", program];
  }

  /** Returns the path at which the test's own process sees a file of the disk. */
  outside(name: string): string {
    return `/proc/${this.holder.pid}/root${this.path}/${name}`;
  }

  sizeOf(name: string): number {
    return Deno.statSync(this.outside(name)).size;
  }

  resize(size: string): void {
    const [program, ...args] = this.command("mount");
    const remount = [...args, "--options-mode=ignore", "-o", `remount,size=${size}`, this.path];
    assert.ok(new Deno.Command(program, { args: remount, stderr: "inherit" }).outputSync().success);
  }

  /** Takes all the space that is free now. */
  fillOnce(): void {
    using file = Deno.openSync(this.outside("other.log"), { create: true, append: true });
    assert.throws(() => {
      for (const piece = new Uint8Array(64 * 1024);;) file.writeSync(piece);
    }, /No space left/);
  }

  /** Takes all free space, and from then on whatever becomes free, as another program's log would. */
  fill(): void {
    this.fillOnce();
    this.#filling = setInterval(() => this.fillOnce(), 100);
  }

  /** Like `fill`, but within milliseconds, as a program would that records a video. */
  fillEagerly(): void {
    this.fillOnce();
    this.#filling = setInterval(() => this.fillOnce(), 2);
  }

  empty(): void {
    clearInterval(this.#filling);
    Deno.removeSync(this.outside("other.log"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#filling);
    await this.holder.stdin.close();
    await this.holder.status;
    Deno.removeSync(this.path);
  }
}
