import type { GroupImage, StoredSubscription } from "../../storage/contract.ts";
import { sharedInner } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { Context } from "../context.ts";
import { KeyedLocks } from "../../platform/async/keyed_locks.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import type { Session } from "../session/session.ts";
import { ShareGroup } from "./group.ts";

const CACHED_TOPICS = 8_192;

const NO_GROUPS: readonly ShareGroup[] = [];

export class Shares {
  /** How many groups have been deleted from storage since the start. */
  deletions = 0;
  readonly #groups = new Map<string, ShareGroup>();
  readonly #tree = new SubscriptionTree<ShareGroup, ShareGroup>();
  readonly #matching = new Map<string, readonly ShareGroup[]>();
  /**
   * One lock for each shared group, so that the creation and the deletion of the group's stored
   * read position never overlap.
   */
  readonly #locks = new KeyedLocks();

  constructor(
    private readonly broadcastLog: BroadcastLog,
    private readonly context: Context,
    /** Undefined if waiting messages do not expire. */
    private readonly expiresAfterMs: number | undefined,
    /** Undefined if there is no time limit for acknowledgements. */
    private readonly ackTimeoutMs?: number,
  ) {}

  get size(): number {
    return this.#groups.size;
  }

  get(name: string): ShareGroup | undefined {
    return this.#groups.get(name);
  }

  values(): IterableIterator<ShareGroup> {
    return this.#groups.values();
  }

  matching(topic: string): readonly ShareGroup[] {
    if (this.#groups.size === 0) return NO_GROUPS;
    let groups = this.#matching.get(topic);
    if (groups === undefined) {
      const found: ShareGroup[] = [];
      this.#tree.match(topic, (group) => {
        if (group.size > 0 || group.kept) found.push(group);
      });
      groups = found.length === 0 ? NO_GROUPS : found;
      if (this.#matching.size >= CACHED_TOPICS) this.#matching.clear();
      this.#matching.set(topic, groups);
    }
    return groups;
  }

  /** Resolves to the function that releases the locks. */
  async lock(names: readonly string[]): Promise<() => void> {
    const releases: (() => void)[] = [];
    // Acquire the locks in sorted order, to avoid a deadlock.
    for (const name of [...new Set(names)].sort()) releases.push(await this.#locks.acquire(name));
    return () => {
      for (const release of releases) release();
    };
  }

  /**
   * Finds the shared groups in `names` that are not in storage yet, and returns an initial state
   * for each. A new group receives only messages that are published from now on, unless it has
   * been waiting for room. The caller must store the result together with the subscribing session.
   */
  missing(names: readonly string[]): GroupImage[] {
    return names.filter((name) => !this.#groups.get(name)?.kept).map((name) =>
      this.#groups.get(name)?.awaitsRoom
        ? this.image(name)
        : { name, cursor: this.broadcastLog.end, returned: [] }
    );
  }

  /**
   * Call this after shared subscription groups have been written to storage.
   *
   * If a SUBSCRIBE created the groups, the caller must add the subscribing session to them right
   * away, with no `await` in between.
   */
  founded(images: readonly GroupImage[]): void {
    for (const { name, cursor } of images) {
      const group = this.make(name);
      group.kept = true;
      group.backlog.position.begin(cursor);
    }
  }

  /** Returns the groups in `names` whose only persistent member is `session`. */
  lastOf(session: Session, names: readonly string[]): string[] {
    return names.filter((name) => {
      const group = this.#groups.get(name);
      return group !== undefined && group.kept && !group.otherKept(session);
    });
  }

  ended(names: readonly string[]): void {
    this.deletions += names.length;
    for (const name of names) {
      const group = this.#groups.get(name);
      if (group === undefined) continue;
      group.kept = false;
      group.backlog.clear();
      this.forgetIfEmpty(group);
    }
  }

  join(session: Session, subscription: StoredSubscription): void {
    this.make(subscription.filter).join(session, subscription);
    this.#matching.clear();
  }

  leave(session: Session, name: string): void {
    const group = this.#groups.get(name);
    if (group === undefined) return;
    group.leave(session);
    this.forgetIfEmpty(group);
  }

  make(name: string): ShareGroup {
    let group = this.#groups.get(name);
    if (group === undefined) {
      const inner = sharedInner(name);
      if (inner === undefined) throw new Error(`${name} is no shared subscription`);
      group = new ShareGroup(
        name,
        inner,
        this.broadcastLog,
        this.context,
        this.expiresAfterMs,
        this.ackTimeoutMs,
      );
      this.#groups.set(name, group);
      this.#tree.add(inner, group, group);
      this.#matching.clear();
    }
    return group;
  }

  forgetIfEmpty(group: ShareGroup): void {
    if (group.size > 0 || group.kept) return;
    this.context.subscriberLosses.absenceEnded(group.name);
    this.#matching.clear();
    if (group.readsChannels) return;
    this.#groups.delete(group.name);
    this.#tree.remove(group.filter, group);
  }

  /** Members join later, as their sessions are restored. */
  restore(images: readonly GroupImage[]): void {
    this.founded(images.filter(({ name }) => sharedInner(name) !== undefined));
    for (const group of this.#groups.values()) group.logFirstBelow = this.broadcastLog.end;
  }

  /**
   * Finds the shared subscription group of an in-flight message that is restored at startup. If the
   * group `name` no longer exists, returns a temporary group, so that the delivery can still
   * finish. Returns undefined if `name` is not a valid `$share/` filter.
   */
  heir(name: string): ShareGroup | undefined {
    if (sharedInner(name) === undefined) return undefined;
    return this.#groups.get(name) ?? new ShareGroup(
      name,
      sharedInner(name)!,
      this.broadcastLog,
      this.context,
      this.expiresAfterMs,
    );
  }

  memberless(): string[] {
    return [...this.#groups.values()].filter(({ kept, someKept }) => kept && !someKept)
      .map(({ name }) => name);
  }

  image(name: string): GroupImage {
    const backlog = this.#groups.get(name)?.backlog;
    return {
      name,
      cursor: backlog?.position.cursorWith(undefined) ?? this.broadcastLog.end,
      returned: backlog?.position.rows ?? [],
    };
  }
}
