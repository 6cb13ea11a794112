/** Reads a channel's records from a running broker, as pages and as server-sent events. */
import assert from "node:assert/strict";
import { createParser, type EventSourceMessage } from "eventsource-parser";
import { SECRET } from "../../support/guarded.ts";
import { basic } from "../../support/http.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

export interface Row {
  readonly offset: number;
  readonly id: string;
  readonly topic: string;
  readonly time: number;
  readonly expires_at?: number;
  readonly payload: string;
  readonly payload_encoding: string;
  readonly properties: Record<string, unknown>;
}

export interface Page {
  readonly status: number;
  readonly records: Row[];
  readonly next: string;
  readonly more: boolean;
  readonly error?: string;
  readonly reason?: string;
  readonly floor?: number;
  readonly end?: number;
}

/** The records of one channel, as one user sees them. */
export class Records {
  constructor(
    private readonly at: { readonly port: number },
    private readonly channel: string,
    private readonly login: string | Readonly<Record<string, string>> = {},
  ) {}

  url(query = ""): string {
    return `http://127.0.0.1:${this.at.port}/v1/channels/${this.channel}/records?${query}`;
  }

  get #headers() {
    const { login } = this;
    return { connection: "close", ...typeof login === "string" ? basic(login, SECRET) : login };
  }

  async page(query = ""): Promise<Page> {
    const response = await fetch(this.url(query), { headers: this.#headers });
    return { status: response.status, ...await response.json() };
  }

  /** Reads page after page to the end of the range. */
  async pages(query = "", from = "0"): Promise<Page[]> {
    const pages: Page[] = [];
    do {
      pages.push(await this.page(`${query}&from=${pages.at(-1)?.next ?? from}`));
      assert.equal(pages.at(-1)!.status, 200, pages.at(-1)!.reason);
    } while (pages.at(-1)!.more);
    return pages;
  }

  async all(query = "", from = "0"): Promise<Row[]> {
    return (await this.pages(query, from)).flatMap(({ records }) => records);
  }

  /** Asks for a stream and leaves its body unread. */
  request(query = "", lastEventId?: string): Promise<Response> {
    const resume = lastEventId === undefined ? undefined : { "last-event-id": lastEventId };
    const headers = { ...this.#headers, accept: "text/event-stream", ...resume };
    return fetch(this.url(query), { headers });
  }

  /** Returns a stream once it has told its first position. */
  async stream(query = "", lastEventId?: string): Promise<Events> {
    const response = await this.request(query, lastEventId);
    if (response.status !== 200) assert.fail(`${response.status} ${await response.text()}`);
    const events = new Events(response);
    await until("the first event", () => events.all.length > 0);
    return events;
  }

  /** Returns the status and the word with which a stream is refused. */
  async refusal(query = "", lastEventId?: string): Promise<[number, string]> {
    const response = await this.request(query, lastEventId);
    if (response.status === 200) await response.body!.cancel();
    return [response.status, response.ok ? "" : (await response.json()).error];
  }
}

export class Events implements AsyncDisposable {
  readonly all: EventSourceMessage[] = [];
  ended = false;
  comments = 0;
  readonly #body: ReadableStreamDefaultReader<Uint8Array>;
  readonly #reading: Promise<void>;

  constructor(response: Response) {
    this.#body = response.body!.getReader();
    this.#reading = this.#read().finally(() => this.ended = true);
  }

  get rows(): Row[] {
    return this.all.filter(({ event }) => event === undefined).map(({ data }) => JSON.parse(data));
  }

  get lastId(): string {
    return this.all.findLast(({ id }) => id !== undefined)!.id!;
  }

  /** Waits for the record at `offset`, and returns all records so far. */
  async through(offset: number): Promise<Row[]> {
    const passed = () => this.all.some(({ event, id }) => !event && parseInt(id!) >= offset);
    await until(`record ${offset}`, () => passed() || this.ended);
    return this.rows;
  }

  /** Waits for the end of the stream, and returns its last event. */
  async last(): Promise<{ event?: string; error?: string; status?: number; floor?: number }> {
    await until("the end of the stream", () => this.ended);
    const { event, data } = this.all.at(-1)!;
    return { event, ...JSON.parse(data) };
  }

  async #read(): Promise<void> {
    const parser = createParser({
      onEvent: (event) => this.all.push(event),
      onComment: () => this.comments++,
      onError: (error) => assert.fail(error),
    });
    const decoder = new TextDecoder("utf-8", { fatal: true });
    for (;;) {
      // A broker that stops or is killed cuts the connection.
      const { value } = await this.#body.read().catch(() => ({ value: undefined }));
      if (value === undefined) return;
      parser.feed(decoder.decode(value, { stream: true }));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.ended) await this.#body.cancel();
    await this.#reading;
  }
}

export function offsets(rows: readonly Row[]): number[] {
  return rows.map(({ offset }) => offset);
}

export function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, n) => first + n);
}

export function bytesOf({ payload, payload_encoding }: Row): Uint8Array {
  return payload_encoding === "base64"
    ? Uint8Array.fromBase64(payload)
    : new TextEncoder().encode(payload);
}

/** Publishes `count` records at QoS 1, a hundred at a time. */
export async function fill(
  writer: WireClient,
  count: number,
  topic: (n: number) => string,
  payload: string | Uint8Array = "x",
): Promise<void> {
  for (let done = 0; done < count; done += 100) {
    const ids = range(1, Math.min(100, count - done));
    for (const packetId of ids) {
      await writer.publish({ topic: topic(done + packetId), payload, qos: 1, packetId });
    }
    for (const packetId of ids) await writer.expectPuback(packetId);
  }
}
