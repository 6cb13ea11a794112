/** A broker with every way in, whose storage's flushes are counted. */
import type { PostgresServer } from "../../tests/interop/postgresql/support/server.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  type Place,
} from "../../tests/support/broker_process.ts";
import { freePort } from "../../tests/support/ports.ts";
import type { FlushTrace } from "../support/flushes.ts";

export interface Storage {
  /** Undefined leaves the default. */
  readonly acknowledge: "committed" | undefined;
  readonly trace: FlushTrace;
  /** Without it, the storage is SQLite with the pages of a plain start. */
  readonly server: PostgresServer | undefined;
}

/** What a way took for its messages. */
export interface Taken {
  /** Messages a second. */
  readonly rate: number;
  /** Flushes for each message. */
  readonly flushes: number;
}

const INGEST = `routes:
  - {filter: rooms/+, table: rooms, columns: {value: REAL}, retention_period: none,
     rollups: [{table: rooms_hourly, every: 1h, by: [_topic], values: [value]}]}`;

export class Site implements AsyncDisposable {
  readonly amqpPort = freePort();
  readonly httpPort = freePort();
  broker!: BrokerProcess;
  readonly #providerKeys: string;

  private constructor(readonly storage: Storage) {
    this.#providerKeys = storage.server ? `schema: ${storage.server.schema()}` : "page_size: 512";
  }

  static async start(storage: Storage): Promise<Site> {
    const site = new Site(storage);
    site.broker = await BrokerProcess.start(site.configuration(), undefined, () => site.command);
    return site;
  }

  /** The server's flushes count where there is one, and otherwise the executable's. */
  get command(): string[] {
    return [...this.storage.server ? [] : this.storage.trace.prefix, executable()];
  }

  /** @param more further top-level keys */
  configuration(more = "") {
    const listen = (port: number) => `{tcp: {address: "127.0.0.1:${port}"}}`;
    return (place: Place) =>
      configurationText(place, {
        acknowledge: this.storage.acknowledge,
        url: this.storage.server?.url,
        providerKeys: this.#providerKeys,
        limits: "max_connect_rate: none",
        broker: `amqp: {listen: ${listen(this.amqpPort)}}\nhttp: {listen: ${
          listen(this.httpPort)
        }}`,
        channels: "events: {type: append}\njobs: {type: queue}",
        ingest: INGEST,
      }) + more;
  }

  /** Measures `work`, which returns the number of its messages. */
  async timed(work: () => Promise<number>): Promise<Taken> {
    const { trace } = this.storage;
    const [before, began] = [trace.count, performance.now()];
    const messages = await work();
    const seconds = (performance.now() - began) / 1_000;
    return { rate: messages / seconds, flushes: (trace.count - before) / messages };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.broker[Symbol.asyncDispose]();
  }
}
