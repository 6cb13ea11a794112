import { reviewConsumers } from "../revocation.ts";
import { packetTrace } from "../../broker/diagnostics/trace.ts";
import type { DisconnectReason } from "../../broker/presence/reports.ts";
import { traceMethod } from "./tracing.ts";
import type { ByteLink } from "../../listeners/byte_link.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { BlockedPublisher } from "./blocked_publisher.ts";
import type { AmqpChannel } from "../channel/channel.ts";
import type { ChannelLink } from "../channel/link.ts";
import { type Closable, Closing } from "./closing.ts";
import { AmqpChannels } from "../channel/channels.ts";
import { RoundRobin } from "../channel/round_robin.ts";
import type { PartialBytes } from "../channel/content.ts";
import type { AmqpConnectionContext } from "./context.ts";
import { Heartbeats } from "./heartbeats.ts";
import { Handshake, type HandshakeEvents } from "./handshake.ts";
import { type FrameConsumer, Inbound } from "./inbound.ts";
import { Intake } from "./intake.ts";
import type { Publishing } from "../publishing/publishing.ts";
import { type AmqpRefusal, isRefusal, refuse, Reply, replyText } from "../reply.ts";
import { PublishPace } from "./publish_pace.ts";
import { Outbound } from "./outbound.ts";
import type { TuneOffer } from "./tuning.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { WireFault } from "../wire/fault.ts";
import { FrameType } from "../wire/frames.ts";
import {
  type Arguments,
  formOf,
  type Method,
  type MethodName,
  readMethod,
} from "../wire/methods.ts";
import { FieldReader } from "../wire/reader.ts";
import type { FieldTable } from "../wire/table.ts";
import { MemoryPace } from "./memory_pace.ts";
import { admitsAmqpReceiver, NO_AMQP_MEMORY } from "../memory_use.ts";
import { userOf } from "../owner.ts";

/**
 * The limit for a connection's partly received messages, as a multiple of the maximum message size.
 */
const LARGEST_CONTENTS_AT_ONCE = 2;
const LEAST_PARTIAL_BYTES = 16 * 1024 * 1024;

const DISCONNECT_REASONS: Readonly<Record<number, DisconnectReason>> = {
  [Reply.ConnectionForced]: "kicked",
  [Reply.AccessRefused]: "not_authorized",
  [Reply.NotAllowed]: "not_authorized",
};

/** A basic.publish that arrived during a block. It is handled first when reading resumes. */
interface Held {
  readonly channel: AmqpChannel;
  readonly method: Method;
  readonly bytes: number;
}

/**
 * One AMQP connection. It passes each frame to the handshake or to a channel.
 *
 * For backpressure, it stops reading from the socket while:
 *
 * - too many of its publishes wait for storage
 * - storage is full, failing or overloaded
 * - the client has reached a rate limit
 * - the broker is near its memory limit
 * - the client does not read the broker's replies
 */
