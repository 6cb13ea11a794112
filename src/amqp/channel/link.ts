import type { Outbound } from "../connection/outbound.ts";
import type { Publishing } from "../publishing/publishing.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import type { Arguments, MethodName } from "../wire/methods.ts";
import type { PartialBytes } from "./content.ts";
import type { TimeoutLink } from "./consumer_timeout.ts";
import type { QueueTurns } from "./turns.ts";
import type { Deliveries } from "./deliveries.ts";
import type { MemoryPace } from "../connection/memory_pace.ts";

/** The parts of an AMQP connection that its channels use. */
export interface ChannelLink extends TimeoutLink {
  readonly host: VirtualHost;
  readonly publishing: Publishing;
  readonly outbound: Outbound;
  readonly partial: PartialBytes;
  readonly memoryPace: MemoryPace;
  /** The name of the connection, as operators see it. */
  readonly name: string;
  readonly consumers: { count: number };
  readonly turns: QueueTurns;
  readonly maxMessageBytes: number;
  readonly maxUnacked: number;
  readonly address: string;
  /** The login as an owner's text (see `owner.ts`). It is empty for an anonymous client. */
  readonly user: string;
  /**
   * The authenticated user name. If the listener does not authenticate clients, this is the
   * unverified name that the client sent.
   */
  readonly claimedUser: string;
  /** True if the client accepts a basic.cancel from the broker. */
  readonly cancelNotify: boolean;
  /** True if the socket's output buffer is full or if deliveries have stopped. */
  readonly congested: boolean;
  /** False once the connection has begun to close, for any reason. */
  readonly open: boolean;
  /**
   * Updates the number and total size of the connection's unfinished requests. The connection stops
   * reading from the client while either is too high.
   * @param steps the number of new requests, or a negative number for finished ones
   * @param bytes the size of these requests, with the same sign
   */
  waits(steps: number, bytes: number): void;
  /** Closes the connection with an AMQP exception. */
  raise(refusal: AmqpRefusal, method: MethodName | undefined): void;
  /** Reports that a channel has closed, so that its number can be used again. */
  channelClosed(number: number): void;
  internalError(error: unknown): void;
}

/** The parts of an AMQP channel that its method and publish handlers use. */
export interface OpenChannel {
  readonly number: number;
  readonly link: ChannelLink;
  readonly deliveries: Deliveries;
  /** True while messages may still be delivered on the channel. */
  readonly canDeliver: boolean;
  /** True after a publish or method was refused. Later work on the channel is not started. */
  readonly failed: boolean;
  /**
   * A promise that resolves when the channel's acknowledgements and rejections are in storage. It
   * is undefined if none is pending. The broker waits for this promise before it replies to a
   * method.
   */
  readonly settledStored: Promise<unknown> | undefined;
  /**
   * Call this after the client has acknowledged, rejected or requeued a message. The channel's next
   * reply then waits until that change is stored.
   */
  settledSome(): void;
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  /**
   * Marks the channel as failing because a publish was refused. The channel starts no new work, and
   * it is closed with an error once the earlier work has finished.
   */
  willFail(): void;
  /**
   * Raises an AMQP exception. The reply code decides whether it closes the channel or the whole
   * connection.
   */
  fail(refusal: AmqpRefusal, method: MethodName): void;
  /** Handles the client's channel.close, and replies once all acknowledgements are stored. */
  leave(): Promise<void>;
}
