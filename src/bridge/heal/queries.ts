import { Buffer } from "node:buffer";
import {
  COMPARISON_TOPIC,
  type ComparisonAnswer,
  type ComparisonQuery,
  deflatedJson,
  inflatedJson,
  MOST_QUERY_TOPICS,
  type TopicVersion,
  type TwoWayTerms,
} from "../../broker/peers/comparison.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { NO_HEADERS, utf8Length } from "../../storage/record.ts";
import type { PeerConnection } from "../client/connection.ts";
import type { BridgeContext } from "../context.ts";
import { retainedText } from "../notes.ts";

/** The wait for each part of an answer. */
const ANSWER_TIMEOUT_MS = 60_000;
const LARGEST_PART_BYTES = 8 * 1024;
const SMALLEST_PART_BYTES = 64;
/** An answer may have this many bytes, plus twice the maximum size of one message. */
const ANSWER_BYTES = 4 * 1024 * 1024;

interface OpenQuery {
  readonly parts: Uint8Array[];
  bytes: number;
  timer: Timer;
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: Error) => void;
}

/** Asks a saguin peer about its values, over one connection. Only one query is open at a time. */
export class PeerQueries {
  /** How far the peer's clock is ahead of this broker's clock, in ms. */
  aheadMs = 0;
  /** When the peer's clock went back, or undefined if the peer has not said that. */
  setbacks: ComparisonAnswer["setbacks"];
  readonly queryBytes: number;
  readonly #serial = new Serial();
  #open: OpenQuery | undefined;
  #id = 0;
  #closed = false;
  #fastestMs = Infinity;
  /** The clock difference that the peer was last told. It is undefined before the first query. */
  #toldMs: number | undefined;

  constructor(private readonly deps: BridgeContext, private readonly connection: PeerConnection) {
    this.queryBytes = Math.min(LARGEST_PART_BYTES, connection.packets.maximumPacketSize / 4);
  }

  /** @throws Error if the connection ends, or if no valid answer arrives */
  ask(query: ComparisonQuery): Promise<ComparisonAnswer> {
    return this.#serial.run(async () => {
      if (this.#closed) throw new Error("the link is down");
      const { clock } = this.deps.context;
      const askedAt = clock.monotonic();
      const bytes = await new Promise<Uint8Array>((resolve, reject) => {
        this.#open = { parts: [], bytes: 0, timer: this.#startTimeout(), resolve, reject };
        this.#send(query);
      });
      const tookMs = clock.monotonic() - askedAt;
      const answer = inflatedJson(bytes, this.#answerBytes) as ComparisonAnswer;
      if (answer.error !== undefined) throw new Error(`the peer says that ${answer.error}`);
      this.setbacks = answer.setbacks ?? this.setbacks;
      this.deps.peerClock?.read({ now: answer.now, steppedMs: answer.steppedMs ?? 0 }, tookMs);
      if (tookMs < this.#fastestMs) {
        this.#fastestMs = tookMs;
        const aheadMs = answer.now + tookMs / 2 - toMilliseconds(clock.wall());
        // A difference below the round trip time cannot be measured.
        this.aheadMs = Math.abs(aheadMs) <= tookMs + 1 ? 0 : Math.round(aheadMs);
      }
      return answer;
    });
  }

  async look(topics: Iterable<string>): Promise<TopicVersion[]> {
    const versions: TopicVersion[] = [];
    for (const batch of this.batches(topics)) {
      versions.push(...(await this.ask({ ask: "look", topics: batch })).versions ?? []);
    }
    return versions;
  }

  /** A topic that is too long for any query is left out. */
  *batches(topics: Iterable<string>): Generator<string[]> {
    let batch: string[] = [];
    let bytes = 0;
    for (const topic of topics) {
      const size = utf8Length(JSON.stringify(topic)) + 1;
      if (size > this.queryBytes) continue;
      if (bytes + size > this.queryBytes || batch.length === MOST_QUERY_TOPICS) {
        yield batch;
        batch = [];
        bytes = 0;
      }
      batch.push(topic);
      bytes += size;
    }
    if (batch.length > 0) yield batch;
  }

  heard(payload: Uint8Array): void {
    const open = this.#open;
    if (open === undefined || payload[0] !== this.#id) return;
    open.parts.push(payload.slice(2));
    open.bytes += payload.length;
    if (open.bytes > this.#answerBytes) return this.#fail("the peer's answer is too large");
    open.timer.cancel();
    if (payload[1] === 1) return void (open.timer = this.#startTimeout());
    this.#open = undefined;
    open.resolve(Buffer.concat(open.parts));
  }

  close(): void {
    this.#closed = true;
    this.#fail("the link is down");
  }

  get #answerBytes(): number {
    return ANSWER_BYTES + 2 * this.deps.context.limits.maxMessageSize;
  }

  #send(query: ComparisonQuery): void {
    const id = this.#id = (this.#id + 1) % 256;
    const fitting = Math.min(LARGEST_PART_BYTES, this.deps.context.limits.maxMessageSize - 2);
    const partBytes = Math.max(SMALLEST_PART_BYTES, fitting);
    // Without `past`, the last release would take this bridge for one that goes by times alone.
    const payload = deflatedJson({ ...query, ...this.#twoWayTerms(), past: true, id, partBytes });
    const message = { ...retainedText(COMPARISON_TOPIC, ""), payload };
    const sent = this.connection.packets.publish(
      { message, qos: 0, retain: false, identifiers: [], labels: NO_HEADERS, expiry: undefined },
      0,
      false,
    );
    if (sent) this.connection.flush();
    else this.#fail("the query is larger than the peer's Maximum Packet Size");
  }

  /** Returns the facts about the rules with `direction: both` that the peer does not know yet. */
  #twoWayTerms(): TwoWayTerms {
    const { aheadMs } = this;
    const told = this.#toldMs;
    this.#toldMs = aheadMs;
    const filters = this.deps.settings.rules.filter(({ direction }) => direction === "both")
      .map(({ filter }) => filter);
    if (filters.length === 0 || told === aheadMs) return {};
    if (told !== undefined) return { aheadMs };
    const [both] = this.batches(filters);
    return { both };
  }

  #startTimeout(): Timer {
    return this.deps.context.timers.after(
      ANSWER_TIMEOUT_MS,
      () => this.#fail("the peer did not answer"),
    );
  }

  #fail(reason: string): void {
    this.#open?.timer.cancel();
    this.#open?.reject(new Error(reason));
    this.#open = undefined;
  }
}
