/** The interfaces that the steps of the publish path share. */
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

/** A publish that a listener has decoded, or that the broker makes itself, such as a Will. */
export interface PublishRequest {
  readonly topic: string;
  /**
   * The payload, which may be a view of a read buffer. Copy it to keep it beyond the event-loop
   * turn in which the publish is answered.
   */
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  /**
   * The publish properties, or the `NO_PROPERTIES` constant if there are none. User Properties keep
   * their order and duplicates.
   */
  readonly properties: PublishProperties & { readonly userProperties?: Headers };
  /** Set if the publish came from another broker. */
  readonly arrival?: Arrival;
}

/** Receives the result once a publish is stored or refused. One object can serve many publishes. */
export interface PublishCallback {
  /**
   * True if the message was accepted earlier and its sender cannot repeat it, as with a Will. A
   * full AMQP queue then does not refuse it.
   */
  readonly promised?: true;
  /**
   * True if an earlier attempt was delivered live without being stored. This attempt is then
   * delivered only if it is stored.
   */
  readonly retrying?: boolean;
  /** The user name that is recorded if the publish is refused. */
  readonly user?: string;
  /**
   * Called once for each publish, with the `token` that was passed to `publish`. The call may come
   * before `publish` returns.
   */
  answered(token: number, refusal: Refusal | undefined): void;
}

/** The routing table and the stores that a publish can be written to. */
export interface Destinations {
  readonly routes: Routes;
  readonly broadcast: Broadcast;
  readonly broadcastLog: BroadcastLog;
  readonly shares: Shares;
  readonly retained: LatestStore;
  /** Returns the storage provider that owns a store. */
  providerOf(store: { readonly channel: string }): Provider;
}

/** The methods of `Publisher` that a publish in progress calls. */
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
