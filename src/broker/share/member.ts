import type { StoredSubscription } from "../../storage/contract.ts";
import type { Message, Offset, QoS } from "../../storage/record.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import type { DeliverySource } from "../session/outbox.ts";
import { logReaders } from "../broadcast/log_reader.ts";

/** What a member tells its group. */
interface MemberGroup {
  readonly members: { changed(): void };
  pumpSoon(): void;
  pump(): void;
  leave(session: Session): void;
  finishedInMemory(offset: Offset): void;
  endedInMemory(entries: readonly WindowEntry[]): void;
}

const NO_IDENTIFIERS: readonly number[] = [];

/**
 * One session in one shared group: what its subscription asks, and the window source of what it is
 * handed from memory. What outlives the broker is handed through the session's log window instead.
 */
export class Member implements DeliverySource {
  subscription: StoredSubscription;
  /** The group knows that it is connected. */
  #present = false;

  constructor(
    private readonly group: MemberGroup,
    readonly session: Session,
    subscription: StoredSubscription,
  ) {
    this.subscription = subscription;
  }

  get qos(): QoS {
    return this.subscription.qos;
  }

  /** Its deliveries are stored with its session. */
  get kept(): boolean {
    return this.session.durable && this.session.lifetime.stored &&
      logReaders.of(this.session) !== undefined;
  }

  /** Connected, the socket keeps up, and its session is not being replaced. */
  get ready(): boolean {
    const { session } = this;
    return session.link !== undefined && !session.ended && !session.lifetime.frozen &&
      session.outbox.canSend();
  }

  /** What a delivery of the group carries of this member's subscription. */
  get identifiers(): readonly number[] {
    const { identifier } = this.subscription;
    return identifier === undefined ? NO_IDENTIFIERS : [identifier];
  }

  mayReceive({ topic }: Message): boolean {
    const { access } = this.session;
    return access === undefined || (access.mayReceive(topic) && !access.rules.denies("share"));
  }

  /** Whether the delivery fits the client's Maximum Packet Size. */
  takes(delivery: Delivery): boolean {
    const { link } = this.session;
    return link !== undefined && link.takes(delivery);
  }

  pump(): void {
    if (!this.#present) this.group.members.changed();
    this.#present = true;
    this.group.pump();
  }

  detached(): void {
    this.#present = false;
    this.group.members.changed();
    this.group.pumpSoon();
  }

  acknowledged(entry: WindowEntry): void {
    this.group.finishedInMemory(entry.offset);
  }

  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }

  resend(_entry: WindowEntry): boolean {
    return true;
  }

  /** No longer chosen, and no longer told of room; what it was handed is looked at next. */
  leave(): void {
    this.group.leave(this.session);
  }

  /** Its session ended with these unacknowledged. */
  ended(entries: readonly WindowEntry[]): void {
    this.group.endedInMemory(entries);
  }
}
