/** A name server and a cloud in an empty network namespace, and the ways to lose them. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";

/** Every name has this address, and one of IPv6 to which there is no route. */
const CLOUD = "192.0.2.2";
const ADDRESSES = new Map([[1, "c0000202"], [28, "20010db8000000000000000000000002"]]);

const { publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
const KEY_SET = JSON.stringify({ keys: [publicKey.export({ format: "jwk" })] });
const CONNACK = Uint8Array.of(0x20, 3, 0, 0, 0);

export class Uplink {
  /** The paths of the HTTP requests, and "mqtt" for a CONNECT. */
  readonly heard = new Set<string>();
  /** The name of each query for an IPv4 address that got no answer. */
  readonly unanswered: string[] = [];
  /** While the name server is silent, its answers wait here. */
  #withheld: (() => void)[] | undefined;
  readonly #sockets = new Set();
  readonly #names = createSocket("udp4", (query, from) => this.#answer(query, from));
  readonly #mqtt = createServer((socket) =>
    socket.once("data", () => {
      this.heard.add("mqtt");
      socket.write(CONNACK);
    })
  );
  readonly #http = createHttpServer((request, response) => {
    this.heard.add(request.url);
    request.resume().on("end", () => response.writeHead(200, { connection: "close" }).end(KEY_SET));
  });

  static async start(): Promise<Uplink> {
    assert.equal(execSync("ip -o address").toString(), "", "the network is not the test's own");
    // What is routed to `sink` arrives at no address, and is dropped.
    execSync(`set -e
      ip link set lo up
      ip link add name sink type veth peer name drain
      ip link set sink arp off up
      ip link set drain up
      ip address add 198.51.100.1/32 dev sink`);
    // A lookup that gets no answer lasts longer than any wait of a test.
    replace("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n");
    replace("/etc/hosts", "127.0.0.1 localhost\n");
    const uplink = new Uplink();
    await once(uplink.#names.bind(53, "127.0.0.1"), "listening");
    for (const [server, port] of [[uplink.#mqtt, 1883], [uplink.#http, 80]]) {
      server.on("connection", (socket) => uplink.#sockets.add(socket.on("error", () => {})));
      await once(server.listen(port, "0.0.0.0"), "listening");
    }
    return uplink;
  }

  restore(): void {
    execSync(`ip route flush dev sink && ip address replace ${CLOUD}/32 dev lo`);
    for (const send of this.#withheld ?? []) send();
    this.#withheld = undefined;
    this.heard.clear();
  }

  loseRoute(): void {
    this.#hangUp();
    execSync(`ip address delete ${CLOUD}/32 dev lo`);
  }

  /** Open connections learn nothing of it. */
  dropPackets(): void {
    execSync(`ip route add ${CLOUD} dev sink && ip address delete ${CLOUD}/32 dev lo`);
  }

  silenceNameServer(): void {
    this.#withheld = [];
    this.unanswered.length = 0;
    this.#hangUp();
  }

  close(): void {
    this.#hangUp();
    for (const server of [this.#names, this.#mqtt, this.#http]) server.close();
  }

  #hangUp(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  /** RFC 1035, section 4.1. */
  #answer(query: Buffer, { port, address }): void {
    const end = query.indexOf(0, 12) + 5;
    const type = query.readUInt16BE(end - 4);
    const data = Buffer.from(ADDRESSES.get(type), "hex");
    const record = Buffer.from([0xc0, 12, 0, type, 0, 1, 0, 0, 0, 0, 0, data.length, ...data]);
    const counts = Buffer.from("81800001000100000000", "hex");
    const answer = Buffer.concat([query.subarray(0, 2), counts, query.subarray(12, end), record]);
    const send = () => this.#names.send(answer, port, address);
    if (this.#withheld === undefined) return send();
    this.#withheld.push(send);
    if (type === 1) this.unanswered.push(query.toString("latin1", 13, 13 + query[12]));
  }
}

function replace(path: string, text: string): void {
  const file = Deno.makeTempFileSync();
  Deno.writeTextFileSync(file, text);
  execSync(`mount --bind ${file} ${path}`);
  Deno.removeSync(file);
}
