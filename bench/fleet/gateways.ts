/** The readings of a fleet, and the real gateways against which the stand-ins are checked. */
import { createHash } from "node:crypto";
import { executable, temporaryPlace } from "../../tests/support/broker_process.ts";
import { published } from "../../tests/support/clients.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { type Centre, startAt } from "./centre.ts";

export const READING_EVERY_MS = 5_000;
const SENSORS = 5;

export interface Gateway extends AsyncDisposable {
  readonly name: string;
  /** Takes a reading on a topic of the gateway's own. */
  take(topic: string, payload: string): void;
}

export async function realGateway(centre: Centre, name: string): Promise<Gateway> {
  const process = await startAt(temporaryPlace(), centre.gatewayText(name), executable());
  await process.line(/bridge link up/, 60_000);
  const device = await WireClient.connected(process.port, { clientId: "device", keepAlive: 0 });
  let sent: Promise<unknown> = Promise.resolve();
  return {
    name,
    take: (topic, payload) => void (sent = sent.then(() => published(device, topic, payload))),
    async [Symbol.asyncDispose]() {
      await sent;
      device[Symbol.dispose]();
      await process[Symbol.asyncDispose]();
    },
  };
}

/** Makes readings, no two of which are equal. */
export class Readings implements Disposable {
  count = 0;
  readonly #counts = new Map<Gateway, number>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  add(gateway: Gateway, count = 1): void {
    const before = this.#counts.get(gateway) ?? 0;
    this.#counts.set(gateway, before + count);
    this.count += count;
    for (let n = before + 1; n <= before + count; n++) {
      const reading = { gw: gateway.name, n, temperature: 15 + n * 37 % 1_000 / 100 };
      gateway.take(`readings/sensor${n % SENSORS}`, JSON.stringify(reading));
    }
  }

  /** Gives each gateway a reading every five seconds, at a moment that its name decides. */
  start(gateways: readonly Gateway[]): void {
    const turns = gateways.map((gateway) => ({ gateway, ms: momentOf(gateway) }))
      .sort((a, b) => a.ms - b.ms);
    let [round, at] = [performance.now(), 0];
    const tick = () => {
      for (const now = performance.now(); round + turns[at].ms <= now;) {
        this.add(turns[at].gateway);
        if (++at === turns.length) [round, at] = [round + READING_EVERY_MS, 0];
      }
      this.#timer = setTimeout(tick, Math.max(1, round + turns[at].ms - performance.now()));
    };
    tick();
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  [Symbol.dispose](): void {
    this.stop();
  }
}

function momentOf({ name }: Gateway): number {
  return createHash("md5").update(name).digest().readUInt32BE() / 2 ** 32 * READING_EVERY_MS;
}
