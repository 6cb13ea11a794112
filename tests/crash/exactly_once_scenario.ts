/** A QoS 2 reader with exchanges in every state, for tests that replace its broker process. */
import assert from "node:assert/strict";
import { pinged, publishedTwice, subscribed } from "../support/clients.ts";
import { Receiver } from "../support/receiver.ts";
import { WireClient } from "../support/wire.ts";

export const CHANNELS = "events: {type: append, filter: events/#}";

async function connect(port: number, clientId: string, sessionExpiry: number) {
  const client = await WireClient.open(port, 5);
  await client.connect({ clientId, cleanStart: false, properties: { sessionExpiry } });
  return { client, present: (await client.expectConnack()).sessionPresent };
}

export class ExactlyOnceScenario {
  readonly #receiver = new Receiver();
  readonly #sent: string[] = [];

  /** Leaves one exchange completed, one without PUBCOMP and one without PUBREC, on each topic. */
  async leaveOpen(port: number): Promise<WireClient> {
    const reader = await this.#resume(port);
    for (const topic of ["events/x", "plain/x"]) {
      await this.#receiver.readUntil(reader, await this.#publish(port, topic));
    }
    for (const topic of ["events/x", "plain/x"]) {
      await this.#publish(port, topic);
      await this.#receiver.read(reader, 2, ({ type }) => type === "publish");
      await this.#publish(port, topic);
      await this.#receiver.read(reader, 1, () => false);
    }
    await pinged(reader);
    return reader;
  }

  /** Publishes more, lets the reader return, and asserts that it got everything once and in order. */
  async check(port: number): Promise<void> {
    const last: string[] = [];
    for (const topic of ["plain/x", "plain/x", "events/x"]) {
      last.push(await this.#publish(port, topic));
    }
    using reader = await this.#resume(port);
    await this.#receiver.readUntil(reader, ...last);
    await pinged(reader);
    for (const prefix of ["events", "plain"]) {
      const ofTopic = (each: string) => each.startsWith(prefix);
      assert.deepEqual(this.#receiver.got.filter(ofTopic), this.#sent.filter(ofTopic));
    }
  }

  async #resume(port: number): Promise<WireClient> {
    const { client, present } = await connect(port, "billing", 3_600);
    assert.equal(present, this.#sent.length > 0);
    if (!present) await subscribed(client, "+/x", 2);
    return client;
  }

  async #publish(port: number, topic: string): Promise<string> {
    using writer = (await connect(port, "meter", 0)).client;
    const payload = `${this.#sent.length}`;
    await publishedTwice(writer, topic, payload);
    this.#sent.push(`${topic} ${payload}`);
    return `${topic} ${payload}`;
  }
}
