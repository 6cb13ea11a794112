import type { Context } from "../../broker/context.ts";
import { copyIdOf } from "../../broker/peers/copy_label.ts";
import { greets, isSaguin } from "../../broker/peers/features.ts";
import { clockIn, type GivenTime } from "../../broker/peers/link_clock.ts";
import { labelled, type RelayLabels } from "../../broker/peers/relays.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import type { Delivery } from "../../broker/session/link.ts";
import { withWillFlag } from "../../broker/will_flag.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { ByteLink } from "../../listeners/byte_link.ts";
import { SocketWriter } from "../../listeners/socket_writer.ts";
import { BatchReader } from "../../mqtt/peers/batch_reader.ts";
import { BatchWriter } from "../../mqtt/peers/batch_writer.ts";
import { LARGEST_PACKET_BYTES, PacketWriter } from "../../mqtt/codec/encode.ts";
import { MalformedPacket, ReturnCode } from "../../mqtt/codec/fault.ts";
import { PacketType } from "../../mqtt/packet.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Headers, Message, QoS } from "../../storage/record.ts";
import { type PeerAlias, PeerAliases } from "./aliases.ts";
import { connectPacket, PINGREQ } from "./client_packets.ts";
import { dial } from "./dial.ts";
import { currentSecrets, ownCertificateFault } from "./secrets.ts";
import {
  type Incoming,
  type PeerAcknowledgement,
  refusalText,
  ServerPackets,
} from "./server_packets.ts";

export interface Terms {
  readonly sessionPresent: boolean;
  readonly window: number;
  readonly maxQos: QoS;
  readonly retains: boolean;
  /** True if the peer is a saguin with all extensions, which detects duplicates by their id. */
  readonly isSaguin: boolean;
  /** True if the peer calls itself a saguin, even if it lacks an extension. */
  readonly greets: boolean;
  /** The time that a saguin gives in its CONNACK, and how long that took to come. */
  readonly clock?: { readonly reading: GivenTime; readonly tookMs: number } | undefined;
}

export interface ConnectionLoss {
  readonly reason: string;
  /**
   * `version` means that the peer does not support this MQTT version. `properties` means that the
   * peer may have refused the CONNECT because of its User Properties. `unanswered` means that the
   * peer answers pings, but not a publish. `resend` means that the bridge reconnects in order to
   * send messages again. `read_only` means that it leaves a peer that cannot store them.
   */
  readonly kind?: "version" | "properties" | "unanswered" | "resend" | "read_only";
  /** True if the peer or the network has closed the connection, and not the bridge. */
  readonly byPeer?: boolean;
}

export interface ConnectionEvents {
  isOwn(greeting: Headers): boolean;
  opened(terms: Terms): void;
  published(packet: Incoming): void;
  answered(packet: PeerAcknowledgement): void;
  /** If the callback returns a promise, reading pauses until the promise resolves. */
  read(): Promise<void> | undefined;
  drained(): void;
  unanswered(): Message | undefined;
  /** Returns true if a backlog can go on only with an acknowledgement that is still to come. */
  isHeldUp(): boolean;
  /** Called once when the connection ends. No other event follows. */
  ended(loss: ConnectionLoss): void;
}

const CONGESTED_BYTES = 256 * 1024;
/**
 * The speed of the slowest supported network link (4 kbit/s). Timeouts are extended by the time
 * that sending a message takes at this speed.
 */
const SLOWEST_BYTES_PER_MS = 0.5;

const MAY_MEAN_PROPERTIES: readonly number[] = [
  Reason.UnspecifiedError,
  Reason.MalformedPacket,
  Reason.ProtocolError,
  Reason.ImplementationSpecificError,
  Reason.PacketTooLarge,
];

const RETURN_CODES = new Map<number, number>([
  [ReturnCode.UnacceptableProtocolVersion, Reason.UnsupportedProtocolVersion],
  [ReturnCode.IdentifierRejected, Reason.ClientIdentifierNotValid],
  [ReturnCode.ServerUnavailable, Reason.ServerUnavailable],
  [ReturnCode.BadUserNameOrPassword, Reason.BadUserNameOrPassword],
  [ReturnCode.NotAuthorized, Reason.NotAuthorized],
]);

