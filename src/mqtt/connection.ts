import type { BorrowedDelivery, CloseReason } from "../broker/session/link.ts";
import { Reason, type ReasonCode, type Refusal } from "../broker/refusals/reason.ts";
import { refusedConnection } from "../broker/refusals/refusing.ts";
import type { Session } from "../broker/session/session.ts";
import type { DisconnectCause } from "../broker/lifecycle/sessions.ts";
import { packetTrace } from "../broker/diagnostics/trace.ts";
import { errorText } from "../platform/log/log.ts";
import { OrderedAnswers } from "./answers.ts";
import { acceptance, shortened, withGaps } from "./connack.ts";
import { type MalformedPacket, OversizePacket } from "./codec/fault.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import {
  decideConnect,
  type MqttConnectionContext,
  type NewConnection,
  type Rejection,
  type Welcome,
} from "./handshake.ts";
import { KeepAlive } from "./keep_alive.ts";
import { type OutputOwner, OutputQueue } from "./output_queue.ts";
import { WebSocketLink } from "./listeners/web_socket_link.ts";
import {
  type ConnectPacket,
  type DisconnectPacket,
  type InboundPacket,
  PacketType,
} from "./packet.ts";
import { Pacing } from "./pacing.ts";
import { type PacketHandler, PacketInput } from "./reading.ts";
import { type Requester, Requests } from "./requests.ts";
import { returnCode } from "./return_codes.ts";
import { traceReceived } from "./tracing.ts";
import { PLAIN_MQTT, type Wire } from "./dialect.ts";
import type { MqttCore } from "./core.ts";

const TAKEN_OVER: CloseReason = {
  code: Reason.SessionTakenOver,
  reason: "the client id connected elsewhere",
};
const SILENT: CloseReason = {
  code: Reason.KeepAliveTimeout,
  reason: "no packet within 1.5 times the Keep Alive",
};
const NOT_ENDED: CloseReason = {
  code: Reason.ImplementationSpecificError,
  reason: "the session that this one replaces could not be ended; connect again",
};

const NO_CONNACK_FITS: Refusal = {
  code: Reason.PacketTooLarge,
  reason: "the CONNACK is larger than the client's Maximum Packet Size",
};

const LOST: DisconnectCause = { kind: "lost" };
const CUT: DisconnectCause = { kind: "lost", isCut: true };

/** The client is alive, so its Will is discarded and none of its jobs is blamed. */
const FOR_RESEND: DisconnectCause = { kind: "clean", expiry: undefined, will: false };

const VERSIONS = { 3: "3.1", 4: "3.1.1", 5: "5" } as const;

/**
 * The time allowed for writing a connection's last packet when `limits.write_timeout` is `none`.
 */
const LAST_WRITE_MS = 5_000;

/**
 * A generous upper estimate for the size of a message's topic and properties. If the payload size
 * plus this value is within the client's Maximum Packet Size, the broker need not compute the exact
 * packet size.
 */
const AMPLE_BYTES = 255 * 1024 * 1024;

/** How long a backlog waits at most for a sign that its client has read the CONNACK. */
const BACKLOG_WAIT_MS = 10_000;

type MqttConnectionState = "opening" | "connected" | "closing" | "closed";

/**
 * One MQTT connection. Reading continues while publishes are being stored. SUBSCRIBE, UNSUBSCRIBE,
 * DISCONNECT and publishes that are commands to the broker wait until all earlier publishes are
 * acknowledged.
 */
export class MqttConnection implements Requester, PacketHandler, OutputOwner, Wire {
  readonly listener: string;
  readonly address: string;
  level: 4 | 5 = 5;
  protocolVersion: 3 | 4 | 5 = 5;
  bytesReceived = 0;
  #publishes = 0;
  /** The monotonic time at which the connection opened, in whole seconds. */
  readonly #openedAt: number;
  #state: MqttConnectionState = "opening";
  dialect = PLAIN_MQTT;
  #session: Session | undefined;
  readonly #broker: MqttCore;
  readonly input: PacketInput;
  readonly output: OutputQueue;
  readonly #answers: OrderedAnswers;
  readonly keepAlive: KeepAlive;
  readonly pacing: Pacing;
  /** Undefined until the CONNECT has been accepted. */
  #requests: Requests | undefined;
  #disconnectCause: DisconnectCause = LOST;
  #departed: Promise<void> | undefined;
  /**
   * Resolves when the final packet of a closing connection has been written. Undefined until that
   * packet is queued.
   */
  #goodbye: Promise<void> | undefined;
  #closed: PromiseWithResolvers<void> | undefined;
  #served: Set<MqttConnection> | undefined;

