import { Buffer } from "node:buffer";
import {
  type LatestStore,
  type Login,
  StorageFailure,
  type StoredWill,
} from "../../storage/contract.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { NO_HEADERS, NO_PROPERTIES, type Offset } from "../../storage/record.ts";
import type { Copying } from "../publishing/copies.ts";
import { type Publisher, storageRefusal } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import { asWill } from "../will_flag.ts";

const ONLINE = Buffer.from("online");

const CHANGING: Refusal = {
  code: Reason.UnspecifiedError,
  reason: "the topic is being written",
  storageAway: true,
};

/** Returns what the broker writes in the place of a Will. The client has chosen only the topic. */
export function offlineFor({ topic, user }: StoredWill): StoredWill {
  const payload = new TextEncoder().encode("offline");
  const plain = { properties: NO_PROPERTIES, headers: NO_HEADERS };
  return { topic, user, payload, qos: 1, retain: true, delay: 0, ...plain };
}

/** Keeps another broker's bridge from staying `online` after it has lost the right to its Will. */
export class BridgeStatus {
  constructor(private readonly publisher: Publisher) {}

  connecting(login: Login, { topic }: StoredWill): Login {
    const store = this.#storeOf(topic);
    return store === undefined ? login : { ...login, statusFrom: store.next() };
  }

  #storeOf(topic: string): LatestStore | undefined {
    const { routes, retained } = this.publisher.destinations;
    const store = routes.holder(topic)?.store ?? retained;
    return store.kind === "latest" ? store : undefined;
  }

  /** Publishes `offline` if the topic's value is an `online` of this client, at or after `from`. */
  async correct(clientId: string, offline: StoredWill, from: Offset): Promise<Refusal | undefined> {
    const { publisher, publisher: { copying } } = this;
    const { topic, user } = offline;
    const store = this.#storeOf(topic);
    if (store === undefined) return undefined;
    let changed = false;
    const watch: Copying = {
      copies: (message) => {
        if (message.topic === topic) changed = true;
        return undefined;
      },
    };
    copying.push(watch);
    try {
      // A read sees only what is committed, and an empty write waits for the earlier ones.
      await storeRows(publisher.homeOf(store), []);
      const value = await store.get(topic);
      const isOwn = value !== undefined && value.offset >= from &&
        value.message.clientId === clientId;
      if (!isOwn || !ONLINE.equals(value.message.payload)) return undefined;
    } catch (error) {
      if (error instanceof StorageFailure) return storageRefusal(error);
      throw error;
    } finally {
      copying.splice(copying.indexOf(watch), 1);
    }
    if (changed) return CHANGING;
    return new Promise((resolve) => {
      const answered = (_token: number, refusal: Refusal | undefined) => resolve(refusal);
      publisher.publish(asWill(offline), clientId, { user, promised: true, answered }, 0);
    });
  }
}
