/**
 * Holds the run-time users in memory and changes them. A change is checked, written to the disk,
 * and only then made in memory, so no login ever sees a change that a power cut could undo. The
 * exception is disabling, which also takes effect if storage fails.
 */
import type { Clock } from "../../platform/time/clock.ts";
import { KeyedLocks } from "../../platform/async/keyed_locks.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory, NO_MEMORY } from "../../platform/memory/account.ts";
import { retryLater } from "../../platform/async/retry.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { UserStore } from "./store.ts";
import { memoryToCheckText } from "../../passwords/plugin_hashes.ts";
import { userFault } from "../../passwords/user_fault.ts";
import { type StoredUser, type UserRecord, withNewId } from "./user.ts";

const HOLDER = "users";

/** The memory of one user's objects and map entry, apart from the characters of its texts. */
const BYTES_PER_USER = 320;

/**
 * A change that makes a user larger by at most this many bytes also works in a full provider. It is
 * enough for a new password of a user who had none.
 */
const MOST_GROWTH_IN_RESERVE = 256;

/** The fields that a change sets. The others keep their values. */
export type UserChange = Partial<Omit<UserRecord, "name">>;

/** A change that is not allowed. Nothing was written. */
export class UserRefused extends Error {
  constructor(readonly kind: "invalid" | "missing" | "taken" | "full", reason: string) {
    super(reason);
  }
}

/** Storage failed to keep that a user is disabled. The running broker refuses the user all the same. */
export class LockedOutOnly extends Error {
  constructor(cause: unknown) {
    super(
      "the user is locked out now, but a restart may enable it until storage works again: " +
        errorText(cause),
    );
  }
}

interface UserDirectoryOptions {
  readonly maxUsers: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  inPasswordFile(name: string): boolean;
  /** Returns the roles of the ACL file by name, or undefined if there is no ACL file. */
  roles(): ReadonlyMap<string, unknown> | undefined;
  /**
   * Applies a change of a user to its sessions and connections.
   * @param before the user before the change, or undefined for a new one
   */
  changed(name: string, before: StoredUser | undefined): Promise<void>;
}

export class UserDirectory {
  readonly #users = new Map<string, StoredUser>();
  readonly #locks = new KeyedLocks();
  /** The number of new users that are being written. They count against the limit. */
  #adding = 0;
  #bytes = 0;
  /** The number of users for each amount of memory that a check of a password takes. */
  readonly #usersByCost = new Map<number, number>();
  /** The names for which storage may differ from memory, because a write failed. */
  readonly unrestored = new Set<string>();
  /** The number of changes since the start that were stored, and that storage failed to keep. */
  readonly changes = { stored: 0, failed: 0 };

  private constructor(
    private readonly store: UserStore,
    private readonly options: UserDirectoryOptions,
  ) {}

  /** @throws Error if the users cannot be read */
  static async load(store: UserStore, options: UserDirectoryOptions): Promise<UserDirectory> {
    const directory = new UserDirectory(store, options);
    for await (const user of store.all()) directory.#remember(user.name, user);
    memory.add({ name: HOLDER, measure: (report) => report(directory.#bytes, "broker", HOLDER) });
    return directory;
  }

  get size(): number {
    return this.#users.size;
  }

  get checkBytes(): number {
    return this.#usersByCost.keys().reduce((most, bytes) => Math.max(most, bytes), 0);
  }

  get(name: string): StoredUser | undefined {
    return this.#users.get(name);
  }

  values(): MapIterator<StoredUser> {
    return this.#users.values();
  }

  unknownRoles(roles: readonly string[] | null): string[] {
    const known = this.options.roles();
    return roles?.filter((role) => known?.has(role) !== true) ?? [];
  }

  /** @throws UserRefused or StorageFailure, and then nothing has changed */
  add(record: UserRecord): Promise<StoredUser> {
    const { name } = record;
    const { maxUsers } = this.options;
    return this.#inTurn(name, async () => {
      const user = withNewId(record);
      this.#check(user, undefined);
      if (this.#users.has(name)) throw new UserRefused("taken", "this user exists already");
      if (this.options.inPasswordFile(name)) {
        throw new UserRefused("taken", "a password file has this name; change the user there");
      }
      if (this.#users.size + this.#adding >= maxUsers) {
        const says = `there are ${maxUsers} users already; raise broker.auth.users.max_users`;
        throw new UserRefused("full", says);
      }
      this.#adding++;
      await this.#write(name, user).finally(() => this.#adding--);
      return user;
    });
  }

  /**
   * @throws UserRefused or StorageFailure, and then nothing has changed
   * @throws LockedOutOnly if storage failed and the change disables the user
   */
  change(name: string, change: UserChange): Promise<StoredUser> {
    return this.#inTurn(name, async () => {
      const before = this.#existing(name);
      const user = { ...before, ...change };
      this.#check(user, before);
      await this.#write(name, user, change.disabled ? { ...before, disabled: true } : undefined);
      return user;
    });
  }

