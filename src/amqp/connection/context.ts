import type { Clock } from "../../platform/time/clock.ts";
import type { Access } from "./login.ts";
import type { Publishing } from "../publishing/publishing.ts";
import type { Rates } from "./publish_pace.ts";
import type { TuneOffer } from "./tuning.ts";
import type { VirtualHosts } from "../hosts/hosts.ts";
import type { VirtualHost } from "../virtual_host.ts";
import type { Presence } from "../../broker/presence/presence.ts";
import type { Publisher } from "../../broker/publishing/publish.ts";

/** The dependencies and limits that all connections of one AMQP listener share. */
export interface AmqpConnectionContext {
  /** The default virtual host, which a connection uses until the client has opened one. */
  readonly host: VirtualHost;
  readonly hosts: VirtualHosts;
  publishingOf(host: VirtualHost): Publishing;
  readonly access: Access;
  readonly rates: Rates;
  readonly broker: { readonly presence?: Presence; readonly publisher: Publisher };
  readonly clock: Clock;
  readonly listener: string;
  readonly offer: TuneOffer;
  readonly handshakeTimeoutMs: number;
  readonly maxMessageBytes: number;
  readonly maxUnacked: number;
  readonly consumerTimeoutMs: number | undefined;
  readonly publishBatch: number;
  readonly outboundHighWater: number;
}
