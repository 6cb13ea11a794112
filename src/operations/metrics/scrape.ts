import { Buffer } from "node:buffer";
import { zlib } from "../../platform/late_modules.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { HttpResponse } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import { allProblems } from "../attention.ts";
import type { Dashboard } from "../dashboard.ts";
import type { Scrape } from "../stats.ts";
import { CATALOGUE } from "./catalogue.ts";
import { CONTENT_TYPE, type Family, familyText } from "../../platform/exposition.ts";
import { readRuntime } from "./runtime.ts";

/** Other work can run between pieces of this size. One piece takes about half a millisecond. */
const ZIPPED_AT_ONCE = 64 * 1024;

interface ScrapeOptions {
  readonly dashboard: Dashboard;
  readonly configuration: Configuration;
  readonly version: string;
  readonly clock: Clock;
  /** The monotonic time at which the process started, in milliseconds. */
  readonly startedAt: number;
  readonly timers: { readonly fired: number; readonly lateMs: number };
  readonly turn: () => Promise<void>;
  /** The metrics of optional features, which `/metrics` lists after the core metrics. */
  readonly extensions?: () => readonly Family<Scrape>[];
}

/**
 * Answers `/metrics`. The response is computed on request, at most once per `min_scrape_interval`,
 * and cached for all clients. A request that arrives while the response is being computed waits for
 * that response.
 */
export class Scrapes {
  #latest: HttpResponse | undefined;
  #computedAt = -Infinity;
  #computing: Promise<HttpResponse> | undefined;

  constructor(
    private readonly on: ScrapeOptions,
    private readonly intervalMs: number,
  ) {}

  answer(): Promise<HttpResponse> {
    const { clock } = this.on;
    if (this.#latest !== undefined && clock.monotonic() - this.#computedAt < this.intervalMs) {
      return Promise.resolve(this.#latest);
    }
    this.#computing ??= this.#compute().finally(() => this.#computing = undefined);
    return this.#computing;
  }

  async #compute(): Promise<HttpResponse> {
    const began = this.on.clock.monotonic();
    const pace = new Pace(this.on.clock);
    const body = await this.#text(began, pace);
    const gzipped = await zipped(body, pace);
    const response = { status: 200, contentType: CONTENT_TYPE, body, gzipped };
    this.#latest = response;
    this.#computedAt = began;
    return response;
  }

  async #text(began: number, pace: Pace): Promise<Uint8Array> {
    const { clock, dashboard, version, configuration, startedAt, timers, turn } = this.on;
    await turn();
    const runtime = readRuntime(clock.monotonic() - began, timers);
    const stats = await dashboard.collector.stats(pace);
    // Losses would be counted twice if the page went on with older statistics.
    dashboard.changed();
    const problems = await allProblems(dashboard, stats);
    const uptimeSeconds = Math.round(stats.takenAt - startedAt) / 1_000;
    const scrape = { version, configuration, uptimeSeconds, stats, problems, runtime };
    const pieces: Uint8Array[] = [];
    const encoder = new TextEncoder();
    for (const family of [...CATALOGUE, ...this.on.extensions?.() ?? []]) {
      await pace.yieldIfDue();
      pieces.push(encoder.encode(familyText(family, scrape)));
    }
    return Buffer.concat(pieces);
  }
}

/**
 * The runtime compresses on the calling thread, so this works in steps and yields to the event loop
 * between them.
 */
async function zipped(body: Uint8Array, pace: Pace): Promise<Uint8Array> {
  const stream = zlib().createGzip();
  const pieces: Uint8Array[] = [];
  stream.on("data", (piece: Uint8Array) => pieces.push(piece));
  const ended = new Promise<void>((resolve, reject) => {
    stream.on("end", resolve);
    stream.on("error", reject);
  });
  for (let at = 0; at < body.length; at += ZIPPED_AT_ONCE) {
    await pace.yieldIfDue();
    const piece = body.subarray(at, at + ZIPPED_AT_ONCE);
    await new Promise<void>((resolve) => stream.write(piece, () => resolve()));
  }
  stream.end();
  await ended;
  return Buffer.concat(pieces);
}
