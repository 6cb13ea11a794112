import assert from "node:assert/strict";
import type { BrokerProcess } from "./broker_process.ts";
import { encodePublish, join } from "./mqtt_bytes.ts";
import { freePort } from "./ports.ts";
import { WireClient } from "./wire.ts";

/** A payload that is neither text nor bytes is sent as JSON. */
export type Reading = readonly [topic: string, payload: unknown];

/** The base of the rigs that start the executable with an operations listener and one feature's keys. */
export abstract class ProcessRig implements AsyncDisposable {
  broker!: BrokerProcess;
  readonly operationsPort = freePort();

  get port(): number {
    return this.broker.port;
  }

  /** Publishes at QoS 1 in one write, and returns the reason codes. */
  protected async offerAll(all: readonly Reading[], retain = false): Promise<number[]> {
    using client = await WireClient.connected(this.port);
    const packets = all.map(([topic, value], i) => {
      const isEncoded = typeof value === "string" || value instanceof Uint8Array;
      const payload = isEncoded ? value : JSON.stringify(value);
      return encodePublish({ topic, payload, qos: 1, packetId: i + 1, retain });
    });
    await client.send(join(...packets));
    const codes = [];
    for (const i of all.keys()) {
      const { packetId, reasonCode } = await client.expect("puback");
      assert.equal(packetId, i + 1);
      codes.push(reasonCode);
    }
    return codes;
  }

  /** Sends a request to the operations listener. A relative path is below `/v1/operations/`. */
  protected async askOperations(path: string, request: RequestInit = {}) {
    const url = new URL(path, `http://127.0.0.1:${this.operationsPort}/v1/operations/`);
    const response = await fetch(url, request);
    return { status: response.status, headers: response.headers, body: await response.text() };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.broker[Symbol.asyncDispose]();
  }
}
