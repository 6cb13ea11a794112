/** The interfaces that the steps of the publish path share. */
import type {
  LatestStore,
  NoteMark,
  Provider,
  PublishEntry,
  StorageFailure,
} from "../../storage/contract.ts";
import type {
  BorrowedBytes,
  BorrowedMessage,
  Headers,
  Offset,
  PublishProperties,
  QoS,
} from "../../storage/record.ts";
import type { Broadcast } from "../broadcast/broadcast.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Shares } from "../share/shares.ts";
import type { Destination } from "../destination.ts";
import type { ValueWrites } from "./value_writes.ts";
import type { Copies, Sending } from "./copies.ts";
import type { GoingAhead } from "./ordinary/going_ahead.ts";
import type { Patience } from "./patience.ts";
import type { PublisherPace } from "./direct/pace.ts";
import type { UnansweredPublishes } from "./unanswered.ts";
import type { JointWrite } from "./joint_write.ts";
import type { Session } from "../session/session.ts";
import type { ShareGroup } from "../share/group.ts";

/** A publish that a listener has decoded, or that the broker makes itself, such as a Will. */
export interface PublishRequest extends Omit<Sending, "arrival"> {
  readonly topic: string;
  readonly payload: BorrowedBytes;
  readonly qos: QoS;
  readonly retain: boolean;
  /** `NO_PROPERTIES` if there are none. User Properties keep their order and duplicates. */
  readonly properties: PublishProperties & { readonly userProperties?: Headers };
  /** For a job from an AMQP client, the encoded AMQP properties that MQTT cannot carry. */
  readonly amqpProperties?: string;
  /** Set for a publish from AMQP: its copies for AMQP queues, which may be none. */
  readonly amqpCopies?: Copies;
  /** Sees the message's destinations before anything is stored, and may leave some out. */
  readonly review?: (accepted: Accepted) => Accepted;
}

/** Receives the result once a publish is stored or refused. One object can serve many publishes. */
export interface PublishCallback {
  readonly isAmqp?: true;
  /** True if the broker itself publishes. It reports a refusal in its own words. */
  readonly isOwn?: true;
  /** Names a publisher without a client id, so that its messages wait only for its own earlier ones. */
  readonly orderKey?: symbol | undefined;
  /**
   * True if the publisher cannot retry this message, as with a Will. Such a message is accepted
   * even when an AMQP queue is full.
   */
  readonly promised?: true;
  /**
   * True if the publisher keeps a message that finds no room at `max_bytes`, and tries again, as a
   * bridge and a Will do. Such a message is not sent on unstored, whatever its QoS.
   */
  readonly waitsForRoom?: boolean;
  /**
   * True if this publish is a retry, and the connected subscribers already got the message in the
   * failed attempt. If storing fails again, the message is not sent to them again.
   */
  readonly retrying?: boolean;
  /**
   * Shared by all attempts of one publish on an ordinary topic. It collects the connections and
   * shared subscriptions that were sent the message, so that a later attempt leaves them out.
   */
  readonly reached?: WeakSet<object>;
  /** True if the sender of a publish at QoS 0 is told nothing of its result, as in MQTT. */
  readonly silentAtQos0?: boolean;
  /** Says whether the publisher asks for no durability, if the QoS does not tell. */
  readonly unpromised?: boolean;
  /** True if the sender is told of no success, whatever the QoS, as in AMQP without confirms. */
  readonly unconfirmed?: boolean;
  /** True if no subscriber may get the message before it is stored. */
  readonly storesFirst?: true;
  /** Set by a client's own connection, whose publishes may wait to share a commit. */
  readonly patience?: Patience | undefined;
  /** Returns the mark with which `provider` notes that it has stored a bridged record. */
  readonly markIn?: ((provider: Provider) => NoteMark | undefined) | undefined;
  /** The user and the address are recorded if the publish is refused. */
  readonly user?: string;
  readonly address?: string;
  /** Set by an MQTT client's own connection, whose publishes may take the direct way. */
  readonly pace?: PublisherPace | undefined;
  /** Gives the copy of the payload that a publish on the direct way keeps in place of the request's. */
  readonly payloadCopied?: ((token: number, copy: Uint8Array) => void) | undefined;
  /** Set once a publish of this connection has been left unanswered. */
  readonly withheld?: UnansweredPublishes | undefined;
  /** Set if the publish is stored together with its neighbours, or not at all. */
  readonly joint?: JointWrite | undefined;
  /**
   * Called before `answered` for an accepted publish, unless no store, subscriber or other
   * destination took the message.
   * @param offset the message's offset in its channel, or 0 if it has none
   */
  readonly taken?: (message: BorrowedMessage, offset: Offset) => void;
  /**
   * Tells an AMQP publisher, before `answered`, that the message was only for persistent sessions
   * and shared subscriptions, and that all have lost it at the `max_bytes` of the provider `full`.
   * That alone does not refuse the publish.
   */
  reachedNobody?(full: Provider): void;
  /** Called before a refusal if another provider has stored its part, which a retry would repeat. */
  partlyStored?(): void;
  /**
   * Called once for each publish, when it is stored or refused. The call may happen synchronously.
   * @param token the number that the caller passed with the publish to identify it
   */
  answered(token: number, refusal: Refusal | undefined): void;
}

