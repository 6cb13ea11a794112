import type { Outbound } from "../connection/outbound.ts";
import type { Publishing } from "../publishing/publishing.ts";
import type { AmqpRefusal } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import type { Arguments, MethodName } from "../wire/methods.ts";
import type { PartialBytes } from "./content.ts";
import type { Deliveries } from "./deliveries.ts";

/** What a connection is to its channels. */
export interface ChannelLink {
  readonly host: VirtualHost;
  readonly publishing: Publishing;
  readonly outbound: Outbound;
  readonly partial: PartialBytes;
  readonly consumers: { count: number };
  readonly maxMessageBytes: number;
  readonly maxUnacked: number;
  readonly address: string;
  /** The login; empty for none. */
  readonly user: string;
  /** The login, or the name given at a listener that checks none. */
  readonly claimedUser: string;
  /** The client understands a basic.cancel of ours. */
  readonly cancelNotify: boolean;
  /** The socket has enough to take, or nothing is delivered any more. */
  readonly congested: boolean;
  /** False once the connection is closing, in whatever way. */
  readonly open: boolean;
  /** Publishes and methods that were read and are not done, and their bytes. */
  waits(steps: number, bytes: number): void;
  /** Ends the connection with an exception. */
  raise(refusal: AmqpRefusal, method: MethodName | undefined): void;
  /** Its number is free again. */
  channelClosed(number: number): void;
  internalError(error: unknown): void;
}

/** What a channel is to its methods and to its publishes. */
export interface OpenChannel {
  readonly number: number;
  readonly link: ChannelLink;
  readonly deliveries: Deliveries;
  /** Something may still be delivered on it. */
  readonly canDeliver: boolean;
  /** Something was refused, and what is behind that is not begun. */
  readonly failed: boolean;
  /** What its synchronous replies wait for; undefined when what it settled is stored. */
  readonly settledStored: Promise<unknown> | undefined;
  /** A message of this channel was settled. */
  settledSome(): void;
  write<N extends MethodName>(name: N, args: Arguments<N>): void;
  /** A publish was refused ahead of its turn; `fail` follows in its turn. */
  willFail(): void;
  /** An exception in its turn: of this channel, or of the connection where its code says so. */
  fail(refusal: AmqpRefusal, method: MethodName): void;
  /** channel.close of the client, in its turn: answered once what is settled is stored. */
  leave(): Promise<void>;
}
