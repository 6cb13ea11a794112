/** A gateway in the test's process whose storage fails its publishes when the test says so. */
import {
  DiskReadOnly,
  type PublishEntry,
  type StorageFailure,
} from "../../src/storage/contract.ts";
import { SqliteProvider } from "../../src/storage/sqlite/provider.ts";
import type { ConnectOptions } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, type ServerOptions } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { ScriptedPeer } from "./peers.ts";
import { lineOf, rule, to } from "./sites.ts";

export class FailingGateway implements AsyncDisposable {
  readonly peer = new ScriptedPeer();
  readonly ports = { amqp: freePort(), http: freePort() };
  readonly server: InProcessServer;
  /** Says which publishes fail. */
  fails: (entry: PublishEntry, provider: string) => boolean = () => false;
  failure: StorageFailure = new DiskReadOnly("failed", "the card is read-only");
  /** The number of publishes that have failed. */
  failures = 0;
  flushFails = false;
  readonly #clients = new DisposableStack();

  /** @param bridges returns further bridges, or replaces `up` */
  private constructor(options: ServerOptions, bridges: (peer: ScriptedPeer) => object) {
    const up = to(this.peer, [rule("out", "up/#"), rule("out", "spBv1.0/#")], { keep_alive: "1h" });
    const failureOf = (entry: PublishEntry, name: string) =>
      this.fails(entry, name) && this.failure;
    const counted = () => this.failures++;
    const syncData = () =>
      this.flushFails ? Promise.reject(new Error("Input/output error")) : Promise.resolve();
    this.server = new InProcessServer({
      broker: Object.entries(this.ports)
        .map(([name, port]) => `${name}: {listen: {tcp: {address: 127.0.0.1:${port}}}}`).join("\n"),
      ...options,
      more: `bridges: ${JSON.stringify({ up, ...bridges(this.peer) })}\n${options.more ?? ""}`,
      sqlite: class extends SqliteProvider {
        constructor(given) {
          super({ ...given, openLog: () => ({ syncData, close() {} }) });
        }

        override submit(entry: PublishEntry): void {
          const failure = failureOf(entry, this.name);
          if (!failure) return super.submit(entry);
          setImmediate(() => {
            counted();
            entry.settled(failure);
          });
        }

        override probe(bytes: number): Promise<void> {
          const failure = failureOf({ rows: [], bytes, settled() {} }, this.name);
          return failure ? Promise.reject(failure) : super.probe(bytes);
        }
      },
    });
  }

  /** Returns once `up` is connected. */
  static async start(options: ServerOptions = {}, bridges = (_: ScriptedPeer) => ({})) {
    const gateway = new FailingGateway(options, bridges);
    await gateway.server.start();
    await gateway.becomes("connected");
    return gateway;
  }

  turnReadOnly(): void {
    this.fails = () => true;
  }

  /** Lets time pass in small steps until `check` holds. */
  eventually<T>(what: string, check: () => T | Promise<T>, stepMs = 100) {
    return until(what, async () => await check() || void await this.server.time.pass(stepMs));
  }

  async report(name = "up") {
    return (await this.server.answer("bridges")).bridges.find((each) => each.name === name);
  }

  async becomes(state: string, name = "up"): Promise<void> {
    await this.eventually(state, async () => (await this.report(name)).state === state);
  }

  async cutLink(): Promise<void> {
    this.peer.open = false;
    this.peer.cut();
    await this.becomes("down");
  }

  async restoreLink(): Promise<void> {
    this.peer.open = true;
    await this.becomes("connected");
  }

  async client(options: ConnectOptions = {}): Promise<WireClient> {
    const clientId = crypto.randomUUID();
    return this.#clients.use(
      await WireClient.connected(this.server.port, { clientId, ...options }),
    );
  }

  /** Returns all that the peer has got, once `last` is among it. */
  async heardUpTo(last: string): Promise<string[]> {
    const heard = () => this.peer.all("publish").map(lineOf);
    await this.eventually(last, () => heard().includes(last));
    return heard();
  }

  /** Answers the publish that the peer got as number `index`, counted from 0. */
  answer(index: number, reasonCode = 0): void {
    const { messageId, qos } = this.peer.all("publish")[index];
    this.peer.send({ cmd: qos === 1 ? "puback" : "pubrec", messageId, reasonCode });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#clients.dispose();
    await this.server[Symbol.asyncDispose]();
    this.peer[Symbol.dispose]();
  }
}
