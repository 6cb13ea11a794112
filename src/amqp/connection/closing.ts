import type { ByteLink } from "../../listeners/byte_link.ts";
import { errorText } from "../../platform/log.ts";
import type { Timer } from "../../platform/timers.ts";
import type { AmqpChannels } from "../channel/channels.ts";
import { type AmqpRefusal, replyText } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { WireFault } from "../wire/fault.ts";
import { type Arguments, formOf, type MethodName, readMethod } from "../wire/methods.ts";
import type { FieldReader } from "../wire/reader.ts";
import type { Outbound } from "./outbound.ts";

/** How long a peer has for its close-ok, and how long it may be silent after ours. */
const CLOSE_OK_MS = 5_000;

/** How long a peer may go on sending after our close-ok. */
const LONGEST_LINGER_MS = 30_000;

/** The connection that is closed. */
export interface Closable {
  readonly host: VirtualHost;
  readonly user: string;
  readonly outbound: Outbound;
  readonly channels: AmqpChannels;
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  /** Whatever kept it from being read does so no longer. */
  stopWaiting(): void;
}

/**
 * The end of a connection.
 *
 * ```
 * open --exception--> closing --our close--> asked --close-ok, deadline--> ended
 *   '--its close, our close-ok--> lingering <--its close--'                  ^
 *                                     '--it hangs up, deadline---------------'
 * ```
 * A client may have frames in its buffer behind its close. They are read and discarded: a socket that is
 * closed with unread bytes is reset, and the reset takes our close-ok with it.
 */
export class Closing {
  state: "open" | "closing" | "asked" | "lingering" | "ended" = "open";
  #deadline: Timer | undefined;
  #lingersUntil = 0;

  constructor(private readonly connection: Closable, private readonly link: ByteLink) {}

  /** Commits what was published and settled, then answers. */
  async byClient(): Promise<void> {
    const { host, channels, user } = this.connection;
    await channels.finished();
    channels.end();
    try {
      await host.everythingSettled();
    } catch (error) {
      // A close-ok would say that they are gone.
      host.log.warn("closed an AMQP connection whose settled messages could not be stored", {
        user,
        error: errorText(error),
      });
      return this.cut();
    }
    await host.changed();
    if (this.state !== "ended") this.#linger();
  }

  /** Nothing more is taken; what was published is settled and confirmed, then our close leaves. */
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

  /** A method on channel 0 after an exception: nothing counts but the end. */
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

  /** Bytes came in. */
  heard(): void {
    if (this.state !== "lingering") return;
    if (this.connection.host.clock.monotonic() < this.#lingersUntil) this.#enter("lingering");
  }

  /** Flushes what is written, then closes the socket. */
  end(): void {
    if (this.state === "ended") return;
    this.#enter("ended");
    void this.connection.outbound.flushed().then(() => this.cut());
  }

  /** Closes at once, without a word. */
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