  /** @throws UserRefused or StorageFailure, and then nothing has changed */
  remove(name: string): Promise<void> {
    return this.#inTurn(name, async () => {
      this.#existing(name);
      await this.#write(name, undefined);
    });
  }

  async #inTurn<T>(name: string, work: () => Promise<T>): Promise<T> {
    const release = await this.#locks.acquire(name);
    try {
      return await work();
    } finally {
      release();
    }
  }

  #existing(name: string): StoredUser {
    const user = this.#users.get(name);
    if (user !== undefined) return user;
    const more = this.options.inPasswordFile(name) ? "; the name is in a password file" : "";
    throw new UserRefused("missing", `there is no such user${more}`);
  }

  #check(user: StoredUser, before: StoredUser | undefined): void {
    const fault = userFault(user);
    if (fault !== undefined) throw new UserRefused("invalid", fault);
    // A role that a reload has removed must not stand in the way of disabling its user.
    const unknown = this.unknownRoles(user.roles).find((role) => !before?.roles?.includes(role));
    if (unknown !== undefined) {
      throw new UserRefused(
        "invalid",
        this.options.roles() === undefined
          ? "roles need an ACL file; set broker.mqtt.acl_file, or leave roles out"
          : `the ACL file has no role ${JSON.stringify(unknown)}; add it there and reload`,
      );
    }
    // A new password or fewer roles must work however short memory is.
    const growth = bytesOf(user) - bytesOf(before);
    if (growth >= BYTES_PER_USER && !memory.admits(HOLDER, growth, "broker", HOLDER)) {
      throw new UserRefused("full", NO_MEMORY);
    }
  }

  /** @param lockedOut the user that holds in memory if the write fails */
  async #write(name: string, user: StoredUser | undefined, lockedOut?: StoredUser): Promise<void> {
    try {
      await this.#store(name, user);
    } catch (error) {
      this.changes.failed++;
      const fields = { name, error: errorText(error) };
      if (lockedOut === undefined) {
        this.options.log.error("cannot store a change of a user; nothing was changed", fields);
      } else {
        this.options.log.error("cannot store that a user is disabled; it is locked out", fields);
        await this.#apply(name, lockedOut);
      }
      await this.#restore(name);
      throw lockedOut === undefined ? error : new LockedOutOnly(error);
    }
    this.changes.stored++;
    this.unrestored.delete(name);
    await this.#apply(name, user);
  }

  async #apply(name: string, user: StoredUser | undefined): Promise<void> {
    const before = this.#users.get(name);
    this.#remember(name, user);
    await this.options.changed(name, before);
  }

  #store(name: string, user: StoredUser | undefined): Promise<void> {
    if (user === undefined) return this.store.remove(name);
    const growth = bytesOf(user) - bytesOf(this.#users.get(name));
    return this.store.put([user], this.options.clock.wall(), growth <= MOST_GROWTH_IN_RESERVE);
  }

  /**
   * Makes storage agree with memory after a failed write. A write whose flush failed has been
   * committed, and would otherwise take effect at the next start. Call it in the user's turn.
   */
  async #restore(name: string): Promise<void> {
    const user = this.#users.get(name);
    try {
      const stored = await this.store.get(name);
      if (JSON.stringify(stored) !== JSON.stringify(user)) await this.#store(name, user);
      else await this.store.provider.flush?.();
      this.unrestored.delete(name);
    } catch (error) {
      if (!this.unrestored.has(name)) {
        this.options.log.error("storage may hold another state of a user; trying again", {
          name,
          error: errorText(error),
        });
      }
      this.unrestored.add(name);
      retryLater(this.options.timers, () =>
        void this.#inTurn(name, async () => {
          if (this.unrestored.has(name)) await this.#restore(name);
        }));
    }
  }

  #countCost(user: StoredUser | undefined, change: 1 | -1): void {
    if (user?.hash === undefined) return;
    const bytes = memoryToCheckText(user.hash);
    const users = (this.#usersByCost.get(bytes) ?? 0) + change;
    if (users === 0) this.#usersByCost.delete(bytes);
    else this.#usersByCost.set(bytes, users);
  }

  #remember(name: string, user: StoredUser | undefined): void {
    this.#countCost(this.#users.get(name), -1);
    this.#countCost(user, 1);
    this.#bytes += bytesOf(user) - bytesOf(this.#users.get(name));
    if (user === undefined) this.#users.delete(name);
    else this.#users.set(name, user);
  }
}

function bytesOf(user: StoredUser | undefined): number {
  if (user === undefined) return 0;
  const { name, hash = "", clientId = "", roles } = user;
  return (roles ?? []).reduce(
    (sum, role) => sum + 24 + role.length,
    BYTES_PER_USER + name.length + hash.length + clientId.length,
  );
}
