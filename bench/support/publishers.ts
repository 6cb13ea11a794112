/** Connections that publish what a broker must acknowledge, behind one interface for all protocols. */
import assert from "node:assert/strict";
import * as amqp from "../../tests/amqp/support/amqp_bytes.ts";
import { RawHttp } from "../../tests/support/http.ts";
import { encodePublish, encodePubrel } from "../../tests/support/mqtt_bytes.ts";
import { AmqpLoad } from "./amqp_load.ts";
import { BenchClient } from "./client.ts";

const PUBREC = 5;
const PACKET_IDS = 65_535;

export interface Publisher extends Disposable {
  /** Resolves at the broker's last answer. */
  publish(topic: string, payload: string): Promise<void>;
}

/** Returns a function that sends in order, with one write for the calls of one turn. */
function batching(write: (bytes: Uint8Array) => Promise<void>) {
  const due: Uint8Array[] = [];
  let written = Promise.resolve();
  return (bytes: Uint8Array): Promise<void> => {
    if (due.push(bytes) === 1) written = written.then(() => write(amqp.join(...due.splice(0))));
    return written;
  };
}

export async function mqttPublisher(
  port: number,
  clientId: string,
  { qos = 1, retain = false, isDurable = false } = {},
): Promise<Publisher> {
  const client = await BenchClient.open(port, { level: 4, clientId, expiry: isDurable ? 1 : 0 });
  const send = batching((bytes) => client.write(bytes));
  const unanswered = new Map<number, PromiseWithResolvers<void>>();
  const fail = (error: unknown) => unanswered.forEach(({ reject }) => reject(error));
  let sent = 0;
  const reading = client.run((first, bytes, at) => {
    const packetId = bytes[at] << 8 | bytes[at + 1];
    if (first >> 4 === PUBREC) return void send(encodePubrel({ packetId })).catch(fail);
    unanswered.get(packetId)!.resolve();
    unanswered.delete(packetId);
  });
  let failure: Promise<void> | undefined;
  reading.catch((error) => {
    failure = reading;
    fail(error);
  });
  return {
    publish(topic, payload) {
      if (failure !== undefined) return failure;
      const [packetId, answer] = [1 + sent++ % PACKET_IDS, Promise.withResolvers<void>()];
      unanswered.set(packetId, answer);
      send(encodePublish({ level: 4, topic, payload, qos, retain, packetId })).catch(fail);
      return answer.promise;
    },
    [Symbol.dispose]: () => client.close(),
  };
}

/** Publishes persistent messages with confirms. Through `amq.topic` they reach MQTT's topics. */
export async function amqpPublisher(port: number, exchange = "amq.topic"): Promise<Publisher> {
  const client = await AmqpLoad.connect(port);
  await client.call(amqp.confirmSelect(1), 85, 11);
  const send = batching((bytes) => client.send(bytes));
  let [sent, confirmed] = [0, Promise.resolve()];
  return {
    async publish(topic, payload) {
      const [tag, key] = [++sent, topic.replaceAll("/", ".")];
      // The client serves one wait at a time.
      confirmed = confirmed.then(() => client.until(() => client.confirmed >= tag));
      const bytes = amqp.publish(1, exchange, key, payload, { properties: amqp.PERSISTENT });
      await Promise.all([send(bytes), confirmed]);
    },
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
}

/** It has one connection, so each call must await the one before. */
export async function httpPublisher(port: number): Promise<Publisher> {
  const client = await RawHttp.open({ hostname: "127.0.0.1", port });
  return {
    async publish(topic, payload) {
      const fields = `Host: 127.0.0.1\r\nContent-Length: ${payload.length}\r\n`;
      await client.write(`POST /v1/topics/${topic} HTTP/1.1\r\n${fields}\r\n${payload}`);
      const { status, body } = await client.answer();
      assert.equal(status, 200, body);
    },
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
}
