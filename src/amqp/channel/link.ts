import type { Outbound } from "../connection/outbound.ts";
import type { Publishing } from "../publishing/publishing.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import type { Arguments, MethodName } from "../wire/methods.ts";
import type { PartialBytes } from "./content.ts";
import type { TimeoutLink } from "./consumer_timeout.ts";
import type { RoundRobin } from "./round_robin.ts";
import type { Unflushed } from "./unflushed.ts";
import type { Deliveries } from "./deliveries.ts";
import type { MemoryPace } from "../connection/memory_pace.ts";

/** The parts of an AMQP connection that its channels use. */
export interface ChannelLink extends TimeoutLink {
  readonly host: VirtualHost;
  readonly publishing: Publishing;
  readonly outbound: Outbound;
  readonly partial: PartialBytes;
  readonly memoryPace: MemoryPace;
  readonly name: string;
  readonly orderKey: symbol;
  readonly consumers: { count: number };
  /**
   * True once the connection may have removed or requeued a stored message. Until then, no reply depends on
   * such writes, which are all those of other clients.
   */
  mayHaveSettled: boolean;
  readonly roundRobin: RoundRobin;
  readonly maxMessageBytes: number;
  readonly maxUnacked: number;
  readonly address: string;
  /** The login as an owner's text (see `owner.ts`). It is empty for an anonymous client. */
  readonly user: string;
  /** The user name, which is unverified if the listener does not authenticate clients. */
  readonly claimedUser: string;
  readonly cancelNotify: boolean;
  /** True if the socket's output buffer is full or if deliveries have stopped. */
  readonly congested: boolean;
  /** False once the connection has begun to close, for any reason. */
  readonly open: boolean;
  /**
   * Adds to the number and size of the connection's unfinished requests. Negative values subtract
   * finished ones. The connection stops reading while either is too high.
   */
  waits(steps: number, bytes: number): void;
  raise(refusal: AmqpRefusal, method: MethodName | undefined): void;
  channelClosed(number: number): void;
  internalError(error: unknown): void;
}

/** The parts of an AMQP channel that its method and publish handlers use. */
export interface OpenChannel {
  readonly number: number;
  readonly link: ChannelLink;
  readonly deliveries: Deliveries;
  readonly unflushed: Unflushed;
  /** True while messages may still be delivered on the channel. */
  readonly canDeliver: boolean;
  /** True after a publish or method was refused. Later work on the channel is not started. */
  readonly failed: boolean;
  /**
   * Resolves when the channel's settlements are stored, or is undefined if none is pending. The
   * broker waits for it before it replies to a method.
   */
  readonly settledStored: Promise<unknown> | undefined;
  /** Call this after an ack, reject or requeue. The next reply waits until that is stored. */
  settledSome(): void;
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  /** The channel starts no new work, and closes with an error once earlier work has finished. */
  willFail(): void;
  /** The reply code decides whether this closes the channel or the whole connection. */
  fail(refusal: AmqpRefusal, method: MethodName): void;
  /** Handles the client's channel.close, and replies once all acknowledgements are stored. */
  leave(): Promise<void>;
}
