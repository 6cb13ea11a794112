import { keepInspectorClosed } from "../platform/inspector.ts";
import type { Log, LogFields } from "../platform/log/log.ts";

export const STOPPED = 0;
export const FAILED = 1;

/**
 * Handles signals: SIGTERM and SIGINT stop the broker, and SIGHUP reloads it. The handlers are
 * installed before startup, which can be slow, and stay until the process ends. A signal that
 * arrives during startup takes effect once the broker is running.
 */
export class Signals {
  /** What is logged when a second stop signal arrives. */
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
      ["SIGHUP", () => this.askForReload()],
      ["SIGUSR1", () => this.#userSignal()],
      ["SIGUSR2", () => log.warn("SIGUSR2 does nothing; SIGHUP is the reload signal")],
    ];
  }

  listen(): void {
    for (const [signal, handler] of this.#handlers) Deno.addSignalListener(signal, handler);
  }

  /** Marks the end of startup, and runs a reload that was requested in the meantime. */
  running(): void {
    this.#running = true;
    if (this.#reloadAsked && !this.#stopping) this.reload();
  }

  fail(error: Error): void {
    this.log.error("the broker stops because its storage failed", { error: error.message });
    this.#stopping = true;
    this.#resolve(FAILED);
  }

  #stop(): void {
    if (this.#stopping) {
      // Exiting now would lose messages that memory providers have acknowledged but not yet written
      // to a snapshot.
      this.log.warn(
        "a second signal: the stop goes on, so that nothing acknowledged is lost",
        this.progress(),
      );
      return;
    }
    this.#stopping = true;
    this.#resolve(STOPPED);
  }

  askForReload(): void {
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
