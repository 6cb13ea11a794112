/**
 * A `queue` channel with two workers. A job has arrived when a worker has answered `ack` or it is a
 * dead letter. The workers return some jobs every time, and those have to become dead letters.
 */
import { encodePublish } from "../../../support/mqtt_bytes.ts";
import type { Received } from "../../../support/wire.ts";
import { MqttReader, within } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";

const area: Area = { name: "jobs", kind: "queue" };
const EVERY_NTH_FAILS = 9;

class Worker extends MqttReader {
  #packetId = 0;

  protected override deliver({ topic, properties }: Received<"publish">, payload: string): void {
    const fails = (this.run.ledger.find(payload)?.id ?? 1) % EVERY_NTH_FAILS === 0;
    this.answer(() => {
      if (!fails) this.reading.destination.receive(topic, payload, `(${this.name})`);
      this.#packetId = this.#packetId % 65_535 + 1;
      this.write(encodePublish({
        topic: properties.responseTopic!,
        payload: fails ? "return" : "ack",
        qos: 1,
        packetId: this.#packetId,
        properties: { correlationData: properties.correlationData },
      }));
    }, this.behaviour !== "prompt");
  }
}

export const queue: Feature = {
  name: "queue",
  area,
  configure(run) {
    // A job whose answer a full store refused comes again only after the visibility timeout.
    run.set("channels.jobs", {
      type: "queue",
      visibility_timeout: "2s",
      retry: { max_attempts: 3 },
    });
  },
  async start(run) {
    const terms = { name: "jobs", takes: within([area]), ordered: false, once: false };
    const destination = run.ledger.destination(terms);
    for (const name of ["worker-a", "worker-b"]) {
      const filters = ["$saguin/queue/jobs"];
      await run.addConsumer(new Worker(run, { name, filters, qos: 1, destination }));
    }
    await run.addConsumer(
      new MqttReader(run, {
        name: "dead-jobs",
        filters: ["jobs/__dlq/#"],
        qos: 1,
        destination,
        originalTopic: (topic) => topic.replace("/__dlq", ""),
      }),
    );
  },
};