export class AmqpConnection implements FrameConsumer, ChannelLink, HandshakeEvents, Closable {
  /** The default host until connection.open is accepted. */
  host: VirtualHost;
  publishing: Publishing;
  readonly partial: PartialBytes;
  readonly memoryPace: MemoryPace;
  readonly consumers = { count: 0 };
  /** It is set when the connection opens. */
  orderKey!: symbol;
  mayHaveSettled = false;
  readonly maxMessageBytes: number;
  readonly maxUnacked: number;
  readonly consumerTimeoutMs: number | undefined;
  readonly roundRobin: RoundRobin;
  readonly address: string;
  readonly #closing: Closing;
  readonly #handshake: Handshake;
  #handshakeTimer: Timer | undefined;
  agreed: TuneOffer;
  readonly outbound: Outbound;
  readonly #inbound: Inbound;
  readonly #reader = new FieldReader();
  readonly channels: AmqpChannels;
  readonly #intake: Intake;
  /** The method being handled, which connection.close names if the frame causes an error. */
  #offender: MethodName | undefined;
  /** A login or a close in progress. The next frame is not decoded until it settles. */
  #busy: Promise<void> | undefined;
  #held: Held | undefined;
  readonly #blocked: BlockedPublisher;
  /** The broker has stopped reading, because the client is not reading what the broker sends. */
  #waitsForRoom = false;
  #heartbeats: Heartbeats | undefined;
  #pace: PublishPace | undefined;
  #opened = false;
  #fellSilent = false;
  /** The monotonic time at which connection.open-ok was sent. */
  openedAt = 0;
  /** Set when the connection has closed. Requests that had arrived may still write until it resolves. */
  lastRequests: Promise<unknown> | undefined;
  #closed!: () => void;
  readonly closed = new Promise<void>((resolve) => this.#closed = resolve);

  constructor(
    private readonly context: AmqpConnectionContext,
    link: ByteLink,
    arrival: { readonly address: string; readonly proved?: string },
  ) {
    const { host, clock, access, offer } = context;
    this.host = host;
    this.publishing = context.publishingOf(host);
    this.maxMessageBytes = context.maxMessageBytes;
    this.maxUnacked = context.maxUnacked;
    this.consumerTimeoutMs = context.consumerTimeoutMs;
    this.roundRobin = new RoundRobin(host);
    this.address = arrival.address;
    this.agreed = offer;
    this.#intake = new Intake(context.publishBatch);
    const most = Math.max(LEAST_PARTIAL_BYTES, context.maxMessageBytes * LARGEST_CONTENTS_AT_ONCE);
    this.partial = { bytes: 0, most };
    this.outbound = new Outbound(
      link,
      clock,
      context.outboundHighWater,
      {
        room: () => this.channels.wake(),
        taken: (bytes) => {
          host.counters.bytesSent += bytes;
          // A client that is busy reading a full output is alive, even if no heartbeat arrives.
          if (this.#waitsForRoom || this.outbound.full) this.#heartbeats?.heard();
        },
        failed: () => this.cut(),
      },
    );
    this.outbound.frames.traced = (channel, name, args) => this.#trace("out", channel, name, args);
    this.#closing = new Closing(this, link);
    this.#inbound = new Inbound(link, this);
    this.channels = new AmqpChannels(this);
    this.#blocked = new BlockedPublisher(
      host.alarm,
      (reason) => {
        if (!this.#running) return;
        if (reason === undefined) this.write("connection.unblocked", {});
        else this.write("connection.blocked", { reason });
      },
      () => this.#intake.wake(),
    );
    const { timers } = host;
    this.memoryPace = new MemoryPace({
      name: this.name,
      provider: host.provider,
      tell: (reason) => this.#blocked.memoryShort(reason),
      wake: () => this.#intake.wake(),
      refuse: () => this.raise(NO_AMQP_MEMORY, "basic.publish"),
    }, timers);
    const { proved } = arrival;
    this.#handshake = new Handshake({ access, offer, proved, timers }, this);
    this.#handshakeTimer = timers.after(context.handshakeTimeoutMs, () => {
      this.#log("an AMQP client did not complete its handshake in time", "info");
      this.#handshake.abandon();
    });
    host.counters.connections++;
  }

  // ------------------------------------------------------------------------------------------ reading

  /** Serves the connection until it ends. The promise never rejects. */
  async run(): Promise<void> {
    try {
      await this.#inbound.run();
    } catch (error) {
      this.internalError(error);
    }
    this.#finish();
  }

  get ended(): boolean {
    return this.#closing.state === "ended";
  }

  heard(): void {
    this.#closing.heard();
    this.#heartbeats?.heard();
  }

  countRead(bytes: number): Promise<void> | undefined {
    this.host.counters.bytesReceived += bytes;
    return this.memoryPace.read(bytes);
  }

