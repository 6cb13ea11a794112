import { fileURLToPath } from "node:url";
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
import { NOTHING, type Plan } from "./report.ts";

const NATS = Deno.env.get("NATS_BIN") ??
  fileURLToPath(new URL("../../.bench/nats-server", import.meta.url));

export interface Peer extends Restartable {
  /** What a power cut loses of the acknowledged messages. That is documented, and not measured. */
  readonly loses: string;
}

export interface Nats extends Peer {
  /** The port of its own protocol. */
  readonly ownPort: number;
}

/** The brokers that run through the whole bench, so that each is warm when it is measured. */
export class Peers extends AsyncDisposableStack {
  /** It has the default settings. */
  saguin!: Peer;
  committed!: Peer;
  /** It has pages of 4096 bytes, and AMQP. */
  largePages!: Peer;
  /** Debian's first. */
  readonly mosquittos: Peer[] = [];
  /** The first has the default settings, and the second flushes before it answers. */
  readonly nats: Nats[] = [];
  /** The first has classic queues, and the second quorum queues. A smoke run has neither. */
  readonly rabbits: (Peer & { readonly amqp: number })[] = [];
  /** The AMQP port of `largePages`. */
  readonly amqpPort = freePort();

  /** One of each kind with its default settings, on its MQTT port. */
  get others(): Peer[] {
    return [this.mosquittos[1], this.nats[0], ...this.rabbits.slice(0, 1)];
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
    this.saguin = this.#add(await plain("saguin"), NOTHING);
    const committed = await plain("saguin, acknowledge: committed", "acknowledge: committed");
    this.committed = this.#add(committed, "The last 150 ms");
    const large = { channels, broker, providerKeys: "page_size: 4096" };
    this.largePages = this.#add(await saguin("saguin, page_size: 4096", large).start(), NOTHING);
    for (const path of [MOSQUITTO, NEWER_MOSQUITTO]) {
      this.mosquittos.push(this.#add(await startMosquitto(path), "Everything"));
    }
    this.nats.push(
      this.#add(await this.#startNats(), "Up to 2 minutes"),
      this.#add(await this.#startNats("sync_interval: always"), NOTHING),
    );
    if (smoke) return;
    this.rabbits.push(
      this.#add(await startRabbit("classic"), "What Linux has not yet written"),
      this.#add(await startRabbit("quorum"), NOTHING),
    );
  }

  #add<Broker extends Restartable>(broker: Broker, loses: string): Broker & Peer {
    return Object.assign(this.use(broker), { loses });
  }

  async #startNats(...keys: string[]) {
    const [{ directory, port }, ownPort] = [temporaryPlace(), freePort()];
    this.defer(() => Deno.remove(directory, { recursive: true }));
    const file = `${directory}/nats.conf`;
    const jetstream = [`store_dir: "${directory}"`, ...keys].join(", ");
    Deno.writeTextFileSync(
      file,
      `server_name: bench\nlisten: 127.0.0.1:${ownPort}\n` +
        `jetstream {${jetstream}}\nmqtt {listen: "127.0.0.1:${port}"}\n`,
    );
    // It opens its own port last.
    const launch = async () => ({ ...await start("NATS", ownPort, NATS, ["-c", file]), port });
    const name = [`NATS ${version(NATS, "-v")} JetStream`, ...keys, "MQTT"].join(", ");
    return Object.assign(await restartable(name, launch), { ownPort });
  }
}

async function startRabbit(queueType: "classic" | "quorum") {
  const port = freePort();
  const name = `RabbitMQ ${rabbitmq.version}, ${queueType} queue, MQTT`;
  const node = await rabbitmq.start(port, undefined, `mqtt.durable_queue_type = ${queueType}\n`);
  return Object.assign(node, { name, port });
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
