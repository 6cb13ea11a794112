/**
 * Follows a channel as server-sent events. The socket pulls each piece, so nothing is queued for a
 * slow caller: it falls behind in the log, and reads from storage when it gets there.
 *
 * ```
 * catching up --nothing left to read--> following --a matching record--> catching up
 * ```
 *
 * A following stream is not woken by records that its filters do not match. It passes them all at
 * once when it is next woken.
 */
import { Buffer } from "node:buffer";
import type { Context } from "../../broker/context.ts";
import type { SeekTarget } from "../../broker/control/seek_target.ts";
import type { BodyStream, HttpResponse } from "../../listeners/http/message.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import { isAlert, matches } from "../../topics/filter.ts";
import { readerClosed, readerOpened } from "./open_readers.ts";
import { endOffset } from "./range.ts";
import type { RecordReader } from "./reader.ts";
import { recordJson } from "./record_json.ts";
import { type ReadRefusal, refusalFor } from "./refusals.ts";

/** Proxies close a connection that is silent for a minute, and only a write finds a dead one. */
export const HEARTBEAT_MS = 15_000;
/** Tells an EventSource how many milliseconds to wait before it connects again. */
const RETRY = "retry: 2000\n";

export function eventResponse(body: HttpResponse["body"]): HttpResponse {
  // Without this header, nginx holds events back until its buffer is full.
  const headers = [["X-Accel-Buffering", "no"]] as const;
  return { status: 200, contentType: "text/event-stream", body, headers };
}

/** The last event of a stream. It has no id, so the caller's position stays where it was. */
export function errorEvent(refusal: ReadRefusal): Uint8Array {
  const data = JSON.stringify({ status: refusal.status, ...refusal.body });
  return Buffer.from(`${RETRY}event: error\ndata: ${data}\n\n`);
}

export class RecordEvents implements BodyStream {
  readonly length = undefined;
  readonly endless = true;
  readonly pieces = this.#pieces();
  #following = false;
  /** The position that the caller would resume at, or 0 until it has been told one. */
  #told: Offset = 0;
  /** The alerts that storage holds up, the newest of each topic. */
  readonly #unstored = new Map<string, Message>();
  #heartbeatAt = 0;
  #wake: (() => void) | undefined;
  readonly #unwatch: (() => void)[] = [];

  /** @param to the end of the range, which `reader` does not have yet if it is a future time */
  constructor(
    private readonly reader: RecordReader,
    private readonly to: SeekTarget | undefined,
    private readonly context: Context,
  ) {}

