/** A relay for one MQTT client, which follows its QoS 2 exchanges and can lose its answers. */
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import type { Level } from "../../support/mqtt_bytes.ts";
import { parseServerPacket } from "../../support/mqtt_server_packets.ts";
import { freePort } from "../../support/ports.ts";

const PUBCOMP = 0x70;

/** Calls `take` with each whole packet that comes from `socket`, and with the size of its header. */
function onPackets(socket: Socket, take: (packet: Buffer, header: number) => void): void {
  let rest = Buffer.alloc(0);
  socket.on("data", (bytes: Buffer) => {
    for (rest = Buffer.concat([rest, bytes]);;) {
      const header = 1 + rest.findIndex((byte, at) => at > 0 && byte < 128);
      if (header === 0) return;
      const size = header +
        rest.subarray(1, header).reduceRight((length, byte) => length * 128 + byte % 128, 0);
      if (rest.length < size) return;
      take(rest.subarray(0, size), header);
      rest = rest.subarray(size);
    }
  });
}

export class WatchingRelay implements Disposable {
  readonly port = freePort();
  /** The identifiers of which the client has got the PUBLISH, and no PUBREL yet. */
  readonly held = new Set<number>();
  /** The identifiers of which it has got the PUBREL, and not answered it. */
  readonly unanswered = new Set<number>();
  unknownPubrels = 0;
  connections = 0;
  subscriptions = 0;
  /** While it is set, nothing passes from the client, and new connections wait. */
  #withholding: PromiseWithResolvers<void> | undefined;
  readonly #sockets: Socket[] = [];
  readonly #server = createServer({ noDelay: true }, (near) => this.#serve(near));

  private constructor(private readonly brokerPort: number, private readonly level: Level) {}

  static async open(brokerPort: number, level: Level): Promise<WatchingRelay> {
    const relay = new WatchingRelay(brokerPort, level);
    await once(relay.#server.listen(relay.port, "127.0.0.1"), "listening");
    return relay;
  }

  withhold(): void {
    this.#withholding = Promise.withResolvers();
  }

  pass(): void {
    this.#withholding?.resolve();
    this.#withholding = undefined;
  }

  async #serve(near: Socket): Promise<void> {
    this.#sockets.push(near.on("error", () => near.destroy()));
    await this.#withholding?.promise;
    if (near.destroyed) return;
    this.connections++;
    const far = connect({ host: "127.0.0.1", port: this.brokerPort, noDelay: true });
    this.#sockets.push(far.on("error", () => far.destroy()));
    near.on("close", () => far.destroy());
    far.on("close", () => near.destroy());
    onPackets(near, (bytes, header) => {
      if (this.#withholding !== undefined) return;
      if (bytes[0] === PUBCOMP) this.unanswered.delete(bytes.readUInt16BE(header));
      far.write(bytes);
    });
    onPackets(far, (bytes) => {
      const { packet } = parseServerPacket(bytes, this.level)!;
      if (packet.type === "suback") this.subscriptions += packet.reasonCodes.length;
      else if (packet.type === "publish" && packet.qos === 2) this.held.add(packet.packetId);
      else if (packet.type === "pubrel") {
        this.unanswered.add(packet.packetId);
        if (!this.held.delete(packet.packetId)) this.unknownPubrels++;
      }
      near.write(bytes);
    });
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
