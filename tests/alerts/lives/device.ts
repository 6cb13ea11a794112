/** A simulated device. It acts over real sockets, and remembers what has really happened to it. */
import type { ConnectOptions, PublishOptions } from "../../support/mqtt_bytes.ts";
import { WireClient } from "../../support/wire.ts";
import type { Life, Move, Trouble } from "./history.ts";
import { COLD, type GatewayAndCentre, HOT } from "./site.ts";

/** The site, and what it goes through at present. */
export interface Scene {
  site: GatewayAndCentre;
  round: number;
  trouble: Trouble;
  /** Counts the moments of all devices. */
  moments: number;
}

export interface Moment {
  readonly order: number;
  /** The true time. */
  readonly at: number;
  readonly round: number;
  readonly trouble: Trouble;
  /** True if the device's clock had restarted and was not set since. */
  readonly isClockUnset: boolean;
}

export interface Connection {
  readonly opened: Moment;
  /** When the device last sent a packet on it. */
  heard: Moment;
  /** When and how it ended for the broker. A half-open link has not ended yet. */
  ended?: Moment & { readonly by: "loss" | "takeover" | "restart" | "DISCONNECT" | "removal" };
}

export interface Reading {
  readonly value: number;
  readonly sent: Moment;
}

interface Link {
  readonly connection: Connection;
  readonly socket: Deno.TcpConn;
  readonly client: WireClient;
}

/** A clock may be behind, but the broker distrusts one that is ahead. */
const BEHIND_MS = 500;

export abstract class Device<L extends Life = Life> implements Disposable {
  readonly connections: Connection[] = [];
  /** The true temperatures that it has reported. */
  readonly readings: Reading[] = [];
  isRemoved = false;
  #link: Link | undefined;
  #halfOpen: Link[] = [];
  /** True while it runs, but a restart of the gateway has cut it off. */
  #isCutOff = false;
  /** What its clock lacks. */
  #offset = 0;
  #lastTime = 0;

  constructor(readonly life: L, readonly name: string, protected readonly scene: Scene) {}

  protected abstract login(): ConnectOptions;
  /** Publishes what follows a CONNECT. */
  protected abstract announce(): Promise<void>;
  protected abstract report(value: number): Promise<void>;
  /** Makes a move that only its kind of device has. */
  protected abstract makeOwn(move: Move): Promise<void>;

  get reading(): Reading | undefined {
    return this.readings.at(-1);
  }

  get isConnected(): boolean {
    return this.#link !== undefined;
  }

  async make(move: Move | undefined): Promise<void> {
    if (this.isRemoved) return;
    if (this.#isCutOff) {
      this.#isCutOff = false;
      if (move === "dies" || move === "hangs") return;
      if (move !== "boots") await this.#connect();
    }
    switch (move) {
      case undefined:
        return;
      case "boots":
        this.#hang();
        this.#restartClock();
        return await this.#connect();
      case "hangs while connecting":
        this.#hang();
        await this.#open();
        return this.#hang();
      case "hangs":
        return this.#hang();
      case "dies":
        return await this.#end(this.#takeLink(), "loss");
      case "leaves":
        return await this.#end(this.#takeLink(), "DISCONNECT");
      case "is noticed":
        return this.hasKeepAlive ? await this.#end(this.#halfOpen.shift(), "loss") : undefined;
      case "sets its clock":
        this.#offset = 0;
        return;
      case "reports heat":
      case "reports cold":
        return this.isConnected
          ? await this.report(move === "reports heat" ? HOT : COLD)
          : undefined;
      default:
        return await this.makeOwn(move);
    }
  }

  get hasKeepAlive(): boolean {
    return this.life.kind === "node" || this.life.hasKeepAlive;
  }

  /** Sends the PINGREQ with which a quiet device keeps its connection. */
  async ping(): Promise<void> {
    if (this.#link === undefined) return;
    await this.#link.client.pingreq();
    await this.#link.client.expectPingresp();
    this.#link.connection.heard = this.moment();
  }

  /** Notes that the gateway has closed all its connections. */
  cutOff(by: "restart" | "removal"): void {
    this.#isCutOff = by === "restart" && this.isConnected;
    this.isRemoved ||= by === "removal";
    this.#hang();
    for (const link of this.#halfOpen.splice(0)) this.#close(link, by);
  }

  [Symbol.dispose](): void {
    this.cutOff("removal");
  }

  moment(): Moment {
    const { round, trouble } = this.scene;
    const at = this.scene.site.time;
    return { order: ++this.scene.moments, at, round, trouble, isClockUnset: this.#offset !== 0 };
  }

  /** Reads the device's own clock, which never shows a time twice. */
  protected time(): number {
    this.#lastTime = Math.max(this.#lastTime + 1, this.scene.site.now() - BEHIND_MS);
    return this.#lastTime - this.#offset;
  }

  /** Returns when the gateway has handled the message. Nothing that it refuses is sent again. */
  protected async publish(message: PublishOptions): Promise<Moment> {
    const { client, connection } = this.#link!;
    await client.publish({ ...message, packetId: message.qos ? 1 : undefined });
    if (message.qos) await client.expect("puback");
    await this.ping();
    return connection.heard;
  }

  #restartClock(): void {
    const { clock } = this.life;
    if (clock === "keeps" || this.connections.length === 0) return;
    this.#offset = 0;
    // Each boot takes another time, since a birth that equals an earlier one is taken for its copy.
    this.#offset = this.time() - Date.UTC(clock, 0, 1, 0, 50 - this.connections.length);
  }

  async #connect(): Promise<void> {
    await this.#open();
    await this.announce();
  }

  async #open(): Promise<void> {
    const isFixed = this.life.clientIds === "fixed";
    const socket = await Deno.connect({ hostname: "127.0.0.1", port: this.scene.site.port });
    socket.setNoDelay(true);
    const client = WireClient.over(socket);
    await client.connect({
      clientId: isFixed ? this.name : `${this.name}-${this.connections.length}`,
      // The history says when a Keep Alive runs out.
      keepAlive: this.hasKeepAlive ? 3_600 : 0,
      ...this.login(),
    });
    await client.expectConnack();
    if (isFixed) { for (const link of this.#halfOpen.splice(0)) this.#close(link, "takeover"); }
    const opened = this.moment();
    this.#link = { connection: { opened, heard: opened }, socket, client };
    this.connections.push(this.#link.connection);
  }

  #takeLink(): Link | undefined {
    const link = this.#link;
    this.#link = undefined;
    return link;
  }

  #hang(): void {
    if (this.#link !== undefined) this.#halfOpen.push(this.#takeLink()!);
  }

  /** Returns when the gateway has closed its side too. */
  async #end(link: Link | undefined, by: "loss" | "DISCONNECT"): Promise<void> {
    if (link === undefined) return;
    if (by === "DISCONNECT") await link.client.disconnect();
    else {
      await link.socket.closeWrite();
      await link.client.expectClose();
    }
    this.#close(link, by);
  }

  #close({ client, connection }: Link, by: NonNullable<Connection["ended"]>["by"]): void {
    client.close();
    connection.ended = { ...this.moment(), by };
  }
}
