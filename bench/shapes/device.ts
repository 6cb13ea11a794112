import assert from "node:assert/strict";
import { connectPacket, publishPacket, subscribePacket } from "../support/packets.ts";
import { bodyAt, frame, packetEnd, unframe, writeAll } from "./framing.ts";

export type Transport = "tcp" | "tls" | "ws";
/** The ports of a broker, and the authority of its certificate. */
export type Listeners = Record<Transport, number> & { readonly ca: string };

export const LOGIN = { user: "device", password: "secret" };
const [CONNACK, PUBLISH, PUBACK, SUBACK] = [2, 3, 4, 9];
const UPGRADE = new TextEncoder().encode(
  "GET /mqtt HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n" +
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
);

/** An MQTT 3.1.1 client with a clean session, which does one thing at a time. */
export class Device implements AsyncDisposable {
  #bytes = new Uint8Array(1024);
  #have = 0;
  #taken = 0;

  private constructor(private readonly conn: Deno.Conn, private readonly framed: boolean) {}

  static async connect(to: Listeners, clientId: string, over: Transport = "tcp"): Promise<Device> {
    const socket = await Deno.connect({ hostname: "127.0.0.1", port: to[over] });
    socket.setNoDelay(true);
    const conn = over === "tls"
      ? await Deno.startTls(socket, { hostname: "localhost", caCerts: [to.ca] })
      : socket;
    const device = new Device(conn, over === "ws");
    if (over === "ws") {
      await writeAll(conn, UPGRADE);
      await conn.read(device.#bytes);
    }
    await device.#send(connectPacket({ level: 4, clientId, login: LOGIN }));
    assert.equal((await device.#expect(CONNACK))[3], 0);
    return device;
  }

  async subscribe(filter: string, qos: 0 | 1): Promise<void> {
    await this.#send(subscribePacket(4, filter, qos));
    assert.equal((await this.#expect(SUBACK))[4], qos);
  }

  async publish(topic: string, payload: Uint8Array, qos: 0 | 1, retain = false): Promise<void> {
    const packet = publishPacket(4, topic, 1, payload, qos);
    if (retain) packet[0] |= 1;
    await this.#send(packet);
    if (qos > 0) await this.#expect(PUBACK);
  }

  /** The next read overwrites the payload. */
  async receive(): Promise<Uint8Array> {
    const packet = await this.#expect(PUBLISH);
    const body = bodyAt(packet);
    const id = body + 2 + packet[body + 1];
    if ((packet[0] & 6) === 0) return packet.subarray(id);
    await this.#send(Uint8Array.of(PUBACK << 4, 2, packet[id], packet[id + 1]));
    return packet.subarray(id + 2);
  }

  #send(packet: Uint8Array): Promise<void> {
    return writeAll(this.conn, this.framed ? frame(packet, true) : packet);
  }

  async #expect(type: number): Promise<Uint8Array> {
    this.#bytes.copyWithin(0, this.#taken, this.#have);
    this.#have -= this.#taken;
    while (packetEnd(this.#bytes, 0, this.#have) > this.#have) {
      if (this.#have === this.#bytes.length) {
        this.#bytes = new Uint8Array(this.#bytes.buffer.transfer(4 * this.#have));
      }
      const space = this.#bytes.subarray(this.#have);
      const count = await this.conn.read(space);
      if (count === null) throw new Error("the broker closed the connection");
      this.#have += this.framed ? unframe(space.subarray(0, count)) : count;
    }
    this.#taken = packetEnd(this.#bytes, 0, this.#have);
    assert.equal(this.#bytes[0] >> 4, type);
    return this.#bytes.subarray(0, this.#taken);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#send(Uint8Array.of(0xe0, 0));
    this.conn.close();
  }
}