  resting(): void {
    if (!this.#waitsForRoom) this.#heartbeats?.pause();
  }

  beforeNextFrame(): Promise<void> | undefined {
    if (this.#busy !== undefined) return this.#busy;
    const blocked = this.#held !== undefined && !this.#admitsPublish();
    return blocked ? this.#intake.paused() : undefined;
  }

  #admitsPublish(): boolean {
    if (this.memoryPace.blocked && this.#mayWaitForMemory) return false;
    return this.host.alarm.reason === undefined && this.#pace!.admits();
  }

  /**
   * Whether the broker may stop reading from this connection while memory is short. True for a
   * client that does nothing but publish, without publisher confirms.
   *
   * The broker keeps reading from all other clients, and refuses their publishes instead:
   *
   * - A client that uses confirms can be told of the refusal with a nack.
   * - Other clients may send an acknowledgement or a commit, which frees memory.
   */
  get #mayWaitForMemory(): boolean {
    return this.consumers.count === 0 && this.partial.bytes === 0 && this.channels.onlyPublish;
  }

  goOn(): void {
    const held = this.#held;
    this.#held = undefined;
    if (held !== undefined && this.#running) held.channel.method(held.method, held.bytes);
  }

  beforeNextRead(): Promise<void> | undefined {
    const room = this.outbound.untilRoomForReplies();
    this.#waitsForRoom = room !== undefined;
    if (room === undefined && this.memoryPace.waits) return this.#intake.paused();
    return room ?? this.#intake.untilRoom(this.publishing, this.host.provider);
  }

  waits(steps: number, bytes: number): void {
    this.#intake.waits(steps, bytes);
  }

  // --------------------------------------------------------------------------------------- frame sink

  greeted(): boolean {
    this.#handshake.greet();
    return true;
  }

  wrongProtocol(): void {
    this.#log("refused a peer that does not speak AMQP 0-9-1", "info");
    this.outbound.frames.protocolHeader();
    this.#closing.end();
  }

  frame(type: number, channel: number, bytes: Uint8Array, start: number, end: number): boolean {
    const reader = this.#reader;
    reader.begin(bytes, start, end);
    if (this.ended) return false;
    if (!this.#running) {
      if (type === FrameType.Method && channel === 0) this.#closing.method(reader);
      return !this.ended;
    }
    this.#offender = undefined;
    try {
      this.#frame(type, channel, reader);
    } catch (error) {
      if (!(error instanceof WireFault)) throw error;
      this.raise(refuse(error.code, error.detail), this.#offender);
    }
    return this.#busy === undefined && this.#held === undefined && this.#running;
  }

  undecodable({ code, detail }: WireFault): void {
    this.raise(refuse(code, detail), undefined);
  }

  closeOk(): void {
    this.#closing.end();
  }

  #frame(type: number, channel: number, reader: FieldReader): void {
    if (type === FrameType.Method) {
      const bytes = reader.end - reader.at;
      const method = readMethod(reader);
      this.#offender = method.method;
      if (packetTrace.on) this.#trace("in", channel, method.method, method);
      if (channel === 0) this.#onConnectionMethod(method);
      else this.#onChannelMethod(channel, method, bytes);
    } else if (type === FrameType.Heartbeat) {
      if (channel !== 0) this.#invalid(`a heartbeat on channel ${channel}`);
      if (reader.at !== reader.end) {
        throw new WireFault(Reply.FrameError, "a heartbeat with a payload");
      }
    } else {
      if (!this.#opened) this.#handshake.outOfOrder("content");
      if (channel === 0) throw new WireFault(Reply.UnexpectedFrame, "content on channel 0");
      const to = this.channels.get(channel, "content");
      if (to.takesContent) this.#offender = "basic.publish";
      if (type === FrameType.Body) this.#pace!.read(reader.end - reader.at);
      if (type === FrameType.Header) to.header(reader);
      else to.body(reader.bytes, reader.at, reader.end);
    }
  }

  get #running(): boolean {
    return this.#closing.state === "open";
  }

  #invalid(detail: string): never {
    throw new WireFault(Reply.CommandInvalid, detail);
  }

  #onChannelMethod(number: number, method: Method, bytes: number): void {
    if (method.method.startsWith("connection.")) {
      this.#invalid(`${method.method} on channel ${number}`);
    }
    if (!this.#opened) this.#handshake.outOfOrder(method.method);
    if (method.method === "channel.open") return this.channels.open(number);
    const channel = this.channels.get(number, method.method);
    if (method.method === "basic.publish" && !this.#admitsPublish()) {
      // Pause reading at this frame until publishes are accepted again.
      this.#held = { channel, method, bytes };
    } else channel.method(method, bytes);
  }

  channelClosed(number: number): void {
    this.channels.closed(number);
  }

  // ---------------------------------------------------------------------------------------- channel 0

  #onConnectionMethod(method: Method): void {
    const { method: name } = method;
    if (name === "connection.close") {
      this.context.broker.presence?.disconnected(this, "normal");
      return this.#isBusy(this.#closing.byClient());
    }
    if (!name.startsWith("connection.")) {
      throw new WireFault(Reply.ChannelError, `${name} on channel 0`);
    }
    if (formOf(name).from === "server") this.#invalid(`${name} is not a method of clients`);
    if (!this.#opened) this.#isBusy(this.#handshake.method(method));
    else if (name === "connection.update-secret") this.#isBusy(this.#renew(method.newSecret));
    else throw new WireFault(Reply.ChannelError, `${name} on an open connection`);
  }

  /** Renews an expiring login. The rights of the new one hold before the client gets its answer. */
  async #renew(secret: Uint8Array): Promise<void> {
    const before = this.user;
    const refusal = await this.#handshake.renew(secret, () => !this.#running) ??
      this.host.permissions.toOpen(this.user);
    if (refusal !== undefined) return this.raise(refusal, "connection.update-secret");
    if (!this.#running) return;
    if (this.user !== before && this.consumers.count > 0) reviewConsumers(this.host);
    this.write("connection.update-secret-ok", {});
  }

  #isBusy(work: Promise<void> | undefined): void {
    this.#busy = work?.finally(() => this.#busy = undefined);
  }

