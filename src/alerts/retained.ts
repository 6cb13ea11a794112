/** Keeps the retained messages of alerts true. Nothing that is done here reaches a subscriber. */
import { messagesOf } from "../storage/paging/value_pages.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import { ageOf, type Nanoseconds, toMilliseconds } from "../platform/time/clock.ts";
import type { LatestStore } from "../storage/contract.ts";
import { retainedText, storeRows } from "../storage/notes/rows.ts";
import { jsonIn } from "../storage/notes/kind.ts";
import { ALERT_MESSAGE } from "../storage/notes/table_kinds.ts";
import type { Message } from "../storage/record.ts";
import { ALERT_TEST, ALERTS } from "../topics/filter.ts";
import { type AlertMessage, alertPayloadOf } from "./messages.ts";

const RESOLVED_KEPT_MS = 86_400_000;

const PAGE = 256;

/**
 * Removes the resolved states that are old, from the retained messages and from `latest` channels.
 * @throws StorageFailure
 */
export async function removeResolved(store: LatestStore, now: Nanoseconds): Promise<void> {
  if (store.size() === 0) return;
  const scan = store.scan(`${ALERTS}#`, 0, false);
  for (let page; (page = await scan.next(PAGE)).length > 0;) {
    const old = page.filter(({ message }) =>
      toMilliseconds(ageOf(message.timestamp, now)) > RESOLVED_KEPT_MS &&
      Object(jsonIn(message.payload)).state === "resolved"
    ).map(({ offset, message: { topic } }) => ({ topic, offset }));
    if (old.length > 0) await store.removeMany(old);
  }
}

/**
 * Removes a test from a `latest` channel, which also keeps what is not retained.
 * @throws StorageFailure
 */
export async function removeTest(store: LatestStore): Promise<void> {
  const value = await store.get(ALERT_TEST);
  if (value !== undefined) await store.removeMany([{ topic: ALERT_TEST, offset: value.offset }]);
}

/**
 * Returns the retained states that say "firing", by topic, each with its age in milliseconds.
 * @throws StorageFailure
 */
export async function retainedFiring(store: LatestStore, now: Nanoseconds) {
  const found = new Map<string, { message: AlertMessage; ageMs: number }>();
  for await (const stored of messagesOf(store, `${ALERTS}#`, false)) {
    const message = alertIn(stored);
    const ageMs = toMilliseconds(ageOf(stored.timestamp, now));
    if (message?.state === "firing") found.set(stored.topic, { message, ageMs });
  }
  return found;
}

/**
 * Writes a firing state again, which retention or a restart of memory storage would take away.
 * @throws StorageFailure
 */
export function retainAgain(
  publisher: Publisher,
  topic: string,
  alert: AlertMessage,
  now: Nanoseconds,
): Promise<void> {
  const store = publisher.destinations.retained;
  const message = { ...retainedText(topic, "", now), payload: alertPayloadOf(alert) };
  return storeRows(publisher.homeOf(store), [{ kind: "retain", store, message, offset: 0 }]);
}

function alertIn({ payload }: Message): AlertMessage | undefined {
  const alert = jsonIn(payload);
  return ALERT_MESSAGE(alert) ? alert : undefined;
}