/** One MQTT connection to the peer. This class does not store messages and does not reconnect. */
export class PeerConnection {
  /** Call `flush()` after adding a packet, so that it is sent. */
  readonly packets = new PacketWriter();
  /** True if the peer has ended this connection because another one took its session. */
  wasTakenOver = false;
  /** True if the peer knows that this is a restored copy, and protects the original itself. */
  isKnownCopy = false;
  readonly #abort = new AbortController();
  #socket: SocketWriter | undefined;
  readonly #input: ServerPackets;
  #batch: BatchWriter | undefined;
  #aliases = new PeerAliases(0);
  /** The Topic Aliases that were set in an unacknowledged PUBLISH, by its packet identifier. */
  readonly #defining = new Map<number, PeerAlias>();
  /**
   * The error text to report if the peer disconnects before its CONNACK. It is set when the
   * bridge's own TLS certificate has expired, because that is the likely cause.
   */
  #suspicion: string | undefined;
  #open = false;
  /** True if the peer is a saguin, so that its label of a Will can be believed. */
  #isSaguin = false;
  #paused = false;
  /** True from an acknowledgement until `#prompt` sends its ping. */
  #mayPrompt = false;
  #timer: Timer | undefined;
  #connectSentAt = 0;
  #heardAt = 0;
  #wroteAt = 0;
  /** When the oldest unanswered PINGREQ was sent. Any data from the peer clears it. */
  #askedAt: number | undefined;
  /**
   * The oldest message that the remote broker has not acknowledged. `pinged` is true once the
   * bridge has sent a PINGREQ because the acknowledgement is late.
   */
  #owed: { readonly message: Message; readonly since: number; pinged: boolean } | undefined;

  constructor(
    private readonly bridge: BridgeConfiguration,
    readonly level: 4 | 5,
    private readonly events: ConnectionEvents,
    private readonly context: Context,
    readonly greeting = true,
    /** Whether the MQTT 3.1.1 CONNECT marks the client as a bridge, as `try_private` asks. */
    readonly asBridge = false,
    private readonly copyId?: string,
  ) {
    this.packets.level = level;
    this.#input = new ServerPackets(level, context.limits.maxMessageSize);
  }