  close(): void {
    for (const unwatch of this.#unwatch.splice(0)) unwatch();
    readerClosed(this.reader);
    this.#wake?.();
  }

  async *#pieces(): AsyncGenerator<Uint8Array, void> {
    const { reader } = this;
    if (reader.abandoned) return;
    this.#watch();
    try {
      // The first position comes before any record, so that an early break leaves no gap either.
      if (reader.behind) await reader.load();
      yield Buffer.from(RETRY + await this.#positionEvent("position"));
      for (;;) {
        const piece = await this.#nextPiece();
        if (piece === undefined) break;
        this.#heartbeatAt = this.context.clock.monotonic() + HEARTBEAT_MS;
        yield Buffer.from(piece);
      }
      if (!reader.abandoned) yield Buffer.from(await this.#positionEvent("end"));
    } catch (error) {
      if (reader.abandoned) return;
      yield errorEvent(refusalFor(error, reader.channel.name, this.context.log));
    } finally {
      this.close();
    }
  }

  #watch(): void {
    const { reader } = this;
    const { channel, filters, rights } = reader;
    // Any record can be the last of a range. A `#` does not match the topics that begin with `$`.
    const watched = filters !== undefined && this.to === undefined
      ? filters
      : [...new Set(["#", ...rights.channelFilters])];
    const recorded = (record: StoredRecord | undefined) => {
      if (!this.#following || (record !== undefined && record.offset < reader.at)) return;
      this.#following = false;
      if (record !== undefined) reader.skipTo(record.offset);
      this.#wake?.();
    };
    const trimmed = (floor: Offset) => {
      if (this.#following) reader.skipTo(channel.end);
      if (this.#told < floor) this.#wake?.();
    };
    const unstored = (message: Message) => {
      const { topic } = message;
      if (this.to || !isAlert(topic) || !watched.some((each) => matches(each, topic))) return;
      this.#unstored.set(topic, message);
      this.#wake?.();
    };
    channel.unstoredListeners.add(unstored);
    readerOpened(reader);
    this.#heartbeatAt = this.context.clock.monotonic() + HEARTBEAT_MS;
    this.#unwatch.push(
      channel.watch(watched, recorded, trimmed),
      () => channel.unstoredListeners.delete(unstored),
      rights.caller.watch(() => this.#wake?.()),
    );
  }

  /** Returns undefined at the end of the stream. */
  async #nextPiece(): Promise<string | undefined> {
    const { reader, context: { clock } } = this;
    while (!reader.abandoned) {
      if (this.#following) reader.skipTo(reader.channel.end);
      else if (reader.behind) await reader.load();
      if (this.to !== undefined && reader.end === Infinity) {
        reader.end = await endOffset(reader.channel, this.to, clock) ?? Infinity;
      }
      if (!this.#following) {
        const piece = reader.take(this.#recordEvent);
        if (piece !== "") return piece;
      }
      if (reader.at >= reader.end) break;
      if (!reader.behind && this.#unstored.size > 0) return await this.#unstoredEvent();
      const due = clock.monotonic() >= this.#heartbeatAt;
      // A caller whose last id is below the floor would be refused, although it has missed nothing.
      if (reader.at > this.#told && (due || this.#told < reader.channel.store.floor())) {
        return await this.#positionEvent("position");
      }
      if (due) return ":\n\n";
      if (this.#following || !reader.behind) await this.#follow();
    }
  }

  readonly #recordEvent = (record: StoredRecord) => {
    this.#told = record.offset + 1;
    const { topic, messageId } = record.message;
    if (this.#unstored.get(topic)?.messageId === messageId) this.#unstored.delete(topic);
    return recordJson(record, this.context.clock, `id: ${this.reader.lastCursor}\ndata: `, "\n\n");
  };

  /** The event has a name and no id, so records still come without a gap or a repeat. */
  async #unstoredEvent(): Promise<string> {
    const { reader: { rights }, context: { clock } } = this;
    const [[topic, message]] = this.#unstored;
    this.#unstored.delete(topic);
    rights.checkLogin();
    // The first call may have to ask a login back end.
    await rights.judge(topic);
    if (rights.judge(topic) !== "send") return ":\n\n";
    return [...recordJson({ offset: 0, message }, clock, "event: unstored\ndata: ", "\n\n")].join(
      "",
    );
  }

  async #positionEvent(name: "position" | "end"): Promise<string> {
    this.#told = this.reader.at;
    const next = await this.reader.cursor();
    return `event: ${name}\nid: ${next}\ndata: {"next":"${next}"}\n\n`;
  }

  readonly #flushed = () => this.#wake?.();

  /** Waits for a matching record or its flush, the next heartbeat, or the end of the range or login. */
  async #follow(): Promise<void> {
    const { reader, to, context: { clock, timers } } = this;
    if (reader.abandoned) return;
    reader.rights.checkLogin();
    reader.release();
    // A matching record may already have been reported, and wait for its flush.
    this.#following ||= reader.at >= reader.channel.end;
    if (!this.#following) reader.channel.store.flushed?.onceAdvanced(this.#flushed);
    const toEnd = to?.kind === "time" && reader.end === Infinity
      ? toMilliseconds(to.time - clock.wall()) + 1
      : Infinity;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = timers.after(Math.min(this.#heartbeatAt - clock.monotonic(), toEnd), resolve);
    this.#wake = resolve;
    await promise;
    this.#wake = undefined;
    timer.cancel();
  }
}
