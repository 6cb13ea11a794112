import { temporaryPlace } from "../../tests/support/broker_process.ts";
import { freePort } from "../../tests/support/ports.ts";
import { rabbitmq } from "../../tests/support/rabbitmq.ts";
import {
  APPEND,
  MOSQUITTO,
  mosquittoWith,
  NEWER_MOSQUITTO,
  plainSaguin,
  type Restartable,
  type Running,
  saguin,
  start,
} from "../support/brokers.ts";
import type { Plan } from "./report.ts";

const NATS = "/usr/sbin/nats-server";

/** The brokers that run through the whole bench, so that each is warm when it is measured. */
export class Peers extends AsyncDisposableStack {
  /** `committed` and `synced` have default settings otherwise. */
  committed!: Restartable;
  synced!: Restartable;
  /** It has pages of 4096 bytes, and AMQP. */
  largePages!: Restartable;
  /** Debian's first. */
  readonly mosquittos: Restartable[] = [];
  nats!: Restartable;
  rabbit: (Restartable & { readonly amqp: number }) | undefined;
  /** The ports beside MQTT's, of `largePages` and of `nats`. */
  readonly amqpPort = freePort();
  readonly natsPort = freePort();

  /** One of each kind, on its MQTT port. */
  get others(): Restartable[] {
    return [this.mosquittos[1], this.nats, ...this.rabbit === undefined ? [] : [this.rabbit]];
  }

  static async start(plan: Plan): Promise<Peers> {
    const peers = new Peers();
    try {
      await peers.#start(plan);
      return peers;
    } catch (error) {
      await peers.disposeAsync();
      throw error;
    }
  }

  async #start({ smoke }: Plan): Promise<void> {
    const channels = `${APPEND}\njobs: {type: queue}`;
    const broker =
      `amqp: {max_ready: 1000000, listen: {tcp: {address: "127.0.0.1:${this.amqpPort}"}}}`;
    const plain = (name: string, providerKeys?: string) =>
      plainSaguin(name, { channels, providerKeys }).start();
    this.committed = this.use(await plain("saguin, committed"));
    this.synced = this.use(await plain("saguin, synced", "acknowledge: synced"));
    const large = { channels, broker, providerKeys: "page_size: 4096" };
    this.largePages = this.use(await saguin("saguin, page_size 4096", large).start());
    for (const path of [MOSQUITTO, NEWER_MOSQUITTO]) {
      this.mosquittos.push(this.use(await startMosquitto(path)));
    }
    this.nats = this.use(await this.#startNats());
    if (smoke) return;
    const port = freePort();
    const name = `RabbitMQ ${rabbitmq.version}, MQTT plugin`;
    this.rabbit = Object.assign(this.use(await rabbitmq.start(port)), { name, port });
  }

  #startNats(): Promise<Restartable> {
    const { directory, port } = temporaryPlace();
    this.defer(() => Deno.remove(directory, { recursive: true }));
    const file = `${directory}/nats.conf`;
    Deno.writeTextFileSync(
      file,
      `server_name: bench\nlisten: 127.0.0.1:${this.natsPort}\n` +
        `jetstream {store_dir: "${directory}"}\nmqtt {listen: "127.0.0.1:${port}"}\n`,
    );
    // It opens its own port last.
    const launch = async () => ({
      ...await start("NATS", this.natsPort, NATS, ["-c", file]),
      port,
    });
    return restartable(`NATS ${version(NATS, "-v")} JetStream, MQTT`, launch);
  }
}

function startMosquitto(path: string): Promise<Restartable> {
  const port = freePort();
  const launch = () =>
    mosquittoWith(`listener ${port} 127.0.0.1\nallow_anonymous true\n`, port, 0, path);
  return restartable(`mosquitto ${version(path, "-h")} in memory`, launch);
}

async function restartable(name: string, launch: () => Promise<Running>): Promise<Restartable> {
  let running = await launch();
  const kill = () => running[Symbol.asyncDispose]();
  return {
    name,
    port: running.port,
    get pid() {
      return running.pid;
    },
    async restart() {
      await kill();
      running = await launch();
    },
    [Symbol.asyncDispose]: kill,
  };
}

function version(command: string, ...args: string[]): string {
  const { stdout } = new Deno.Command(command, { args }).outputSync();
  return /\d+\.\d+\.\d+/.exec(new TextDecoder().decode(stdout))![0];
}
