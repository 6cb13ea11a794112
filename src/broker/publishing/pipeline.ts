/** What the steps of a publish know of each other. */
import type {
  LatestStore,
  Provider,
  PublishEntry,
  StorageFailure,
} from "../../storage/contract.ts";
import type { Headers, PublishProperties, QoS } from "../../storage/record.ts";
import type { Broadcast } from "../broadcast/broadcast.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import type { Arrival } from "./relays.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Shares } from "../share/shares.ts";
import type { Destination } from "../destination.ts";
import type { ValueWrites } from "./value_writes.ts";

/** A publish as a listener decoded it, or as the broker itself makes one (a Will). */
export interface PublishRequest {
  readonly topic: string;
  /** May be a view of a read buffer; whoever keeps it past the turn of the answer copies it. */
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  /** `NO_PROPERTIES` itself when none were sent. User Properties in order, repeats kept. */
  readonly properties: PublishProperties & { readonly userProperties?: Headers };
  /** Of what came from another broker. */
  readonly arrival?: Arrival;
}

/** Who is answered once a publish is stored or refused. One object for many publishes. */
export interface PublishCallback {
  /** It was accepted long ago and cannot be sent again, so a full AMQP queue does not refuse it. */
  readonly promised?: true;
  /** An earlier attempt was passed on unstored, so this one is delivered only if it is stored. */
  readonly retrying?: boolean;
  /** Whom a refusal is traced to. */
  readonly user?: string;
  /** `token` is the one given with the publish. Called once for each, maybe before `publish` returns. */
  answered(token: number, refusal: Refusal | undefined): void;
}

/** Where a publish is kept, by kind of topic. */
export interface Destinations {
  readonly routes: Routes;
  readonly broadcast: Broadcast;
  readonly broadcastLog: BroadcastLog;
  readonly shares: Shares;
  readonly retained: LatestStore;
  /** The provider that keeps a store. */
  providerOf(store: { readonly channel: string }): Provider;
}

/** The publisher as a publication on its way sees it. */
export interface Pipeline {
  readonly destinations: Destinations;
  readonly values: ValueWrites;
  homeOf(store: { readonly channel: string }): Provider;
  submit(provider: Provider, entry: PublishEntry): void;
  countUnmatched(): void;
  stored(
    channel: Destination | undefined,
    message: Pick<PublishRequest, "topic" | "payload">,
    callback: PublishCallback,
    token: number,
  ): void;
  failed(
    topic: string,
    clientId: string,
    callback: PublishCallback,
    token: number,
    failure: StorageFailure,
    passedOn?: boolean,
  ): void;
}
