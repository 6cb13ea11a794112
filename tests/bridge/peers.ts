/** What stands at the far end of a bridge in place of a broker, or in front of one. */
import { Buffer } from "node:buffer";
import { connect, createServer, type Server, type Socket } from "node:net";
import mqtt, { type IPublishPacket, type Packet } from "mqtt-packet";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { lineOf } from "./sites.ts";

/** Connects `near` with a port on loopback, in both directions. */
export function relay(near: Socket, port: number): void {
  const far = connect(port, "127.0.0.1");
  for (const [from, into] of [[near, far], [far, near]]) {
    from.on("data", (bytes) => into.write(bytes)).on("error", () => {})
      .on("close", () => into.destroy());
  }
}

export function listening(server: Server): { port: number } & Disposable {
  const port = freePort();
  server.listen(port, "127.0.0.1");
  return { port, [Symbol.dispose]: () => void server.close() };
}

abstract class Listener implements Disposable {
  readonly port = freePort();
  readonly sockets = new Set<Socket>();
  /** While false, every connection is closed at once. */
  open = true;
  readonly #server = createServer((socket) => {
    this.hold(socket);
    if (this.open) this.serve(socket);
    else socket.destroy();
  }).listen(this.port, "127.0.0.1");

  get isListening(): boolean {
    return this.#server.listening;
  }

  protected abstract serve(socket: Socket): void;

  protected hold(socket: Socket): Socket {
    this.sockets.add(socket);
    // Resets are what these tests make.
    return socket.setNoDelay(true).on("error", () => {})
      .on("close", () => this.sockets.delete(socket));
  }

  cut(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.cut();
  }
}

/** A link on loopback that can be cut, and whose sockets can be paused, deafened or half-closed. */
export class BadLink extends Listener {
  /** The bytes that have crossed in both directions. */
  bytes = 0;
  /** The reads in which they came. */
  segments = 0;
  /** The writes that the link holds back: `up` towards the target, and `down` from the target. */
  readonly #held: { up?: (() => void)[]; down?: (() => void)[] } = {};

  /** @param roundTripMs the delay that the link adds to a round trip */
  constructor(private readonly target: { readonly port: number }, public roundTripMs = 0) {
    super();
  }

  protected serve(near: Socket): void {
    const far = this.hold(connect(this.target.port, "127.0.0.1"));
    for (const [from, into] of [[near, far], [far, near]]) {
      from.on("close", () => into.destroy()).on("data", (bytes) => {
        const write = () => into.writable && into.write(bytes);
        this.bytes += bytes.length;
        this.segments++;
        const held = this.#held[from === near ? "up" : "down"];
        if (held !== undefined) held.push(write);
        else if (this.roundTripMs === 0) write();
        else setTimeout(write, this.roundTripMs / 2);
      });
    }
  }

  /** Holds back the bytes of one direction. Returns a function that lets the bytes pass. */
  stall(way: "up" | "down"): () => void {
    const writes: (() => void)[] = this.#held[way] = [];
    return () => {
      this.#held[way] = undefined;
      for (const write of writes) write();
    };
  }
}

/** A server on another project's codec, which does what a test says. */
export class ScriptedPeer extends Listener {
  readonly packets: Packet[] = [];
  connack: object = {};
  highestLevel = 5;
  answersPings = true;
  /** The reason code for a PUBLISH; undefined leaves it unanswered. */
  onPublish: (packet: IPublishPacket) => number | undefined = () => 0;
  onSubscribe: (filter: string) => number = () => 1;
  /** To the newest connection. */
  send: (packet: object) => void = () => {};

  protected serve(socket: Socket): void {
    let protocolVersion = 4;
    const send = (packet: object) =>
      socket.write(mqtt.generate(packet as Packet, { protocolVersion }));
    const parser = mqtt.parser().on("packet", (packet: Packet) => {
      if (socket.destroyed) return;
      this.packets.push(packet);
      if (packet.cmd === "connect") {
        if (packet.protocolVersion! > this.highestLevel) {
          return send({ cmd: "connack", returnCode: 1 });
        }
        protocolVersion = packet.protocolVersion!;
        this.send = send;
      }
      const answer = this.#answer(packet);
      if (answer !== undefined) send({ messageId: packet.messageId, ...answer });
    });
    socket.on("data", (bytes) => parser.parse(Buffer.from(bytes)));
  }

  #answer(packet: Packet): object | undefined {
    switch (packet.cmd) {
      case "connect":
        return {
          cmd: "connack",
          returnCode: 0,
          reasonCode: 0,
          sessionPresent: true,
          ...this.connack,
        };
      case "subscribe":
        return { cmd: "suback", granted: [this.onSubscribe(packet.subscriptions[0].topic)] };
      case "unsubscribe":
        return { cmd: "unsuback", granted: [0] };
      case "pingreq":
        return this.answersPings ? { cmd: "pingresp" } : undefined;
      case "pubrel":
        return { cmd: "pubcomp" };
      case "publish": {
        const reasonCode = this.onPublish(packet);
        if (reasonCode === undefined || packet.qos === 0) return undefined;
        return { cmd: packet.qos === 1 ? "puback" : "pubrec", reasonCode };
      }
    }
  }

  all<T extends Packet["cmd"]>(cmd: T) {
    return this.packets.filter((each) => each.cmd === cmd) as Extract<Packet, { cmd: T }>[];
  }

  /** All packets of a kind, once there are `count`. */
  got<T extends Packet["cmd"]>(cmd: T, count: number) {
    return until(`${count} of ${cmd}`, () => this.all(cmd).length >= count && this.all(cmd));
  }

  /** All that was published, once each of `lines` was. */
  upTo(lines: readonly string[]): Promise<string[]> {
    return until(`${lines.at(-1)}`, () => {
      const heard = this.all("publish").map(lineOf);
      return new Set(heard).isSupersetOf(new Set(lines)) && heard;
    });
  }

  deliver(messageId: number, topic: string, payload: string, more: object = {}): void {
    this.send({ cmd: "publish", qos: 1, messageId, topic, payload, ...more });
  }
}
