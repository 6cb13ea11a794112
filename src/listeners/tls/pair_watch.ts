/**
 * Takes up a renewed certificate and key for a listener with `tls.watch`. It reads the files by their
 * names and compares their content, because events and modification times miss swapped links, network
 * mounts and copies that keep their times.
 */
import { isDeepStrictEqual } from "node:util";
import type { TlsConfiguration } from "../../config/configuration.ts";
import { withFiles } from "../../platform/file_timeouts.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { Listener } from "../listener.ts";
import { type PairTexts, readPair } from "./files.ts";

export const READ_EVERY_MS = 10_000;

/** A key may follow its certificate, so unusable files are reported only after about a minute. */
const FAILURES_TO_REPORT = 6;

export class PairWatch {
  #timer: Timer | undefined;
  #isStopped = false;
  #lastRead: PairTexts | undefined;
  #failures = 0;
  #reported: string | undefined;

  constructor(
    readonly listener: Listener,
    private readonly tls: TlsConfiguration,
    private readonly context: { readonly timers: Timers; readonly log: Log },
    private readonly onRenewed: () => void,
  ) {}

  get isFailing(): boolean {
    return this.#reported !== undefined;
  }

  start(): void {
    this.#timer = this.context.timers.after(READ_EVERY_MS, async () => {
      await this.#check().catch((error) => this.#fail(errorText(error)));
      if (!this.#isStopped) this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const { listener, listener: { configuration: { path } } } = this;
    const before = this.#lastRead;
    this.#lastRead = undefined;
    const pair = this.#lastRead = await withFiles((read) => readPair(this.tls, path, read));
    if (this.#isStopped) return;
    if (!listener.serves(pair)) {
      // A chain that is half written can look whole, so two readings must agree.
      if (!isDeepStrictEqual(pair, before)) return;
      listener.replacePair(pair);
      const expires = listener.validity!.expires.toISOString();
      this.context.log.info("a listener serves a changed certificate", { listener: path, expires });
      this.onRenewed();
    }
    this.#failures = 0;
    this.#reported = undefined;
  }

  #fail(error: string): void {
    if (++this.#failures < FAILURES_TO_REPORT || error === this.#reported) return;
    this.#reported = error;
    this.context.log.warn("a listener keeps its old certificate, because its files are unusable", {
      listener: this.listener.configuration.path,
      error,
    });
  }
}
