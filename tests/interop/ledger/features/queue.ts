/**
 * A `queue` channel with two workers. A job has arrived when a worker has answered `ack` or it is a
 * dead letter. The workers return some jobs every time, and those have to become dead letters. Other
 * jobs crash every worker that gets them. One worker prefetches, and hangs on its first job.
 */
import { encodePublish } from "../../../support/mqtt_bytes.ts";
import type { Received } from "../../../support/wire.ts";
import { MqttReader, within } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";

const area: Area = { name: "jobs", kind: "queue" };
const EVERY_NTH_FAILS = 9;
const EVERY_NTH_CRASHES = 31;

class Worker extends MqttReader {
  #packetId = 0;
  #hangs = this.reading.prefetch !== undefined;

  protected override deliver({ topic, properties }: Received<"publish">, payload: string): void {
    const id = this.run.ledger.find(payload)?.id ?? 1;
    // By default, the attempts of a job take minutes.
    const isSound = this.run.plan.hasOnlyDefaults;
    const fails = !isSound && id % EVERY_NTH_FAILS === 0;
    if (this.#hangs && !isSound) return void (this.#hangs = false);
    if (!isSound && id % EVERY_NTH_CRASHES === 0) return this.cut();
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
      retry: { max_attempts: 3, backoff: "none" },
    });
  },
  async start(run) {
    const terms = { name: "jobs", takes: within([area]), ordered: false, once: false };
    const destination = run.ledger.destination(terms);
    for (const [name, prefetch] of [["worker-a", undefined], ["worker-b", 4]] as const) {
      const filters = ["$saguin/queue/jobs"];
      await run.addConsumer(new Worker(run, { name, filters, qos: 1, destination, prefetch }));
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
