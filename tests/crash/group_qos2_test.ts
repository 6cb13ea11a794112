/** A group of durable QoS 2 members over a stored log, while links are cut and the broker is killed. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { left, publishedTwice } from "../support/clients.ts";
import { seeded } from "../support/random.ts";
import { Receiver } from "../support/receiver.ts";
import { patient, until } from "../support/wait.ts";
import { ConnectionEnded, WireClient } from "../support/wire.ts";

const RECORDS = 250;
const KILLS = 3;

/** A member that keeps its QoS 2 state over its connections. */
class Worker {
  readonly receiver = new Receiver();
  answersLeft = 0;
  #client: WireClient | undefined;
  #reading: Promise<void> = Promise.resolve();

  constructor(private readonly clientId: string, private readonly filter: string) {}

  /** Connects, answers `packets` packets, and then takes what else comes without an answer. */
  async work(port: number, packets: number): Promise<void> {
    await this.cut();
    const client = this.#client = await WireClient.connected(port, {
      clientId: this.clientId,
      cleanStart: false,
      properties: { sessionExpiry: 600, receiveMaximum: 8 },
    });
    await client.subscribe({ subscriptions: [{ filter: this.filter, qos: 2 }] });
    this.answersLeft = packets;
    this.#reading = this.#read(client);
  }

  async #read(client: WireClient): Promise<void> {
    try {
      for (;;) {
        const packet = await client.next();
        if (packet.type !== "suback") {
          await this.receiver.take(client, packet, this.answersLeft-- > 0);
        }
      }
    } catch (error) {
      if (this.#client === client && !(error instanceof ConnectionEnded)) throw error;
    }
  }

  async cut(): Promise<void> {
    const client = this.#client;
    this.#client = undefined;
    client?.close();
    await this.#reading;
  }
}

for (const name of ["g", "g:ordered"]) {
  Deno.test(`D9.28 each record reaches one member exactly once over cuts and kills (${name})`, async () => {
    const random = seeded(`group at QoS 2 ${name}`);
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { logLevel: "error", channels: "log:\n  type: append" })
    );
    const writer = await WireClient.connected(broker.port);
    const wanted = Array.from({ length: RECORDS }, (_, i) => `log/${i % 16} ${i}`);
    for (const each of wanted) await publishedTwice(writer, each.split(" ")[0], each.split(" ")[1]);
    await left(writer);

    const workers = ["a", "b", "c"].map((id) => new Worker(id, `$share/${name}/log/#`));
    const got = () => workers.flatMap(({ receiver }) => receiver.got);
    for (let round = 0; round < 2 * KILLS; round++) {
      for (const worker of workers) await worker.work(broker.port, 1 + random.below(30));
      await until(
        "a member to stop answering",
        () => got().length >= RECORDS || workers.some((each) => each.answersLeft <= 0),
      );
      // In the other rounds, only the links are cut when the members connect again.
      if (round % 2 === 1) continue;
      for (const worker of workers) worker.answersLeft = 0;
      await broker.kill();
      await broker.startAgain();
    }
    for (const worker of workers) await worker.work(broker.port, Infinity);
    const finished = () =>
      new Set(got()).size === RECORDS && workers.every(({ receiver }) => receiver.held.size === 0);
    await until("every record", finished, patient(30_000));
    await Promise.all(workers.map((worker) => worker.cut()));
    assert.deepEqual(got().sort(), wanted.toSorted());
  });
}
