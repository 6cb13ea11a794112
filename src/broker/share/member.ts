import type { StoredSubscription } from "../../storage/contract.ts";
import type { Message, Offset, QoS } from "../../storage/record.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";
import type { DeliverySource } from "../session/outbox.ts";
import { askRight, type SendVerdict } from "../session/sending.ts";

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
 * One session's membership in a shared subscription group, with its subscription options. It also
 * forwards the client's acknowledgements to the group, but only for deliveries that are not tracked
 * in storage.
 */
export class Member implements DeliverySource, WindowSource {
  readonly sharesLogRows = true;
  #subscription: StoredSubscription;
  #grant: SubscriptionGrant | undefined;
  /** True once the group has been told that this member is connected. */
  #present = false;

  constructor(
    private readonly group: MemberGroup,
    readonly session: Session,
    subscription: StoredSubscription,
  ) {
    this.#subscription = subscription;
  }

  resubscribe(subscription: StoredSubscription): void {
    this.#subscription = subscription;
    this.#grant = undefined;
  }

  get qos(): QoS {
    return this.#subscription.qos;
  }

  get kept(): boolean {
    return this.session.keepsRows;
  }

  get ready(): boolean {
    const { session } = this;
    return session.link !== undefined && !session.ended && !session.lifetime.frozen &&
      session.outbox.canSend();
  }

  get grant(): SubscriptionGrant {
    const { qos, retainAsPublished, identifier } = this.#subscription;
    return this.#grant ??= {
      qos,
      retainAsPublished,
      identifiers: identifier === undefined ? NO_IDENTIFIERS : [identifier],
      several: false,
    };
  }

  /** The answer of a login back end wakes the group, even if the member is not connected. */
  askRight({ topic }: Message): SendVerdict {
    return askRight({ kind: "share" }, this.session, topic, false, this);
  }

  roomMade(): void {
    this.group.pumpSoon();
  }

  /** Also true while a back end has yet to decide, so that the message is kept for the member. */
  mayReceive({ topic }: Message): boolean {
    const { access } = this.session;
    if (access === undefined) return true;
    if (access.rules.denies("share")) return false;
    if (access.mightReceive(topic)) return true;
    access.refusedRead(topic);
    return false;
  }

  pump(): void {
    if (!this.#present) this.group.members.changed();
    this.#present = true;
    this.group.pump();
  }

  detached(): void {
    this.#present = false;
    this.#grant = undefined;
    this.group.members.changed();
    this.group.pumpSoon();
  }

  acknowledged(entry: WindowEntry): void {
    this.group.finishedInMemory(entry.offset);
  }

  /** This does not requeue the member's unacknowledged messages; the caller must do that. */
  leave(): void {
    this.group.leave(this.session);
  }

  ended(entries: readonly WindowEntry[]): void {
    this.group.endedInMemory(entries);
  }
}
