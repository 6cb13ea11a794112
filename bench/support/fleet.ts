/** The load of an ordinary day: 200 connected devices, small readings and one durable subscriber. */
import { sleep, until } from "../../tests/support/wait.ts";
import { BenchClient } from "./client.ts";
import { publishPacket, subscribePacket } from "./packets.ts";

const DEVICES = 200;
const PUBLISH = 3, SUBACK = 9;
const READING_BYTES = 57;
const NUMBER_DIGITS = 7;
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** Returns a JSON document of 57 bytes that begins with `number`. */
function reading(number: number): Uint8Array {
  const value = (10 + number * 7 % 900 / 10).toFixed(1);
  const digits = `${number}`.padStart(NUMBER_DIGITS, "0");
  return encoder.encode(`{"n":"${digits}","value":${value},"unit":"celsius","battery":9}`);
}

export class Fleet implements Disposable {
  /** The time from publish to delivery of each reading that has arrived, in ms. */
  readonly delays: number[] = [];
  readonly #sentAt = new Map<number, number>();
  readonly #clients: BenchClient[] = [];
  #sent = 0;
  #failure: unknown;

  private constructor(private readonly devices: number) {}

  /** Connects the subscriber and the devices, which publish below `site/`. */
  static async connect(port: number, devices = DEVICES, isDurable = true): Promise<Fleet> {
    const fleet = new Fleet(devices);
    const expiry = isDurable ? 1 : 0;
    const subscriber = await BenchClient.open(port, { level: 4, clientId: "app", expiry });
    for (let i = 0; i < devices; i++) {
      const device = await BenchClient.open(port, { level: 4, clientId: `device-${i}` });
      fleet.#clients.push(device);
      device.run(() => {}).catch((error) => fleet.#failure = error);
    }
    fleet.#clients.push(subscriber);
    await fleet.#subscribe(subscriber);
    return fleet;
  }

  async #subscribe(subscriber: BenchClient): Promise<void> {
    let subscribed = false;
    const acknowledgements: number[] = [];
    subscriber.run((first, bytes, at, end) => {
      if (first >> 4 === SUBACK) subscribed = true;
      if (first >> 4 !== PUBLISH) return;
      const payload = end - READING_BYTES;
      const number = Number(JSON.parse(decoder.decode(bytes.subarray(payload, end))).n);
      this.delays.push(performance.now() - this.#sentAt.get(number)!);
      this.#sentAt.delete(number);
      const id = at + 2 + bytes[at + 1];
      acknowledgements.push(0x40, 2, bytes[id], bytes[id + 1]);
    }, () => subscriber.write(Uint8Array.from(acknowledgements.splice(0))))
      .catch((error) => this.#failure = error);
    await subscriber.write(subscribePacket(4, "site/#", 1));
    await until("the SUBACK", () => subscribed);
  }

  /**
   * Publishes `count` readings at `rate` a second from the devices in turn. Resolves when the last
   * reading has been delivered.
   */
  async publish(count: number, rate: number): Promise<void> {
    const began = performance.now();
    for (let i = 1; i <= count; i++) {
      const number = this.#sent++;
      const device = number % this.devices;
      const packet = publishPacket(4, `site/device-${device}`, 1 + number % 65535, reading(number));
      this.#sentAt.set(number, performance.now());
      await this.#clients[device].write(packet);
      const wait = began + i * 1000 / rate - performance.now();
      if (wait > 0) await sleep(wait);
    }
    await until("the last delivery", () => {
      if (this.#failure !== undefined) throw this.#failure;
      return !this.#sentAt.has(this.#sent - 1);
    }, 60_000);
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients) client.close();
  }
}
