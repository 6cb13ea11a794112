/**
 * Keeps the run-time users in an internal `latest` store, one value for each user. It does not
 * serialise changes or decide whether they are allowed; `directory.ts` does.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { ChannelImage, Provider } from "../../storage/contract.ts";
import { retainedText, storeRows, USER_NOTES } from "../../storage/notes/rows.ts";
import { RUN_TIME_USER, userTopicOf } from "../../storage/notes/broker_kinds.ts";
import { NoteStore, parseRights } from "../../storage/notes/store.ts";
import { FIRST_OFFSET, type Message } from "../../storage/record.ts";
import { userFault } from "../../passwords/user_fault.ts";
import { asAsked, type StoredUser, type UserRecord, withNewId } from "./user.ts";

export class UserStore {
  private constructor(readonly provider: Provider, private readonly notes: NoteStore<StoredUser>) {}

  /** @throws StorageFailure */
  static async open(provider: Provider): Promise<UserStore> {
    return new UserStore(provider, await NoteStore.open<StoredUser>(provider, RUN_TIME_USER));
  }

  /** @throws Error if a record is damaged */
  async *all(): AsyncGenerator<StoredUser> {
    for await (const { note } of this.notes.sound("#")) yield asAsked(note);
  }

  async get(name: string): Promise<StoredUser | undefined> {
    const user = await this.notes.read(userTopicOf(name));
    return user && asAsked(user);
  }

  /**
   * Stores users in one transaction, and resolves once that is on the disk.
   * @param usesReserve true to use the space that a full provider keeps back from publishes
   * @throws StorageFailure. If only the flush failed, the transaction has been committed.
   */
  async put(users: readonly StoredUser[], now: Nanoseconds, usesReserve = false): Promise<void> {
    const rows = users.map((user) => ({
      ...this.notes.row(userTopicOf(user.name), user, now),
      usesReserve,
    }));
    const stored = storeRows(this.provider, rows);
    this.provider.hurry?.();
    await stored;
    await this.provider.flush?.();
  }

  /**
   * Deletes a user, and resolves once that is on the disk. It also works in a full provider.
   * @throws StorageFailure. If only the flush failed, the transaction has been committed.
   */
  async remove(name: string): Promise<void> {
    const topic = userTopicOf(name);
    const record = await this.notes.values.get(topic);
    if (record !== undefined) await this.notes.remove([{ topic, offset: record.offset }]);
    await this.provider.flush?.();
  }
}

/** @throws Error if the stored value is not a user */
export function parseUser(value: Pick<Message, "topic" | "payload">, provider: string): StoredUser {
  return parseRights(RUN_TIME_USER, value, provider);
}

/**
 * Returns the store of `users` as an import into new storage takes it. The names must differ.
 * @throws Error if `userFault` refuses a user
 */
export function usersImage(users: readonly UserRecord[], now: Nanoseconds): ChannelImage {
  const records = users.map(checkedUser).map((user, i) => ({
    offset: FIRST_OFFSET + i,
    message: retainedText(userTopicOf(user.name), JSON.stringify(user), now),
  }));
  return {
    name: USER_NOTES,
    kind: "latest",
    floor: FIRST_OFFSET,
    next: FIRST_OFFSET + records.length,
    records,
    jobs: [],
    positions: [],
    holds: [],
  };
}

function checkedUser(user: UserRecord | StoredUser): StoredUser {
  const fault = userFault(user);
  if (fault !== undefined) throw new Error(`user ${JSON.stringify(user.name)}: ${fault}`);
  return "id" in user ? user : withNewId(user);
}
