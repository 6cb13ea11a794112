/** Readers of a channel over HTTP. They keep nothing but the cursor that the broker gave them last. */
import { createParser } from "eventsource-parser";
import type { Destination } from "../ledger.ts";
import type { Run } from "../run.ts";
import { type Behaviour, type Consumer, TurnedAway } from "./client.ts";
import { HttpClient, overLink, Requests } from "./http_client.ts";

const PAGE_RECORDS = 97;

export interface RecordOptions {
  readonly channel: string;
  readonly user?: string;
  readonly filter?: string;
  readonly destination: Destination;
}

/** Holds a reader to its promise: no record comes twice, at any QoS, and none is left out. */
class Offsets {
  #last = 0;

  constructor(private readonly run: Run, private readonly options: RecordOptions) {}

  receive({ offset, topic, payload }: { offset: number; topic: string; payload: string }): void {
    const { destination, user, filter } = this.options;
    const message = destination.receive(topic, payload, `(offset ${offset})`, true);
    const fail = (what: string) =>
      this.run.ledger.fail(`${destination.terms.name} ${what}`, message);
    const readsAll = user === undefined && filter === undefined;
    if (offset <= this.#last) fail("went back in its channel");
    else if (readsAll && offset !== this.#last + 1) fail("skipped an offset");
    this.#last = offset;
  }
}

function pathOf({ channel, filter = "" }: RecordOptions): string {
  return `/v1/channels/${channel}/records?filter=${encodeURIComponent(filter)}`;
}

/** @throws TurnedAway for a failure that passes, and Error for any other */
function refused(status: number, text: string): never {
  throw new (status === 503 ? TurnedAway : Error)(`status ${status} ${text}`);
}

/** Reconnects with `Last-Event-ID`, as a browser does. While it is not prompt, it does not read. */
export class EventStreamReader extends HttpClient implements Consumer {
  readonly #offsets: Offsets;
  #lastEventId: string | undefined;
  #stall: PromiseWithResolvers<void> | undefined;

  constructor(run: Run, private readonly options: RecordOptions) {
    super(run, options.destination.terms.name, options.user);
    this.#offsets = new Offsets(run, options);
  }

  behave(behaviour: Behaviour): void {
    this.#stall?.resolve();
    this.#stall = behaviour === "silent" ? Promise.withResolvers() : undefined;
    if (behaviour === "away") void this.leave();
    else this.join();
  }

  protected override async serve(requests: Requests): Promise<void> {
    const id = this.#lastEventId;
    const response = await requests.fetch(pathOf(this.options), {
      headers: { accept: "text/event-stream", ...id !== undefined && { "last-event-id": id } },
    });
    if (response.status !== 200) refused(response.status, await overLink(response.text()));
    const parser = createParser({
      onEvent: ({ event, id, data }) => {
        if (event === "error") refused(JSON.parse(data).status, data);
        if (event === undefined) this.#offsets.receive(JSON.parse(data));
        this.#lastEventId = id ?? this.#lastEventId;
        this.online = true;
      },
    });
    const [body, decoder] = [response.body!.getReader(), new TextDecoder()];
    for (;;) {
      const { value } = await overLink(body.read());
      if (this.online) await this.#stall?.promise;
      if (!this.isCurrent(requests)) return;
      if (value === undefined) throw new TurnedAway("the stream has ended");
      parser.feed(decoder.decode(value, { stream: true }));
    }
  }
}

/** Returns a function that reads pages from where it last stopped to the end of the channel. */
export function pageReader(run: Run, options: RecordOptions): () => Promise<void> {
  const offsets = new Offsets(run, options);
  let from = "0";
  const read = async () => {
    using requests = new Requests(run, options.user);
    for (let more = true; more;) {
      const response = await requests.fetch(
        `${pathOf(options)}&limit=${PAGE_RECORDS}&from=${from}`,
      );
      if (response.status !== 200) refused(response.status, await response.text());
      const page = await response.json();
      for (const record of page.records) offsets.receive(record);
      [from, more] = [page.next, page.more];
    }
  };
  // The run polls again, so a database that is not back yet only delays a page.
  return () =>
    read().catch((error) => {
      if (!(error instanceof TurnedAway)) throw error;
    });
}
