/** Reports the messages that still wait for a session when `max_session_expiry` ends it. */
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import { sessionReader, StorageClosed } from "../../storage/contract.ts";
import { MOST_FILTERS } from "../../storage/index/selector.ts";
import { inRanges } from "../../storage/logs/offset_ranges.ts";
import { PAGE_BYTES } from "../../storage/paging/value_pages.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { Context } from "../context.ts";
import { isExpired } from "../session/delivery.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry } from "../session/window.ts";
import { isPlain } from "../subscribing/filter_admission.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { SessionPositions } from "./session_positions.ts";

/** The alert says "at least", so a large backlog need not be read to its end. */
const MOST_COUNTED = 1_000;
const PAGE_RECORDS = 256;

export class ExpiryLosses {
  /** A whole fleet may expire at once, and each count holds a page in memory. */
  readonly #counting = new Serial();
  /** The sessions whose positions could not be read. */
  readonly #unloaded = new WeakSet<Session>();

  constructor(
    private readonly context: Context,
    private readonly deps: LifecycleDependencies,
    private readonly positions: SessionPositions,
  ) {}

  /** Loads what `report` needs of a restored session. The caller must hold the client id's lock. */
  prepare(session: Session): Promise<void> {
    return this.positions.loadAll(session).catch((error) => {
      if (this.#failed(session, error)) this.#unloaded.add(session);
    });
  }

  /**
   * Call it in the turn in which the session ends, and before that. It never rejects, and resolves when
   * the unread records of channels are counted too.
   */
  async report(session: Session): Promise<void> {
    const { subscriberLosses } = this.context;
    const reader = logReaders.of(session);
    reader?.dropExpired();
    const ofGroups = [...session.rows?.log.ofGroups() ?? []];
    const shared = new Set(ofGroups.map(({ entry }) => entry));
    const sent = [...session.outbox.window.entries()].filter((entry) =>
      entry.source === session.rows?.log && !shared.has(entry) && this.#waits(entry)
    );
    subscriberLosses.ofExpired(session.clientId, (reader?.length ?? 0) + sent.length);
    for (const filter of session.subscriptions.keys()) {
      const group = this.deps.shares.get(filter);
      // A shared subscription keeps its messages for as long as it has another durable member.
      const isLast = group?.members.all.every((each) =>
        each.session === session || !each.kept || each.session.ended
      );
      if (!group?.kept || !isLast) continue;
      group.backlog.dropExpired();
      const assigned = ofGroups.filter((it) => it.group.name === filter && this.#waits(it.entry));
      subscriberLosses.ofExpired(group.name, group.backlog.length + assigned.length);
    }
    await Promise.all(this.deps.appendChannels.map((each) => this.#reportUnread(session, each)));
  }

  #waits({ state, delivery }: WindowEntry): boolean {
    return state !== "received" && state !== "released" &&
      !isExpired(delivery.message, this.context.clock.wall());
  }

  async #reportUnread(session: Session, channel: AppendChannel): Promise<void> {
    const { clock, subscriberLosses } = this.context;
    const filters = [...session.subscriptions.values()]
      .filter(({ filter, qos }) => qos > 0 && isPlain(filter) && channel.touches(filter))
      .map(({ filter }) => filter);
    const consumer = channel.consumer(session);
    if (filters.length === 0) return;
    if (consumer === undefined) {
      const isInDoubt = this.#unloaded.has(session) && isBehind(session, channel);
      return subscriberLosses.ofExpired(session.clientId, Number(isInDoubt));
    }
    const { open, from: first, done = [] } = consumer.backlog;
    const { end, store } = channel;
    const selecting = filters.length > MOST_FILTERS ? ["#"] : filters;
    let found = open;
    await this.#counting.run(async () => {
      for (let from = first; from < end && found < MOST_COUNTED;) {
        const page = await store.readMatching(from, selecting, PAGE_RECORDS, PAGE_BYTES);
        from = page.belowFloor ? page.floor : page.next;
        for (const { offset, message } of page.belowFloor ? [] : page.records) {
          if (offset >= end || inRanges(done, offset)) continue;
          if (!channel.deliversExpired && isExpired(message, clock.wall())) continue;
          if ((session.grant(message)?.qos ?? 0) > 0) found++;
        }
      }
    }).catch((error) => {
      if (this.#failed(session, error)) found ||= 1;
    });
    subscriberLosses.ofExpired(session.clientId, found);
  }

  /** Returns true unless the broker is stopping. The caller then reports one message, rather than no loss. */
  #failed({ clientId: client }: Session, error: unknown): boolean {
    if (error instanceof StorageClosed) return false;
    this.context.log.warn("cannot count the records that an expired session had not read", {
      client,
      error: errorText(error),
    });
    return true;
  }
}

function isBehind({ clientId }: Session, { store, end }: AppendChannel): boolean {
  const reader = sessionReader(clientId);
  return Iterator.from(store.readers()).some(([name, offset]) => name === reader && offset < end);
}