  // ---------------------------------------------------------------------------------------- handshake

  get over(): boolean {
    return this.#opened || !this.#running;
  }

  refusedLogin(user: string, why: string, detail: string, cause?: string): void {
    const { listener } = this.context;
    this.host.refusals.add(
      { address: this.address, claimedUser: user },
      refuse(Reply.AccessRefused, detail),
    );
    this.host.log.warn("refused an AMQP login", {
      user,
      listener,
      address: this.address,
      why,
      cause,
    });
  }

  tuned(tuned: TuneOffer): void {
    this.agreed = tuned;
    this.channels.most = tuned.channelMax;
    this.#inbound.maximumPayload = tuned.frameMax;
    this.outbound.frames.frameMax = tuned.frameMax;
  }

  enter(vhost: string): AmqpRefusal | undefined {
    const host = this.context.hosts.open(vhost, this.user);
    if (isRefusal(host)) return host;
    this.host = host;
    this.publishing = this.context.publishingOf(host);
    return undefined;
  }

  opened(): void {
    this.#handshakeTimer?.cancel();
    this.#handshakeTimer = undefined;
    this.#opened = true;
    const { order } = this.context.broker.publisher.destinations.broadcast;
    const origin = `${this.address.replace(/:\d+$/, "")} ${this.userName}`;
    this.orderKey = order.takeKey(origin);
    void this.closed.then(() => order.leaveKey(origin, this.orderKey));
    this.openedAt = this.context.clock.monotonic();
    this.host.connections.add(this);
    this.context.broker.presence?.amqpConnected(this);
    this.#pace = new PublishPace(
      this.context.rates,
      this.user,
      this.host,
      () => this.#intake.wake(),
    );
    const { heartbeat } = this.agreed;
    if (heartbeat > 0) {
      this.#heartbeats = new Heartbeats(heartbeat, this.context.clock, this.host.timers, {
        lastWriteAt: () => this.outbound.lastWriteAt,
        send: () => {
          this.outbound.frames.heartbeat();
          this.outbound.schedule();
        },
        silent: () => {
          this.#log("dropped an AMQP connection that missed its heartbeats", "warn");
          this.context.broker.presence?.disconnected(this, "keepalive_timeout");
          this.#fellSilent = true;
          this.cut();
        },
      });
    }
    this.#blocked.join(this.#handshake.capabilities.connectionBlocked);
    this.#log("an AMQP client connected", "info");
    if (!admitsAmqpReceiver("connection", this.name)) this.raise(NO_AMQP_MEMORY, undefined);
  }

  get name(): string {
    return `${this.address} -> ${this.context.listener}`;
  }

  /** The user's name alone. `user` may also hold the source and the rights of the login. */
  get userName(): string {
    return userOf(this.user);
  }

  get listener(): string {
    return this.context.listener;
  }

  /** The name from the client's properties, or empty. */
  get givenName(): string {
    return this.#handshake.name;
  }

  get clientProperties(): FieldTable {
    return this.#handshake.clientProperties;
  }

  get blocked(): boolean {
    return this.#held !== undefined;
  }

  get user(): string {
    return this.#handshake.user;
  }

  // ------------------------------------------------------------------------------------------ closing

  raise(refusal: AmqpRefusal, method: MethodName | undefined): void {
    if (!this.#running) return;
    const text = replyText(refusal);
    const reason = DISCONNECT_REASONS[refusal.code] ?? "internal_error";
    this.context.broker.presence?.disconnected(this, reason, text);
    this.host.counters.refused.add(refusal.code);
    // `refusedLogin` has recorded a refused login, because not every client gets an exception.
    if (this.#opened || refusal.code !== Reply.AccessRefused) {
      this.host.refusals.add(this, refusal, method);
    }
    this.host.log.warn("closed an AMQP connection", {
      user: userOf(this.user),
      listener: this.context.listener,
      address: this.address,
      code: refusal.code,
      reason: text,
    });
    void this.#closing.byException(refusal, method);
  }

  stopWaiting(): void {
    this.host.connections.delete(this);
    this.#handshakeTimer?.cancel();
    this.#heartbeats?.stop();
    this.#pace?.stop();
    this.memoryPace.stop();
    this.#blocked.leave();
    this.#held = undefined;
    this.#intake.wake();
  }

  internalError(error: unknown): void {
    this.host.log.error("an AMQP connection ended on an internal error", {
      user: userOf(this.user),
      listener: this.context.listener,
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
    this.raise(refuse(Reply.InternalError, "internal error"), undefined);
  }

  /**
   * Closes the connection because the broker is stopping or the login is no longer valid. The
   * client gets connection.close and a short time to reply.
   */
  stop(lapse?: string): void {
    const why = lapse ?? "the broker is stopping";
    if (lapse !== undefined) {
      this.context.broker.presence?.disconnected(this, "not_authorized", why);
    }
    if (this.#closing.state === "lingering") this.#closing.end();
    else if (!this.over) this.#handshake.abandon();
    else this.raise(refuse(Reply.ConnectionForced, why), undefined);
  }

  cut(): void {
    this.#closing.cut();
  }

  #finish(): void {
    this.context.broker.presence?.disconnected(this, "tcp_closed");
    this.#closing.end();
    this.channels.lost(this.#fellSilent ? "cut" : "closed");
    this.lastRequests = this.channels.clear();
    this.outbound.giveBackUnwritten();
    this.host.counters.connections--;
    if (this.#opened) this.#log("an AMQP client disconnected", "info");
    this.#closed();
  }

  #trace(direction: "in" | "out", channel: number, type: MethodName, args: object): void {
    const address = this.address;
    const user = userOf(this.user);
    traceMethod({ address, user, name: this.#handshake.name }, direction, channel, type, args);
  }

  #log(message: string, level: "info" | "warn"): void {
    this.host.log[level](message, {
      user: userOf(this.user),
      listener: this.context.listener,
      address: this.address,
      name: this.#handshake.name === "" ? undefined : this.#handshake.name,
    });
  }

  // ------------------------------------------------------------------------------- what channels need

  get claimedUser(): string {
    return userOf(this.user) || this.#handshake.givenUser;
  }

  get cancelNotify(): boolean {
    return this.#handshake.capabilities.consumerCancelNotify;
  }

  get open(): boolean {
    return this.#running || this.#closing.state === "closing";
  }

  get congested(): boolean {
    return !this.#running || this.outbound.congested;
  }

  write<N extends MethodName>(name: N, args: Arguments<N>): void {
    this.outbound.frames.method(0, name, args);
    this.outbound.schedule();
  }
}
