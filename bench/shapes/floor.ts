/**
 * The floor of bench/shapes.ts: the least that its traffic costs on this runtime. It hashes each
 * password off the event loop, keeps subscriptions and retained packets in maps, and relays a packet
 * from the buffer that it was read into. It validates, logs and stores nothing. It knows only MQTT
 * 3.1.1, one subscriber for a topic, and short WebSocket frames that arrive whole.
 *
 *     deno run -A bench/shapes/floor.ts FOLDER ITERATIONS TCP_PORT TLS_PORT WS_PORT
 */
import { pbkdf2 } from "node:crypto";
import { bodyAt, frame, packetEnd, unframe, writeAll } from "./framing.ts";

const [CONNECT, PUBLISH, SUBSCRIBE] = [1, 3, 8];
const UPGRADED = new TextEncoder().encode("HTTP/1.1 101 Switching Protocols\r\n\r\n");

const [folder, ...numbers] = Deno.args;
const [iterations, tcp, tls, ws] = numbers.map(Number);
const subscribers = new Map<string, Connection>();
const retained = new Map<string, Uint8Array>();
const decoder = new TextDecoder();

function textAt(bytes: Uint8Array, at: number): string {
  return decoder.decode(bytes.subarray(at + 2, at + 2 + bytes[at + 1]));
}

class Connection {
  readonly #filters: string[] = [];
  #bytes = new Uint8Array(512);

  constructor(private readonly conn: Deno.Conn, private readonly framed: boolean) {}

  send(packet: Uint8Array): void {
    // A failed write also ends the connection's read, which closes it.
    writeAll(this.conn, this.framed ? frame(packet, false) : packet).catch(() => {});
  }

  async serve(): Promise<void> {
    if (this.framed) {
      await this.conn.read(this.#bytes);
      await this.conn.write(UPGRADED);
    }
    for (let have = 0;;) {
      const bytes = this.#bytes;
      const count = await this.conn.read(have === 0 ? bytes : bytes.subarray(have));
      if (count === null) return;
      have += this.framed ? unframe(bytes.subarray(have, have + count)) : count;
      let at = 0;
      for (let end = packetEnd(bytes, at, have); end <= have; end = packetEnd(bytes, at, have)) {
        this.#handle(bytes.subarray(at, end));
        at = end;
      }
      if (at > 0) bytes.copyWithin(0, at, have);
      have -= at;
      if (have === bytes.length) this.#bytes = new Uint8Array(bytes.buffer.transfer(4 * have));
    }
  }

  #handle(packet: Uint8Array): void {
    const type = packet[0] >> 4;
    const body = bodyAt(packet);
    if (type === CONNECT) {
      const accept = () => this.send(Uint8Array.of(0x20, 2, 0, 0));
      pbkdf2(packet.slice(-6), "twelve bytes", iterations, 64, "sha512", accept);
    } else if (type === SUBSCRIBE) {
      const filter = textAt(packet, body + 2);
      subscribers.set(filter, this);
      this.#filters.push(filter);
      this.send(Uint8Array.of(0x90, 3, packet[body], packet[body + 1], packet.at(-1)!));
      if (retained.has(filter)) this.send(retained.get(filter)!);
    } else if (type === PUBLISH) {
      const topic = textAt(packet, body);
      const id = body + 2 + packet[body + 1];
      if (packet[0] & 6) this.send(Uint8Array.of(0x40, 2, packet[id], packet[id + 1]));
      if (packet[0] & 1) retained.set(topic, packet.slice());
      subscribers.get(topic)?.send(packet);
    }
  }

  close(): void {
    for (const filter of this.#filters) {
      if (subscribers.get(filter) === this) subscribers.delete(filter);
    }
    this.conn.close();
  }
}

async function accept(listener: Deno.Listener, framed = false): Promise<void> {
  for await (const conn of listener) {
    (conn as Partial<Deno.TcpConn>).setNoDelay?.(true);
    const connection = new Connection(conn, framed);
    const close = () => connection.close();
    connection.serve().then(close, close);
  }
}

const hostname = "127.0.0.1";
const [cert, key] = ["cert", "key"].map((name) => Deno.readTextFileSync(`${folder}/${name}.pem`));
await Promise.all([
  accept(Deno.listenTls({ hostname, port: tls, cert, key })),
  accept(Deno.listen({ hostname, port: ws }), true),
  accept(Deno.listen({ hostname, port: tcp })),
]);
