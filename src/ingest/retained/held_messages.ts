/** Reads the message that the broker holds as the state of each topic, wherever that is stored. */
import type { Channel } from "../../broker/channels/channel.ts";
import type { Publisher } from "../../broker/publishing/publish.ts";
import type { Routes } from "../../broker/routes.ts";
import type { AppendStore, LatestStore } from "../../storage/contract.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";

const PAGE = { messages: 200, bytes: 256 * 1024 };

/** A log has no index of its retained records, so only this many of its newest are searched. */
const SEARCHED_RECORDS = 10_000;

export interface MessageHolders {
  readonly routes: Routes<Channel>;
  readonly retained: LatestStore;
  readonly publisher: Pick<Publisher, "isOutdated">;
}

/**
 * Yields retained messages, the values of `latest` channels, and each topic's last record in an
 * `append` channel if it has the RETAIN flag. A page is read only when it is asked for, and may be empty.
 * @throws StorageFailure
 */
export async function* heldMessages({ routes, retained }: MessageHolders, filter: string) {
  for (const channel of [undefined, ...new Set(routes.touched(filter))]) {
    if (channel?.kind === "queue" || channel && routes.placement(channel.name)!.deadLetter) {
      continue;
    }
    const store = channel?.store ?? retained;
    const pages = store.kind === "latest" ? valuesIn(store, filter) : lastRecordsIn(store, filter);
    const isHeld = ({ topic, payload }: Message) =>
      payload.length > 0 && routes.holder(topic) === channel;
    for await (const page of pages) yield page.map(({ message }) => message).filter(isHeld);
  }
}

async function* valuesIn(store: LatestStore, filter: string) {
  const scan = store.scan(filter, 0, false);
  for (let page; (page = await scan.next(PAGE.messages, PAGE.bytes)).length > 0;) yield page;
}

async function* lastRecordsIn(store: AppendStore, filter: string) {
  const end = store.next();
  const last = new Map<string, Offset>();
  for await (const page of recordsIn(store, filter, end - SEARCHED_RECORDS, end)) {
    for (const { offset, message: { topic, retain } } of page) {
      if (retain) last.set(topic, offset);
      else last.delete(topic);
    }
    yield [];
  }
  const isLast = ({ offset, message }: StoredRecord) => last.get(message.topic) === offset;
  const first = Math.min(...last.values());
  for await (const page of recordsIn(store, filter, first, end)) yield page.filter(isLast);
}

async function* recordsIn(store: AppendStore, filter: string, from: Offset, end: Offset) {
  for (let at = Math.max(from, store.floor()); at < end;) {
    const page = await store.readMatching(at, [filter], PAGE.messages, PAGE.bytes);
    at = page.belowFloor ? page.floor : page.next;
    if (!page.belowFloor) yield page.records;
  }
}