  constructor(
    private readonly context: MqttConnectionContext,
    private readonly link: ByteLink,
    private readonly arrival: NewConnection,
  ) {
    const { broker } = context;
    const { clock, timers } = broker.context;
    this.#broker = broker;
    this.listener = context.listener;
    this.address = arrival.address;
    this.#openedAt = clock.monotonic() / 1_000 | 0;
    this.keepAlive = new KeepAlive(clock, timers, link, () => this.end(SILENT));
    this.output = new OutputQueue(link, broker.context, this);
    this.output.packets.traced = this;
    this.#answers = new OrderedAnswers((kind, packetId, refusal) => {
      this.pacing.answered();
      this.#requests?.answer(kind, packetId, refusal);
    });
    this.#answers.address = this.address;
    this.input = new PacketInput(link, this, this.#answers, broker.context);
    this.pacing = new Pacing(this.#answers, this.keepAlive, timers);
  }

  // -------------------------------------------------------------------------------------- reading

  /**
   * Starts reading the connection. The connection stays in the set `served` until it has closed.
   */
  serve(served: Set<MqttConnection>): void {
    this.#served = served.add(this);
    this.input.read();
  }

  readingEnded(fault: MalformedPacket | undefined): void {
    if (fault === undefined) void this.#finish();
    else this.#fault(fault).then(() => this.#finish(), (error) => this.readingFailed(error));
  }

  readingFailed(error: unknown): void {
    this.#broker.context.log.error("a connection ended on an internal error", {
      client: this.#session?.clientId,
      listener: this.listener,
      error: error instanceof Error ? error.stack ?? error.message : String(error),
    });
    this.end({ code: Reason.UnspecifiedError, reason: "internal error" });
    void this.#finish();
  }

  /** Resolves when the connection has closed and the resulting session changes are stored. */
  get closed(): Promise<void> {
    return (this.#closed ??= Promise.withResolvers()).promise;
  }

  get open(): boolean {
    return this.#state === "connected";
  }

  traffic() {
    return {
      seconds: (this.#broker.context.clock.monotonic() / 1_000 | 0) - this.#openedAt,
      publishes: this.#publishes,
      bytesReceived: this.bytesReceived,
      bytesSent: this.output.bytesSent,
    };
  }

  get name(): string {
    return this.#session?.clientId ?? this.address;
  }

  get reading(): boolean {
    return this.#state === "opening" || this.#state === "connected";
  }

  take(packet: InboundPacket): boolean {
    if (!this.reading) return false;
    // A PUBLISH is traced after its Topic Alias is resolved.
    if (packetTrace.on && packet.type !== PacketType.Publish) traceReceived(this, packet);
    if (this.#state === "opening") {
      this.pacing.busy = this.#connect(packet as ConnectPacket);
      return false;
    }
    this.output.resume();
    switch (packet.type) {
      case PacketType.Publish:
        if (this.dialect.consumes?.(packet)) return true;
        this.#publishes++;
        return this.pacing.stopping ||
          this.#requests!.publish(this.dialect.received?.(packet) ?? packet);
      case PacketType.Puback:
        this.dialect.acknowledged(packet.packetId);
        this.#session!.outbox.onPuback(packet.packetId, packet.reasonCode >= 0x80);
        return true;
      case PacketType.Pubrec:
        this.#session!.outbox.onPubrec(packet.packetId, packet.reasonCode >= 0x80);
        return true;
      case PacketType.Pubcomp:
        this.#session!.outbox.onPubcomp(packet.packetId);
        return true;
      case PacketType.Pubrel:
        return this.#requests!.release(packet);
      case PacketType.Pingreq:
        this.#requests!.ping();
        return true;
      case PacketType.Subscribe:
        this.pacing.busy = this.#requests!.subscribe(packet);
        return false;
      case PacketType.Unsubscribe:
        this.pacing.busy = this.#requests!.unsubscribe(packet);
        return false;
      case PacketType.Disconnect:
        this.pacing.busy = this.#disconnect(packet);
        return false;
      case PacketType.Auth:
        this.end({ code: Reason.ProtocolError, reason: "AUTH without an Authentication Method" });
        return false;
      case PacketType.Connect:
        this.end({ code: Reason.ProtocolError, reason: "a second CONNECT" });
        return false;
    }
  }

  // -------------------------------------------------------------------------------------- connect

  async #connect(packet: ConnectPacket): Promise<void> {
    this.arrival.opened();
    this.level = packet.level === 5 ? 5 : 4;
    this.protocolVersion = packet.level;
    const { packets } = this.output;
    packets.level = this.level;
    packets.problemInformation = packet.requestProblemInformation !== 0;
    if (packet.maximumPacketSize !== undefined) {
      packets.maximumPacketSize = packet.maximumPacketSize;
    }
    const decided = await decideConnect(packet, this.context, this.arrival, () => !this.reading);
    if (decided === undefined) return;
    if ("refusal" in decided) return await this.#refuse(decided);
    const { request, login, claim } = decided;
    if ("passedOver" in claim) {
      // A newer CONNECT with the same client id already owns the session.
      if (this.#accept(packet, decided) === undefined) return this.#abort();
      return this.end(TAKEN_OVER);
    }
    if (!this.reading) return claim.abandon();
    const told = this.#accept(packet, decided);
    if (told === undefined) {
      claim.abandon();
      return await this.#refuse({ ...request, refusal: NO_CONNACK_FITS });
    }
    await this.output.flushed();
    if (this.output.failed || !this.reading) return claim.abandon();
    this.#session = claim.session;
    this.#requests = new Requests(
      this.#broker,
      claim.session,
      this,
      this.#answers,
      this.pacing,
      packet.bridge === true,
    );
    this.#answers.user = login.user;
    // The bridge of a saguin understands the codes, and tries again by itself.
    const resends = this.level === 5 && !request.saguin &&
      (claim.expiry > 0 || !request.cleanStart);
    if (resends && this.#broker.context.withholdsAnswers) this.#requests.withholdAnswers();
    this.#state = "connected";
    this.keepAlive.start(login.keepAlive);
    this.#broker.context.log.info("a client connected", {
      client: request.clientId,
      user: request.user === "" ? undefined : request.user,
      listener: this.listener,
      address: this.address,
      protocol: VERSIONS[packet.level],
      session_present: claim.sessionPresent,
      expiry: claim.expiry,
    });
    if (claim.sessionPresent) this.#separateBacklog();
    claim.complete(this, told);
    if (this.open) this.dialect.connected?.(claim.session, this);
    this.#broker.presence?.mqttConnected(claim.session, this);
    this.#broker.clients.connected(claim.session);
    // Handle no further packet until the state of the replaced session has been deleted.
    if (!await claim.session.lifetime.ready) this.end(NOT_ENDED);
  }

  /**
   * Over WebSocket, MQTT.js handles all frames of one read before it reports the connection. Node-RED
   * only listens from then on, so it would acknowledge and lose what arrives with the CONNACK. A pong or
   * a packet ends the wait. The key also finds Node-RED behind a proxy that changes its headers.
   */
  #separateBacklog(): void {
    const { link, output } = this;
    if (!(link instanceof WebSocketLink) || this.dialect !== PLAIN_MQTT) return;
    if (!link.fromNode && !this.#broker.severalIdentifiers.names(this.name)) return;
    output.pause(BACKLOG_WAIT_MS);
    if (link.fromNode) void link.ping(() => output.resume());
  }

  /**
   * Optional properties are left out if the CONNACK exceeds the client's Maximum Packet Size.
   * Returns the channels whose gaps it names, or undefined if it is still too large.
   */
  #accept(
    packet: ConnectPacket,
    { claim, assignedClientId, request }: Welcome,
  ): readonly string[] | undefined {
    const rules = request.access?.rules;
    const { context: { limits }, exactlyOnce: { receiveMaximum } } = this.#broker;
    const { greeting } = this.dialect = this.context.dialectOf(
      packet,
      request.clientId,
      this.output,
    );
    const connack = {
      ...acceptance(packet, claim, assignedClientId, limits, receiveMaximum, rules),
      ...greeting && { userProperties: greeting },
    };
    const { packets } = this.output;
    // Another saguin does not read the names, and they must not take the room of its greeting.
    const gaps = this.level === 5 && !greeting && "session" in claim ? claim.gaps?.() ?? [] : [];
    for (let count = gaps.length; count >= 0; count--) {
      const told = gaps.slice(0, count);
      const whole = withGaps(connack, told);
      if (packets.connack(whole) || packets.connack(shortened(whole))) return told;
    }
    return undefined;
  }

  async #refuse({ clientId, user: sent, refusal }: Rejection): Promise<void> {
    const user = sent && this.#broker.access.shownName(sent);
    this.arrival.closing();
    refusedConnection(
      this.#broker.context,
      { clientId, user: user ?? "", address: this.address },
      refusal,
    );
    this.#broker.context.log.warn("refused a connection", {
      client: clientId,
      user,
      listener: this.listener,
      address: this.address,
      code: refusal.code,
      reason: refusal.cause ?? refusal.reason,
    });
    this.output.packets.connack({
      sessionPresent: false,
      reasonCode: this.level === 5 ? refusal.code : returnCode(refusal.code),
      reasonString: refusal.reason,
    });
    this.#state = "closing";
    // Reading may end before this write does, so `#finish` must be able to wait for it.
    this.#goodbye = this.output.flushed();
    await this.#goodbye;
  }

  // ---------------------------------------------------------------------------------------- ending

  async #disconnect(packet: DisconnectPacket): Promise<void> {
    this.arrival.closing();
    const session = this.#session!;
    if (packet.sessionExpiry !== undefined && packet.sessionExpiry > 0 && !session.durable) {
      await this.pacing.allAnswered();
      return this.end({
        code: Reason.ProtocolError,
        reason:
          "DISCONNECT gives a Session Expiry Interval to a session that had none (3.14.2.2.2)",
      });
    }
    this.#disconnectCause = {
      kind: "clean",
      expiry: packet.sessionExpiry,
      will: packet.reasonCode !== Reason.Success,
    };
    this.#broker.presence?.disconnected(this, "normal");
    this.#broker.clients.disconnecting(session, this, this.#disconnectCause);
    await this.#requests!.allAnswered();
    if (!this.reading) return;
    await this.output.flushed();
    this.#state = "closing";
  }

  async #fault(fault: MalformedPacket): Promise<void> {
    this.arrival.closing();
    const oversize = fault instanceof OversizePacket ? fault : undefined;
    this.#countClose(fault, oversize?.topic);
    this.#broker.presence?.mqttClosed(this, fault);
    const { log } = this.#broker.context;
    const fields = {
      client: this.#session?.clientId,
      listener: this.listener,
      address: this.address,
      code: fault.code,
      reason: fault.reason,
    };
    if (oversize === undefined) log.warn("closed a connection on a malformed packet", fields);
    else {
      const { topic, limit } = oversize;
      log.warn("closed a connection on a packet that is too large", { ...fields, topic, limit });
    }
    const { answer } = fault;
    const { packets } = this.output;
    this.#state = "closing";
    if (answer?.packet === "connack") {
      packets.level = answer.level;
      packets.connack({
        sessionPresent: false,
        reasonCode: answer.code,
        reasonString: fault.reason,
      });
    } else if (answer?.packet === "disconnect") {
      packets.disconnect(answer.code, { reasonString: fault.reason });
    }
    await this.output.flushed();
  }

  get deliveriesAnswered(): number {
    return this.#session?.outbox.answers ?? 0;
  }

  drained(): void {
    this.#session?.outbox.drained();
  }

  writeFailed(timedOut: boolean): void {
    if (timedOut) {
      this.#broker.presence?.disconnected(this, "internal_error", "the client stopped reading");
      this.#broker.context.log.warn("disconnected a consumer that stopped reading", {
        client: this.#session?.clientId,
        deadline_ms: this.#broker.context.limits.writeTimeoutMs,
      });
    }
    this.#abort();
  }

  /**
   * Used when no CONNECT has arrived, or when the connection is still open at the shutdown
   * deadline.
   */
  cut(): void {
    this.#abort();
  }

  #abort(): void {
    if (this.#state === "closed") return;
    this.#state = "closing";
    this.arrival.closing();
    this.output.stop();
    this.link.close();
    this.pacing.end();
  }

  /**
   * Only the first call has an effect. Resolves when the changes to the client's session are
   * stored.
   */
  #depart(session: Session): Promise<void> {
    return this.#departed ??= this.#broker.clients.disconnected(
      session,
      this,
      this.#disconnectCause,
    );
  }

  #disconnectFailed(session: Session, error: unknown): void {
    this.#broker.context.log.error("the end of a connection failed on an internal error", {
      client: session.clientId,
      error: errorText(error),
    });
  }

  async #finish(): Promise<void> {
    this.#state = "closed";
    this.arrival.closing();
    this.keepAlive.stop();
    this.#answers.withheld?.connectionClosed(this.#broker.context.clock.monotonic());
    const session = this.#session;
    if (session !== undefined) {
      this.#broker.presence?.disconnected(this, "tcp_closed");
      try {
        await this.#depart(session);
      } catch (error) {
        this.#disconnectFailed(session, error);
      }
      this.#broker.context.log.info("a client disconnected", {
        client: session.clientId,
        listener: this.listener,
        how: this.#disconnectCause.kind,
      });
    }
    await this.#goodbye;
    this.output.stop();
    this.link.close();
    this.#served?.delete(this);
    (this.#closed ??= Promise.withResolvers()).resolve();
  }

  // ------------------------------------------------------------------------- what the core sees

  get pausedMs(): number {
    return this.input.pausedMs;
  }

  /**
   * The number of unsent bytes. A closing connection returns Infinity, so that it gets no more
   * messages. Otherwise a QoS 0 message would count as delivered but never be sent.
   */
  get buffered(): number {
    return this.#state === "connected" ? this.output.buffered : Infinity;
  }

  deliver(delivery: BorrowedDelivery, packetId: number, dup: boolean): boolean {
    return this.#state !== "connected" ||
      this.dialect.deliver(this, this.#forClient(delivery), packetId, dup);
  }

  #forClient(delivery: BorrowedDelivery): BorrowedDelivery {
    if (delivery.identifiers.length < 2) return delivery;
    return this.#broker.severalIdentifiers.asSentTo(this.name, delivery);
  }

  writePublish(delivery: BorrowedDelivery, packetId: number, dup: boolean): boolean {
    // Replies to control topics come here too. Beyond the session's limit, they count as replies.
    const withinLimit = this.output.buffered <= this.#broker.context.limits.sessionQueueBytes;
    if (!this.output.packets.publish(delivery, packetId, dup)) return false;
    if (delivery.identifiers.length > 1 && this.level === 5) {
      this.#broker.severalIdentifiers.sent(this.name, delivery.message.topic);
    }
    if (withinLimit) this.output.delivered();
    this.output.schedule();
    return true;
  }

  takes(delivery: BorrowedDelivery): boolean {
    const { packets } = this.output;
    // This is a fast path: most clients set no size limit, and a shared subscription checks every
    // delivery.
    if (packets.maximumPacketSize - delivery.message.payload.length > AMPLE_BYTES) return true;
    const sent = this.dialect.asSent(this.#forClient(delivery));
    return packets.publishSize(sent) <= packets.maximumPacketSize;
  }

  release(packetId: number, code: ReasonCode = Reason.Success): void {
    if (this.#state !== "connected") return;
    this.output.packets.pubrel(packetId, code);
    this.output.schedule();
  }

  #countClose({ code, reason }: CloseReason, topic?: string): void {
    const { clientId = "", user = "" } = this.#session ?? {};
    refusedConnection(
      this.#broker.context,
      { clientId, user, topic, address: this.address },
      { code, reason },
    );
  }

  end(closeReason: CloseReason): void {
    if (!this.reading) return;
    if (this.#disconnectCause === LOST) this.#disconnectCause = CUT;
    this.#countClose(closeReason);
    this.#broker.presence?.mqttClosed(this, closeReason);
    this.#state = "closing";
    this.arrival.closing();
    this.#broker.context.log.warn("ended a connection", {
      client: this.#session?.clientId,
      listener: this.listener,
      code: closeReason.code,
      reason: closeReason.reason,
    });
    const isStop = closeReason.code === Reason.ServerShuttingDown;
    if (!isStop || !this.#broker.context.stopsSilently) {
      this.output.packets.disconnect(closeReason.code, { reasonString: closeReason.reason });
    }
    this.#closeAfterOutput(isStop);
  }

  /** MQTT resends only on a new connection, and some clients make none after a DISCONNECT. */
  closeForResend(): void {
    if (this.#disconnectCause === LOST) this.#disconnectCause = FOR_RESEND;
    this.#broker.presence?.disconnected(this, "internal_error", "storage works again");
    this.#state = "closing";
    this.arrival.closing();
    this.#broker.context.log.info("closed a connection so that its client sends again", {
      client: this.name,
    });
    this.#closeAfterOutput();
  }

  /**
   * Only a stop awaits the link's farewell. A running broker mostly ends dead links, and needs their
   * memory and descriptors back at once.
   */
  #closeAfterOutput(isStop = false): void {
    this.pacing.end();
    if (this.#session !== undefined) {
      const session = this.#session;
      this.#depart(session).catch((error) => this.#disconnectFailed(session, error));
    }
    this.#goodbye = this.output.flushed().then(async () => {
      if (isStop && this.link.farewell !== undefined) await this.link.farewell();
      this.link.close();
    });
    // Without a write timeout, a client that reads nothing would keep the connection open for ever.
    const { limits, timers } = this.#broker.context;
    if (limits.writeTimeoutMs !== undefined) return;
    const cut = timers.after(LAST_WRITE_MS, () => this.#abort());
    void this.#goodbye.then(() => cut.cancel());
  }
}
