/** A broker in the test's own process with an AMQP listener, on a clock that a test moves by hand. */
import type { Amqp } from "../../../src/amqp/amqp.ts";
import { AmqpListener } from "../../../src/amqp/listener.ts";
import type { Access } from "../../../src/amqp/connection/login.ts";
import { Admission } from "../../../src/listeners/admission.ts";
import type { Provider } from "../../../src/storage/contract.ts";
import type { BrokerOptions } from "../../support/broker_process.ts";
import { House } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import { AmqpClient, type Connect } from "./client.ts";
import { openDatabase } from "../../support/database.ts";

export interface AmqpHouseOptions extends BrokerOptions {
  /** The lines below `amqp:`, not indented, without its listener. */
  readonly amqp?: string;
  readonly access?: Access;
}

/** Everybody comes in, under the name given, but `stranger`; `denied` may not use AMQP. */
const OPEN: Access = {
  login({ user, password }) {
    if (user === "denied") return Promise.resolve({ admitted: false, why: "denied" });
    const right = new TextDecoder().decode(password) !== "wrong";
    return Promise.resolve(
      right ? { admitted: true, user } : { admitted: false, why: "wrong" },
    );
  },
};

export class AmqpHouse implements AsyncDisposable {
  #listener!: AmqpListener;

  private constructor(readonly house: House, private config: AmqpHouseOptions) {}

  static async open(config: AmqpHouseOptions = {}): Promise<AmqpHouse> {
    const made = new AmqpHouse(await House.open(houseOptions(config)), config);
    made.#serve();
    return made;
  }

  #serve(): void {
    const { configuration, broker } = this.house;
    this.#listener = new AmqpListener(configuration.amqp!.listeners[0], this.config.access ?? OPEN);
    this.#listener.socket.bind();
    const admission = new Admission(configuration.limits.maxConnections);
    this.#listener.serve(this.amqp, broker.context, admission);
  }

  get amqp(): Amqp {
    return this.house.amqp!;
  }

  get provider(): Provider {
    return this.house.providers.get(this.house.configuration.amqp!.storage)!;
  }

  get time() {
    return this.house.time;
  }

  get port(): number {
    return Number(this.#listener.socket.address.split(":").pop());
  }

  client(options: Connect = {}): Promise<AmqpClient> {
    return AmqpClient.connected(this.port, options);
  }

  /** Waits until the broker has noticed that connections ended. */
  async connections(count: number): Promise<void> {
    const { counters } = this.amqp.host;
    await until(`${count} AMQP connections`, () => counters.connections === count);
    await this.amqp.host.changed();
  }

  async #stop(): Promise<void> {
    this.#listener.stopAccepting();
    const drained = this.#listener.drain(100);
    await this.time.pass(0);
    await drained;
    await this.amqp.stop();
  }

  /** What the next start reads, beside what it read before. */
  configure(config: AmqpHouseOptions): void {
    this.config = { ...this.config, ...config };
    this.house.configure(houseOptions(this.config));
  }

  /** Changes the database from outside. */
  execute(sql: string): void {
    const database = openDatabase(this.house.database);
    database.exec(sql);
    database.close();
  }

  /** A graceful stop and another start on the same files. */
  async restart(): Promise<void> {
    await this.#stop();
    await this.house.restart();
    this.#serve();
  }

  /** The broker that starts on what is committed at this instant, as after a `kill -9`. */
  async killed(downtimeMs = 0): Promise<AmqpHouse> {
    const made = new AmqpHouse(await this.house.killed(downtimeMs), this.config);
    made.#serve();
    return made;
  }

  /** Rows of the database. */
  rows(sql: string): Record<string, unknown>[] {
    return this.house.rows(sql);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop();
    await this.house[Symbol.asyncDispose]();
  }
}

function houseOptions(config: AmqpHouseOptions): BrokerOptions {
  const amqp = [
    "amqp:",
    "  listen:",
    "    tcp:",
    "      address: 127.0.0.1:0",
    ...(config.amqp ?? "").trim().split("\n").filter((line) => line !== "").map((line) =>
      `  ${line}`
    ),
  ].join("\n");
  return { provider: "sqlite", ...config, broker: `${config.broker ?? ""}\n${amqp}` };
}