/** What the caller of a publish must heed before it takes the next one from the same client. */
export interface Backpressure {
  /** A provider that the publish was submitted to, and that should get no more writes for now. */
  readonly overloaded: Provider | undefined;
  /** The subscribers of an ordinary topic. After many of them, other clients should have a turn. */
  readonly fanOut: number;
  /** True if nothing refers to the request's payload any more, so its bytes may be overwritten. */
  readonly payloadFree?: boolean;
  /** True if the connection should not be read until its publishes have their answers. */
  readonly hasItsShare?: boolean;
}

export const NO_BACKPRESSURE: Backpressure = { overloaded: undefined, fanOut: 0 };

/** Returns true if nobody is promised that the message is on disk. */
export function isUnpromised({ qos }: BorrowedMessage, callback: PublishCallback): boolean {
  // The broker forgets a Will, or a change that it has announced, once that is published.
  return callback.unpromised ?? (qos === 0 && !callback.promised && !callback.storesFirst);
}

/**
 * Returns true if no sender waits for an acknowledgement, so that a refusal would only cost further
 * subscribers the message. At `max_bytes`, such a publish goes on without the broadcast log.
 */
export function awaitsNoAnswer({ promised, storesFirst, unconfirmed }: PublishCallback): boolean {
  return promised === true || storesFirst === true || unconfirmed === true;
}

/** Returns the provider if it is overloaded now. */
export function submitTo(
  provider: Provider,
  entry: PublishEntry,
  { joint, markIn }: Pick<PublishCallback, "joint" | "markIn"> = {},
): Provider | undefined {
  const mark = markIn?.(provider);
  if (mark !== undefined) entry = new MarkedEntry(entry, mark);
  if (!joint?.takes(provider, entry)) provider.submit(entry);
  return provider.accepting ? undefined : provider;
}

/**
 * A mark is a promise to the bridge, whatever the message's QoS. This is a class, because an object
 * literal with a getter is slow to make.
 */
class MarkedEntry implements PublishEntry {
  readonly rows: PublishEntry["rows"];
  readonly bytes: number;
  readonly marks: readonly NoteMark[];

  constructor(private readonly entry: PublishEntry, mark: NoteMark) {
    this.rows = entry.rows;
    this.bytes = entry.bytes;
    this.marks = [mark];
  }

  get reach(): number | undefined {
    return this.entry.reach;
  }

  committed(): void {
    this.entry.committed?.();
  }

  settled(failure: StorageFailure | undefined): void {
    this.entry.settled(failure);
  }
}

/** A publish that has passed its checks, with everything that it goes to. */
export interface Accepted {
  readonly message: BorrowedMessage;
  readonly channel: Destination | undefined;
  /** Empty for a channel, which has its own readers. */
  readonly subscribers: readonly Session[];
  readonly groups: readonly ShareGroup[];
  readonly copies: readonly Copies[];
  /** True if a bridge has brought this message before, so that newer ones may have followed it. */
  readonly isRepeat?: true;
}

/** Returns the providers of a message's channel and of the copies that it cannot do without. */
export function homesOf({ channel, copies }: Pick<Accepted, "channel" | "copies">): Provider[] {
  const needed = copies.filter(({ rows, unstored }) => rows.length > 0 && unstored === undefined);
  return [...needed, ...channel ? [channel] : []].map(({ provider }) => provider);
}

export interface Destinations {
  readonly routes: Routes;
  readonly broadcast: Broadcast;
  readonly broadcastLog: BroadcastLog;
  readonly shares: Shares;
  readonly retained: LatestStore;
  /** Sets the deadline for a retained QoS 0 message. Returns false if it may not wait. */
  beginRetainedWait(): boolean;
  providerOf(store: { readonly channel: string }): Provider;
}

export interface Pipeline {
  readonly destinations: Destinations;
  readonly values: ValueWrites;
  readonly goingAhead: GoingAhead;
  homeOf(store: { readonly channel: string }): Provider;
  countUnmatched(): void;
  stored(
    channel: Destination | undefined,
    message: AcceptedMessage,
    callback: PublishCallback,
    token: number,
  ): void;
  failed(
    topic: string,
    clientId: string,
    callback: PublishCallback,
    token: number,
    failure: StorageFailure,
    home: Provider,
    passedOn?: boolean,
  ): void;
}

export type AcceptedMessage =
  & Pick<PublishRequest, "topic" | "payload" | "qos" | "retain">
  & { readonly clientId?: string };
