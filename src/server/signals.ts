import { keepInspectorClosed } from "../platform/inspector.ts";
import type { Log, LogFields } from "../platform/log.ts";

export const STOPPED = 0;
export const FAILED = 1;

/**
 * SIGTERM and SIGINT stop the broker, and SIGHUP reloads. Until the process ends, they are
 * taken from before the start on, which may have much to read: one that comes during it neither kills
 * the process nor is forgotten, but is obeyed once the broker runs.
 */
export class Signals {
  /** How far a stop has come, for whoever signals again. */
  progress: () => LogFields = () => ({ step: "starting" });
  readonly requested: Promise<number>;
  #resolve!: (code: number) => void;
  #stopping = false;
  #running = false;
  #reloadAsked = false;
  readonly #handlers: [Deno.Signal, () => void][];

  constructor(private readonly log: Log, private readonly reload: () => void) {
    this.requested = new Promise((resolve) => this.#resolve = resolve);
    this.#handlers = [
      ["SIGTERM", () => this.#stop()],
      ["SIGINT", () => this.#stop()],
      ["SIGHUP", () => this.#reload()],
      ["SIGUSR1", () => this.#userSignal()],
    ];
  }

  listen(): void {
    for (const [signal, handler] of this.#handlers) Deno.addSignalListener(signal, handler);
  }

  /** The start is over: what was asked for meanwhile is done. */
  running(): void {
    this.#running = true;
    if (this.#reloadAsked && !this.#stopping) this.reload();
  }

  /** The broker cannot go on; it stops and the process reports a failure. */
  fail(error: Error): void {
    this.log.error("the broker stops because its storage failed", { error: error.message });
    this.#stopping = true;
    this.#resolve(FAILED);
  }

  #stop(): void {
    if (this.#stopping) {
      // Ending here would lose what memory providers have acknowledged and not yet written.
      this.log.warn(
        "a second signal: the stop goes on, so that nothing acknowledged is lost",
        this.progress(),
      );
      return;
    }
    this.#stopping = true;
    this.#resolve(STOPPED);
  }

  #reload(): void {
    if (this.#running && !this.#stopping) this.reload();
    else this.#reloadAsked = true;
  }

  #userSignal(): void {
    this.log.warn("SIGUSR1 does nothing; SIGHUP is the reload signal");
    keepInspectorClosed(
      () => this.log.warn("closed the debugger port that the runtime opens on SIGUSR1"),
      (why) =>
        this.log.error("cannot close the debugger port that the runtime opened", { error: why }),
    );
  }
}