  /** Connects and reads until the connection ends. The promise never rejects. */
  async run(): Promise<void> {
    const { bridge } = this;
    this.#timer = this.context.timers.after(
      bridge.connectTimeoutMs,
      () => this.end({ reason: "no answer within connect_timeout" }),
    );
    try {
      const secrets = await currentSecrets(bridge);
      const link = await dial(bridge, secrets, this.#abort.signal, this.#failed);
      this.#socket = new SocketWriter(link, this.packets.output, {
        beforeTake: () => {
          if (this.packets.length === 0 && !this.#ended) this.events.drained();
        },
        beforeWrite: () => this.#wroteAt = this.context.clock.monotonic(),
        writeFailed: this.#failed,
      });
      this.#suspicion = ownCertificateFault(secrets, toMilliseconds(this.context.clock.wall()));
      this.#connectSentAt = this.context.clock.monotonic();
      const { level, greeting, asBridge, copyId } = this;
      this.send(connectPacket(bridge, level, secrets.password, greeting, asBridge, copyId));
      await this.#read(link);
      const unanswered = " without answering CONNECT; if that lasts, check the scheme, " +
        "cert_file and protocol_version" +
        (this.level === 5 && this.greeting ? ", or set connect_user_properties: false" : "") +
        (this.asBridge ? ", or set try_private: false" : "");
      const reason = `the peer closed the connection${this.#open ? "" : unanswered}`;
      this.end({ reason, byPeer: true });
    } catch (error) {
      this.#failed(error);
    }
  }

  end(loss: ConnectionLoss): void {
    if (this.#ended) return;
    this.#abort.abort();
    this.#timer?.cancel();
    this.events.ended({ ...loss, reason: this.#suspicion ?? loss.reason });
  }

  get #ended(): boolean {
    return this.#abort.signal.aborted;
  }

  readonly #failed = (error: unknown) => {
    if (!(error instanceof MalformedPacket)) {
      const text = errorText(error);
      const unknown = this.bridge.proxy === undefined && text.includes("getaddrinfo");
      const reason = unknown ? `unknown host ${this.bridge.peer.host}: ${text}` : text;
      this.end({ reason, byPeer: true });
    } else this.end({ reason: `the peer does not speak MQTT: ${error.reason}` });
  };

  async #read(link: ByteLink): Promise<void> {
    const input = this.#input;
    while (!this.#ended) {
      const count = await link.read(input.room());
      if (count === null) return;
      input.filled(count);
      this.#heardAt = this.context.clock.monotonic();
      this.#askedAt = undefined;
      for (let packet; !this.#ended && (packet = input.next());) this.#take(packet);
      // The peer's acknowledgements wait behind a large message that is still arriving.
      if (input.inPacket) this.#owed = undefined;
      const pause = this.#ended ? undefined : this.events.read();
      this.#prompt();
      if (pause === undefined) continue;
      this.#paused = true;
      await pause;
      this.#paused = false;
    }
  }

  /**
   * Under Nagle's algorithm, as in mosquitto, the peer holds its next acknowledgement back until TCP has
   * confirmed the last one. That takes 40 ms if this end sends nothing, and a ping ends the wait.
   */
  #prompt(): void {
    if (!this.#mayPrompt || this.#ended || this.packets.length > 0 || !this.events.isHeldUp()) {
      return;
    }
    this.#mayPrompt = false;
    this.send(PINGREQ);
  }

  #take(packet: PeerAcknowledgement | Incoming): void {
    if ("payload" in packet) {
      this.events.published(this.#isSaguin ? withWillFlag(packet) : packet);
    } else if (!this.#open) this.#connack(packet);
    else if (packet.type === PacketType.Disconnect) {
      this.wasTakenOver = packet.code === Reason.SessionTakenOver;
      const reason = `the peer hung up${packet.code ? ": " + refusalText(packet) : ""}`;
      this.end({ reason, byPeer: true });
    } else if (packet.packetId !== 0) {
      if (this.#defining.size > 0) this.#confirmAlias(packet);
      this.#mayPrompt = true;
      this.events.answered(packet);
    }
  }

  #confirmAlias({ type, packetId, code }: PeerAcknowledgement): void {
    if (type !== PacketType.Puback && type !== PacketType.Pubrec) return;
    const alias = this.#defining.get(packetId);
    this.#defining.delete(packetId);
    if (alias !== undefined && code < 0x80) alias.known = true;
  }

  /**
   * Returns false if the message exceeds the remote broker's Maximum Packet Size.
   * @param labels the metadata that saguin adds to a forwarded message, or undefined to add none
   */
  publish(delivery: Delivery, labels: RelayLabels | undefined, id: number, dup: boolean): boolean {
    if (labels !== undefined) {
      if (this.#batch?.add(delivery, labels, id, dup)) return true;
      delivery = labelled(delivery, labels);
    }
    const alias = this.#aliases.of(delivery.message.topic);
    const short = alias?.known
      ? { ...delivery, message: { ...delivery.message, topic: "" } }
      : delivery;
    this.#defining.delete(id);
    if (alias !== undefined && this.packets.publish(short, id, dup, alias.number)) {
      // Nothing confirms a publish at QoS 0.
      if (delivery.qos === 0) alias.known = true;
      else if (!alias.known) this.#defining.set(id, alias);
    } else if (!this.packets.publish(delivery, id, dup)) return false;
    this.flush();
    return true;
  }

  #connack({ code: said, sessionPresent, properties }: PeerAcknowledgement): void {
    const { bridge } = this;
    this.#suspicion = undefined;
    const code = RETURN_CODES.get(said) ?? said;
    if (code !== Reason.Success) {
      return this.end({
        reason: `the peer refused the connection: ${refusalText({ code, properties })}`,
        kind: code === Reason.UnsupportedProtocolVersion
          ? "version"
          : MAY_MEAN_PROPERTIES.includes(code)
          ? "properties"
          : undefined,
      });
    }
    if (this.events.isOwn(properties.userProperties ?? [])) {
      return this.end({
        reason: "the peer is this broker itself; write the other broker's address as peer",
      });
    }
    this.#open = true;
    this.isKnownCopy = copyIdOf(properties.userProperties) !== undefined;
    this.#timer?.cancel();
    this.#watch((properties.serverKeepAlive ?? 0) * 1_000 || bridge.keepAliveMs);
    this.packets.maximumPacketSize = properties.maximumPacketSize ?? LARGEST_PACKET_BYTES;
    this.#aliases = new PeerAliases(properties.topicAliasMaximum ?? 0);
    const greeted = greets(properties.userProperties);
    this.#isSaguin = isSaguin(properties.userProperties);
    // The CONNECT has offered to read batches, so a peer may send them although it lacks an extension.
    if (greeted) this.#input.batches = new BatchReader(true);
    if (this.#isSaguin) this.#batch = new BatchWriter(this.packets, () => this.flush());
    const reading = this.#isSaguin ? clockIn(properties.userProperties) : undefined;
    this.events.opened({
      sessionPresent,
      window: Math.min(properties.receiveMaximum ?? Infinity, bridge.receiveMaximum),
      maxQos: properties.maximumQoS ?? bridge.maxQos,
      retains: bridge.sendRetain && properties.retainAvailable !== 0,
      isSaguin: this.#isSaguin,
      greets: greeted,
      clock: reading && { reading, tookMs: this.context.clock.monotonic() - this.#connectSentAt },
    });
  }

  #watch(keepAliveMs: number): void {
    const now = this.context.clock.monotonic();
    const message = this.events.unanswered();
    if (message === undefined && this.#batch !== undefined) this.#batch.largest = 0;
    const bytes = Math.max(message?.payload.length ?? 0, this.#batch?.largest ?? 0);
    const sendingMs = bytes / SLOWEST_BYTES_PER_MS;
    const pingTimeoutMs = keepAliveMs + sendingMs;
    const timeoutMs = Math.min(this.bridge.publishTimeoutMs, 2 * keepAliveMs);
    if (this.#paused) this.#askedAt = undefined;
    if (this.#paused || message !== this.#owed?.message) {
      this.#owed = message && { message, since: now, pinged: false };
    }
    // Some peers drop a message but still answer pings. MQTT allows a resend only on a new
    // connection.
    const owedMs = now - (this.#owed?.since ?? now) - sendingMs;
    if (owedMs >= timeoutMs && this.#owed!.pinged) {
      const kind = this.#askedAt === undefined ? "unanswered" : undefined;
      return this.end({ reason: "the peer left a message unanswered", kind });
    }
    // The answer to a ping shows whether the peer ignores the message or the link is dead.
    const asks = owedMs >= timeoutMs / 2 && !this.#owed!.pinged;
    if (asks) this.#owed!.pinged = true;
    if (now - (this.#askedAt ?? now) >= pingTimeoutMs) {
      return this.end({ reason: "the peer did not answer within keep_alive" });
    }
    let dueMs = Math.min(this.#heardAt, this.#wroteAt) + keepAliveMs - now;
    if (dueMs <= 0 || asks) {
      this.send(PINGREQ);
      this.#askedAt ??= now;
      dueMs = Math.min(keepAliveMs, this.#askedAt + pingTimeoutMs - now);
    }
    this.#timer = this.context.timers.after(
      Math.min(dueMs, timeoutMs / 4),
      () => this.#watch(keepAliveMs),
    );
  }

  get congested(): boolean {
    return this.packets.length > CONGESTED_BYTES;
  }

  /** Sends an encoded packet after all packets that are already in the output buffer. */
  send(packet: Uint8Array): void {
    this.#batch?.flush();
    this.packets.output.share(packet);
    this.flush();
  }

  /** Schedules a socket write. Packets added in the same event-loop turn are written together. */
  flush(): void {
    this.#socket?.schedule();
  }
}
