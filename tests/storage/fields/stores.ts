/** Puts the samples into each kind of store, and looks for them through each kind of read. */
import assert from "node:assert/strict";
import { openChannels } from "../../../src/storage/channels/open.ts";
import { BROADCAST_LOG, type Provider } from "../../../src/storage/contract.ts";
import {
  COMMON_FIELDS,
  RECORD_FIELDS,
} from "../../../src/storage/database/columns/message_fields.ts";
import { ERASED_TOPIC } from "../../../src/storage/logs/erased.ts";
import { newMessage } from "../../../src/storage/record.ts";
import { appended, enqueued, held, set, STORES, submit } from "../conformance/subject.ts";
import { withProvider } from "../sqlite/support/provider.ts";
import { assertKept, samples } from "./samples.ts";

export const TABLES = ["records", "latest_values", "queue_items", "held_publishes"];

const MESSAGES = samples(COMMON_FIELDS);
const HOLDS = MESSAGES.map((message) => ({ ...message, clientId: "holder" }));
/** With all fields set, a broadcast would refer to a shared payload. */
const BROADCASTS = samples().slice(0, -1);
const WHOLE = samples().at(-1);

const PAGE = [100, 1_000_000] as const;

const inOrder = (records) =>
  records.toSorted((a, b) => a.offset - b.offset).map(({ message }) => message);

export async function fill(provider: Provider): Promise<void> {
  const [events, state] = [provider.append("events"), provider.latest("state")];
  // Only the last value is inserted, and the others replace one that differs in each field.
  const replaced = MESSAGES.slice(0, -1).map(({ topic }) =>
    set(state, { ...MESSAGES.at(-1), topic })
  );
  const rows = [
    ...MESSAGES.map((message) => appended(events, message)),
    ...BROADCASTS.map((message) => appended(provider.append(BROADCAST_LOG), message)),
    ...MESSAGES.map((message) => set(state, message)),
    ...MESSAGES.map((message) => enqueued(provider.queue("jobs"), message)),
    ...HOLDS.map((message, i) => held(events, "holder", i + 1, message)),
  ];
  for (const entry of [replaced, rows]) {
    assert.ok(Array.isArray(await submit(provider, entry)), "the samples cannot be stored");
  }
}

export async function assertFilled(place: string, provider: Provider): Promise<void> {
  const [events, state] = [provider.append("events"), provider.latest("state")];
  const reads = {
    "records": (await events.readFrom(1, ...PAGE)).records,
    "matching records": (await events.readMatching(1, ["sample/+"], ...PAGE)).records,
    "scanned values": await state.scan("#", 0, false).next(...PAGE),
    "single values": (await Promise.all(MESSAGES.map(({ topic }) => state.get(topic)))).filter(
      Boolean,
    ),
    "jobs": await provider.queue("jobs").read(1, ...PAGE),
  };
  for (const [what, records] of Object.entries(reads)) {
    assertKept(`the ${what} of ${place}`, inOrder(records), MESSAGES);
  }
  const { records } = await provider.append(BROADCAST_LOG).readFrom(1, ...PAGE);
  assertKept(`the broadcast log of ${place}`, inOrder(records), BROADCASTS);
  const holds = await Promise.all(HOLDS.map((_, i) => events.held("holder", i + 1)));
  assertKept(`the holds of ${place}`, holds, HOLDS);
}

export function assertFileFilled(place: string, path: string): Promise<void> {
  return withProvider(path, STORES, ({ provider }) => assertFilled(place, provider), {
    readConnections: 0,
  });
}

export async function assertErases(place: string, provider: Provider): Promise<void> {
  const store = provider.append("audit");
  await store.erase(await submit(provider, [appended(store, WHOLE)]));
  const kept = RECORD_FIELDS.filter((field) => field.survivesErasure).map((
    { name },
  ) => [name, WHOLE[name]]);
  const placeholder = newMessage({ ...Object.fromEntries(kept), topic: ERASED_TOPIC });
  const { records } = await store.readFrom(1, ...PAGE);
  assertKept(`an erased record of ${place}`, inOrder(records), [placeholder]);
}

/** Reads a channel as `saguin --export` does. */
export async function exported(source, name: string) {
  await using data = await openChannels(source);
  const channel = await data.channel(name);
  const pages = await Array.fromAsync(
    data.pages(channel, { from: channel.floor, end: channel.next }),
  );
  assert.deepEqual(pages.flat().filter((record) => "damage" in record), []);
  return inOrder(pages.flat());
}

export async function assertExports(place: string, source): Promise<void> {
  for (const name of ["events", "state", "jobs"]) {
    assertKept(`the export of ${name} from ${place}`, await exported(source, name), MESSAGES);
  }
}
