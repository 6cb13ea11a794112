import { isDeepStrictEqual } from "node:util";
import {
  encodeHealth,
  HEALTH_TOPIC,
  type HealthReport,
} from "../broker/peers/gateways/health_format.ts";
import type { Peers } from "../broker/peers/peers.ts";
import { ageOf, isUndated, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import { retainedText } from "../storage/notes/rows.ts";
import { NO_HEADERS } from "../storage/record.ts";
import { VERSION } from "../version.ts";
import type { PeerConnection } from "./client/connection.ts";
import type { BridgeSource, OutboundRule } from "./outbound/rule.ts";

const REPORT_EVERY_MS = 60_000;
const EXAMINE_EVERY_MS = 5_000;
/** Younger records are on their way, and reporting them would cost bytes for every reading. */
const BEHIND_MS = 30_000;
/** What the PUBLISH of a report takes beside its payload. */
const FRAME_BYTES = 8;

interface HealthFacts extends Pick<HealthReport, "waiting" | "age" | "problems" | "findings"> {
  /** The timestamp of the oldest waiting record. Unlike its age, it does not change by itself. */
  readonly oldest?: Nanoseconds;
}

/**
 * Tells a saguin peer how this broker is doing, when that has changed and at most once a minute. The
 * minute runs on across connections and reloads. Times are monotonic.
 */
export class HealthReporter {
  #connection: PeerConnection | undefined;
  /** What this connection has carried. A report on an earlier one may have been lost. */
  #told: HealthFacts | undefined;
  #dueAt = 0;
  #examinedAt = -Infinity;
  /** Between two reads of its backlog, a source does not know its oldest record. This is the last known. */
  readonly #since = new WeakMap<BridgeSource, Nanoseconds | undefined>();
  #hasWaited = false;
  #takeovers = 0;
  readonly #startedAt: number;

  constructor(private readonly peers: Pick<Peers, "context" | "examine">) {
    this.#startedAt = peers.context.clock.monotonic();
  }

  /** @param connection undefined if the peer does not understand reports */
  opened(connection: PeerConnection | undefined): void {
    this.#connection = connection;
    this.#told = undefined;
  }

  lost(): void {
    // A bridge that replaces its own connection has closed the old one, and never hears this.
    if (this.#connection?.wasTakenOver) this.#takeovers++;
    this.#connection = undefined;
  }

  tick(rules: readonly OutboundRule[]): void {
    const connection = this.#connection;
    const now = this.peers.context.clock.monotonic();
    const isDue = connection !== undefined && now >= this.#dueAt;
    // Examinations between the reports tell when a warning began, and when a backlog ended.
    const everyMs = connection === undefined ? REPORT_EVERY_MS : EXAMINE_EVERY_MS;
    if (!isDue && now - this.#examinedAt < everyMs) return;
    this.#examinedAt = now;
    const { problems, findings } = this.peers.examine();
    const sources = this.#lagging(rules);
    if (!isDue) return;
    this.#dueAt = now + EXAMINE_EVERY_MS;
    const told = this.#told;
    // The backlog of a short outage is gone in a moment, but its report would stand for a minute.
    if (told === undefined && sources.length > 0 && !this.#hasWaited) {
      this.#hasWaited = true;
      return;
    }
    const facts = { ...this.#backlog(sources, now), problems, findings };
    const { waiting, age } = facts;
    if (told !== undefined && isDeepStrictEqual({ ...told, age }, facts)) return;
    send(connection, {
      version: VERSION,
      waiting,
      age,
      problems,
      takeovers: this.#takeovers,
      findings,
    });
    this.#told = facts;
    this.#takeovers = 0;
    this.#hasWaited = false;
    this.#dueAt = now + REPORT_EVERY_MS;
  }

  #lagging(rules: readonly OutboundRule[]): BridgeSource[] {
    const lagging = [];
    for (const source of rules.flatMap(({ sources }) => sources)) {
      if (source.lag > 0) {
        this.#since.set(source, source.since || this.#since.get(source));
        lagging.push(source);
      } else this.#since.delete(source);
    }
    return lagging;
  }

  #backlog(sources: OutboundRule["sources"], now: number): Omit<HealthFacts, "problems"> {
    const wall = this.peers.context.clock.wall();
    let waiting = 0;
    let oldest: Nanoseconds | undefined;
    let oldestMs = 0;
    for (const source of sources) {
      waiting += source.lag;
      const since = this.#since.get(source);
      if (since === undefined) continue;
      // Of a record from an unset clock, only this is known: it is older than this process.
      const ageMs = isUndated(since, wall)
        ? now - this.#startedAt
        : toMilliseconds(ageOf(since, wall));
      if (ageMs > oldestMs) [oldest, oldestMs] = [since, ageMs];
    }
    if (oldestMs < BEHIND_MS) return { waiting: 0, age: 0 };
    return { waiting, age: Math.floor(oldestMs / 1_000), oldest };
  }
}

/** A report that exceeds the peer's Maximum Packet Size even without findings is left out. */
function send(connection: PeerConnection, report: HealthReport): void {
  const payload = encodeHealth(report, connection.packets.maximumPacketSize - FRAME_BYTES);
  const message = { ...retainedText(HEALTH_TOPIC, ""), payload };
  connection.packets.publish(
    { message, qos: 0, retain: false, identifiers: [], labels: NO_HEADERS, expiry: undefined },
    0,
    false,
  );
  connection.flush();
}
