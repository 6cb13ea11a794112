/** A subscriber that collects what presence publishes, and the questions that tests ask of it. */
import assert from "node:assert/strict";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded, WireClient } from "../../support/wire.ts";

export const EVENTS = "$SYS/brokers/test/clients/";
export const STATES = "$SYS/presence/clients/";

export interface Heard {
  readonly topic: string;
  readonly qos: number;
  readonly retain: boolean;
  /** The parsed payload, or no field if the payload is empty. */
  readonly body: Readonly<Record<string, string | number | boolean>>;
}

const HOUR_MS = 3_600_000;

export class Watcher implements Disposable {
  readonly heard: Heard[] = [];
  /** Resolves when the connection has ended. */
  readonly ended: Promise<void>;
  #granted: readonly number[] | undefined;

  private constructor(private readonly client: WireClient) {
    this.ended = this.#read();
  }

  static async at(port: number, filter = "$SYS/#", options: ConnectOptions = {}): Promise<Watcher> {
    const client = await WireClient.connected(port, { clientId: crypto.randomUUID(), ...options });
    const watcher = new Watcher(client);
    await client.subscribe({ subscriptions: [{ filter, qos: 1 }] });
    assert.deepEqual(await until("the SUBACK", () => watcher.#granted), [1]);
    return watcher;
  }

  async #read(): Promise<void> {
    try {
      for (;;) {
        const packet = await this.client.next(HOUR_MS);
        if (packet.type === "suback") this.#granted = packet.reasonCodes;
        if (packet.type !== "publish") continue;
        const { topic, qos, retain, payload, packetId } = packet;
        const body = JSON.parse(new TextDecoder().decode(payload) || "{}");
        this.heard.push({ topic, qos, retain, body });
        // A broker that was killed takes no acknowledgement, and the next read says so.
        if (qos === 1) await this.client.puback(packetId).catch(() => {});
      }
    } catch (error) {
      if (!(error instanceof ConnectionEnded)) throw error;
    }
  }

  /** Waits for the first message on `topic` that `fits`. */
  first(topic: string, fits: (body: Heard["body"]) => boolean = () => true): Promise<Heard> {
    return until(topic, () => this.heard.find((each) => each.topic === topic && fits(each.body)));
  }

  /** The events of a client so far: `connected`, or the reason of a disconnect. */
  events(clientId: string): unknown[] {
    return this.heard
      .filter(({ topic, body }) => /connected$/.test(topic) && body.clientid === clientId)
      .map(({ body }) => body.reason ?? "connected");
  }

  /** Waits for as many events of a client as `expected` has, and compares them. */
  async expectEvents(clientId: string, expected: readonly string[]): Promise<void> {
    await until(
      `${expected} of ${clientId}`,
      () => this.events(clientId).length >= expected.length,
    );
    assert.deepEqual(this.events(clientId), expected);
  }

  /** Waits until the last state of a client is `status`. */
  async expectState(level: string, status: "online" | "offline" | "removed"): Promise<Heard> {
    return await until(`${level} to be ${status}`, () => {
      const last = this.heard.findLast(({ topic }) => topic === STATES + level);
      return last !== undefined && (last.body.status ?? "removed") === status && last;
    });
  }

  [Symbol.dispose](): void {
    this.client.close();
  }
}

/** Returns the retained states by topic level, as a new subscriber gets them. */
export async function retainedStates(port: number): Promise<Record<string, unknown>> {
  using client = await WireClient.connected(port, { clientId: "reader" });
  const marker = crypto.randomUUID();
  await client.subscribe({ subscriptions: [{ filter: `${STATES}+` }, { filter: marker }] });
  await client.expect("suback");
  // A message that is published after the SUBSCRIBE arrives after the retained ones.
  await client.publish({ topic: marker, payload: "{}" });
  const states: Record<string, unknown> = {};
  for (;;) {
    const { topic, payload, retain } = await client.expectPublish();
    if (topic === marker) return states;
    const text = new TextDecoder().decode(payload);
    if (retain) states[topic.slice(STATES.length)] = JSON.parse(text).status;
  }
}
