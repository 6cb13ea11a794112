import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { SessionStore } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import { Reason } from "../refusals/reason.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import { ENTRY_BYTES, type WindowEntry } from "../session/window.ts";
import { Member } from "./member.ts";
import { type GroupDelivery, LOG_ENTRY_BYTES } from "../session/log_rows.ts";
import { listAsRequeued } from "./unfinished_deliveries.ts";

const CHECKS_PER_TIMEOUT = 8;

/** `since` is the time at which this delivery became the member's oldest unacknowledged one. */
interface OldestDelivery {
  readonly entry: WindowEntry;
  readonly state: WindowEntry["state"];
  readonly link: ClientLink;
  readonly since: number;
}

/**
 * Detects hung members of one shared subscription group, for `broker.share.ack_timeout`. A member
 * is hung if its oldest unacknowledged delivery stays the same for the whole timeout.
 *
 * The timer runs only while a member has an unacknowledged delivery.
 */
export class AckTimeout {
  #oldest = new Map<Member, OldestDelivery>();
  #timer: Timer | undefined;

  constructor(
    private readonly group: { readonly name: string; readonly members: { all: readonly Member[] } },
    private readonly timeoutMs: number,
    private readonly store: SessionStore,
    private readonly context: Context,
  ) {}

  /** Call it whenever the group may have sent a message. */
  watch(): void {
    this.#timer ??= this.context.timers.after(this.timeoutMs / CHECKS_PER_TIMEOUT, this.#check);
  }

  readonly #check = (): void => {
    const now = this.context.clock.monotonic();
    const before = this.#oldest;
    this.#oldest = new Map();
    this.#timer = undefined;
    for (const member of this.group.members.all) {
      const { link, outbox } = member.session;
      // An entry in the state `received` waits for the broker's storage and not for the member.
      const entry = outbox.window.entries().find((each) =>
        each.inFlight && each.state !== "received"
      );
      if (link === undefined || entry === undefined) continue;
      const { state } = entry;
      const known = before.get(member);
      const same = known?.entry === entry && known.link === link && known.state === state;
      if (same && now - known.since >= this.timeoutMs) this.#disconnect(member.session, link);
      else this.#oldest.set(member, same ? known : { entry, state, link, since: now });
    }
    if (this.#oldest.size > 0) this.watch();
  };

  /**
   * A hung member's unacknowledged messages must be requeued for the other subscribers:
   * - Messages from `append` channels are requeued when the connection closes.
   * - All other messages are requeued when the session ends.
   *
   * A persistent session does not end at a disconnect. So for a persistent session, this method
   * requeues the QoS 1 messages itself.
   */
  #disconnect(session: Session, link: ClientLink): void {
    link.end({
      code: Reason.AdministrativeAction,
      reason: `a member of ${this.group.name} left a message unacknowledged for longer than ` +
        "broker.share.ack_timeout",
    });
    if (!session.durable) return;
    const { window } = session.outbox;
    const atQos1 = window.entries().filter(({ qos }) => qos === 1);
    for (const [source, entries] of Map.groupBy(atQos1, ({ source }) => source)) {
      if (!(source instanceof Member)) continue;
      for (const entry of entries) window.remove(entry);
      source.ended(entries);
    }
    this.#takeStored(session, link).catch((error) =>
      this.context.log.error("cannot take messages from a hung member; they stay in its session", {
        group: this.group.name,
        client: session.clientId,
        error: errorText(error),
      })
    );
  }

  /**
   * The messages are first requeued in storage, and only then removed from the client's session. A
   * crash between the two steps therefore loses no message.
   */
  async #takeStored(session: Session, hung: ClientLink): Promise<void> {
    const { rows } = session;
    const returns = ({ entry, group }: GroupDelivery) => entry.qos === 1 && group.kept;
    const held = new Set(rows?.log.ofGroups().filter(returns));
    if (rows === undefined || held.size === 0) return;
    await rows.flush("departed");
    const unacknowledged = rows.log.ofGroups().filter((each) => held.has(each));
    const messages = unacknowledged.map(({ entry, group }) => ({ group, offset: entry.offset }));
    await listAsRequeued(messages, this.store, "departed");
    // A member that has reconnected meanwhile has been sent its messages again, and keeps them.
    const away = session.link === undefined || session.link === hung;
    const taken = unacknowledged.filter((each) =>
      away && returns(each) && rows.log.surrender(each.entry)
    );
    for (const { entry, group } of taken) {
      group.giveBack(entry.offset, entry.bytes - ENTRY_BYTES - LOG_ENTRY_BYTES);
    }
  }
}
