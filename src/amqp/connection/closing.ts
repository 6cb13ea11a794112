import type { ByteLink } from "../../listeners/byte_link.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { AmqpChannels } from "../channel/channels.ts";
import { type AmqpRefusal, replyText } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { WireFault } from "../wire/fault.ts";
import { type Arguments, formOf, type MethodName, readMethod } from "../wire/methods.ts";
import type { FieldReader } from "../wire/reader.ts";
import type { Outbound } from "./outbound.ts";
import { userOf } from "../owner.ts";

/** The time for a client to send connection.close-ok, or to disconnect after receiving one. */
const CLOSE_OK_MS = 5_000;

/** How long a socket stays open after connection.close-ok, if the client continues to send. */
const LONGEST_LINGER_MS = 30_000;

export interface Closable {
  readonly host: VirtualHost;
  readonly user: string;
  readonly mayHaveSettled: boolean;
  readonly outbound: Outbound;
  readonly channels: AmqpChannels;
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  /** Cancels the connection's timers, and wakes its read loop if that is paused. */
  stopWaiting(): void;
}

/**
 * The close handshake of an AMQP connection. Its states are:
 *
 * - `open`: no close has begun
 * - `closing`: an error occurred, and the broker finishes earlier work before it sends
 *   connection.close
 * - `asked`: the broker has sent connection.close and waits for close-ok or a timeout
 * - `lingering`: the broker has answered the client's connection.close and waits for a disconnect
 *   or a timeout
 * - `ended`: the socket is closed, or is about to be
 *
 * While lingering, the broker reads and discards further frames. Closing a socket with unread bytes
 * would reset the TCP connection, and the client could lose the broker's close-ok.
 */
export class Closing {
  state: "open" | "closing" | "asked" | "lingering" | "ended" = "open";
  #deadline: Timer | undefined;
  #lingersUntil = 0;

  constructor(private readonly connection: Closable, private readonly link: ByteLink) {}

  /** Sends close-ok only when the client's publishes and acknowledgements are stored. */
  async byClient(): Promise<void> {
    const { host, channels, user } = this.connection;
    await channels.finished();
    channels.end();
    try {
      await host.settledBy(this.connection);
      await channels.flushed();
    } catch (error) {
      // Send no close-ok, which would tell the client that its acknowledgements are stored.
      host.log.warn("closed an AMQP connection whose settled messages could not be stored", {
        user: userOf(user),
        error: errorText(error),
      });
      return this.cut();
    }
    await host.laterWrites;
    if (this.state !== "ended") this.#linger();
  }

  /** Finishes and confirms the earlier publishes before it sends connection.close. */
  async byException(refusal: AmqpRefusal, method: MethodName | undefined): Promise<void> {
    const { channels } = this.connection;
    this.#enter("closing");
    await channels.finished();
    if (this.state !== "closing") return;
    channels.flushConfirms();
    channels.end();
    this.state = "asked";
    const { classId = 0, methodId = 0 } = method === undefined ? {} : formOf(method);
    const close = { replyCode: refusal.code, replyText: replyText(refusal), classId, methodId };
    this.connection.write("connection.close", close);
  }

  method(reader: FieldReader): void {
    try {
      const { method } = readMethod(reader);
      if (method === "connection.close-ok") this.end();
      else if (method === "connection.close" && this.state !== "lingering") this.#linger();
    } catch (error) {
      if (!(error instanceof WireFault)) throw error;
    }
  }

  #linger(): void {
    const { channels, host } = this.connection;
    channels.flushConfirms();
    channels.end();
    this.connection.write("connection.close-ok", {});
    this.#lingersUntil = host.clock.monotonic() + LONGEST_LINGER_MS;
    this.#enter("lingering");
  }

  /** New bytes extend the wait for the client's disconnect, up to a fixed limit. */
  heard(): void {
    if (this.state !== "lingering") return;
    if (this.connection.host.clock.monotonic() < this.#lingersUntil) this.#enter("lingering");
  }

  end(): void {
    if (this.state === "ended") return;
    this.#enter("ended");
    void this.connection.outbound.flushed().then(() => this.cut());
  }

  /** Closes the socket immediately, without sending anything. */
  cut(): void {
    this.state = "ended";
    this.#deadline?.cancel();
    this.connection.stopWaiting();
    this.connection.outbound.stop();
    this.link.close();
  }

  #enter(state: Closing["state"]): void {
    this.state = state;
    this.#deadline?.cancel();
    this.#deadline = this.connection.host.timers.after(CLOSE_OK_MS, () => this.cut());
    this.connection.stopWaiting();
  }
}
