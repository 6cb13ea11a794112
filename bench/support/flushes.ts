/** Counts the flushes of a program with strace, and lengthens each as a slow card would. */

const CALLS = "fsync,fdatasync";

export class FlushTrace implements Disposable {
  readonly #file = Deno.makeTempFileSync({ prefix: "saguin-flushes-" });
  /**
   * The words to put before a command, whose process keeps its id. Each flush still reaches the
   * disk, because Linux would otherwise count a page that is written again only once.
   */
  readonly prefix: readonly string[];

  constructor(addedMs = 0) {
    const delay = addedMs > 0 ? ["-e", `inject=${CALLS}:delay_exit=${1_000 * addedMs}`] : [];
    const calls = ["--seccomp-bpf", "-e", `trace=${CALLS}`, "-e", "signal=none"];
    this.prefix = ["strace", "-Dfqq", ...calls, ...delay, "-Ao", this.#file];
  }

  /** The flushes that have begun so far. */
  get count(): number {
    return Deno.readTextFileSync(this.#file).split("sync(").length - 1;
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#file);
  }
}
