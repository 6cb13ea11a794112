/** The order of an alert's changes, when storage takes one and refuses the next. */
import assert from "node:assert/strict";
import { AlertJournal } from "../../src/alerts/journal.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { Watcher } from "../broker/presence/watcher.ts";
import { InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";

const ALL = "$SYS/alerts/#";
const OVEN = "$SYS/alerts/hot/oven";
const DURABLE = { cleanStart: false, properties: { sessionExpiry: 600 } };
const REFUSAL = new StorageFailure("failed", "a test refuses the write");

const start = (channels?: string) =>
  InProcessServer.start({ channels, more: "alerts: {broker: true}" });

/** Storage has not yet answered the publish of change 1, and has refused the note of change 2. */
async function twoChanges({ broker: { context, publisher, providers } }: InProcessServer) {
  const [provider] = providers.values();
  const { journal } = await AlertJournal.open(context, publisher, provider, true);
  const change = (value: number, state: "firing" | "resolved") => {
    const message = { rule: "hot", topic: "oven", state, value, since: "", text: "" };
    journal.note("device/oven", undefined, message);
    return journal.stored();
  };
  assert.equal(await change(1, "firing"), true);
  const submit = provider.submit.bind(provider);
  let held;
  provider.submit = (entry) => held = entry;
  journal.start();
  provider.submit = (entry) => queueMicrotask(() => entry.settled(REFUSAL));
  assert.equal(await change(2, "resolved"), false);
  return { journal, change, store: () => submit(held), refuse: () => held.settled(REFUSAL) };
}

async function expectValues(watcher: Watcher, ...values: number[]) {
  await watcher.first(OVEN, ({ value }) => value === values.at(-1));
  assert.deepEqual(watcher.heard.map(({ body }) => body.value), values);
}

const RECEIVERS = [
  { who: "a clean session" },
  { who: "a persistent session", options: DURABLE },
  { who: "a shared subscription", filter: `$share/g/${ALL}`, options: DURABLE },
  { who: "an append channel", channels: `alerts: {type: append, filter: "${ALL}"}` },
  { who: "a latest channel", channels: `alerts: {type: latest, filter: "${ALL}"}` },
];

for (const { who, filter = ALL, options, channels } of RECEIVERS) {
  Deno.test(`no change from memory overtakes one that is being stored, for ${who}`, async () => {
    await using server = await start(channels);
    using watcher = await Watcher.at(server.port, filter, options);
    const { journal, change, store } = await twoChanges(server);
    journal.retry();
    store();
    await until("the first change to be stored", () => journal.waiting === 1);
    await watcher.first(OVEN);
    await change(3, "firing");
    journal.retry();
    await expectValues(watcher, 1, 2, 3);
  });
}

Deno.test("changes that have waited for a publish go out as soon as it is refused", async () => {
  await using server = await start();
  using watcher = await Watcher.at(server.port, ALL);
  const { journal, refuse } = await twoChanges(server);
  journal.retry();
  refuse();
  await expectValues(watcher, 1, 2);
});

Deno.test("changes wait four seconds for a publish that gets no answer", async () => {
  await using server = await start();
  using watcher = await Watcher.at(server.port, ALL);
  const { journal, refuse } = await twoChanges(server);
  for (let second = 1; second <= 4; second++) journal.retry();
  await expectValues(watcher, 1, 2);
  refuse();
});

Deno.test("a stop sends the changes that wait for a publish", async () => {
  await using server = await start();
  using watcher = await Watcher.at(server.port, ALL);
  const { journal, refuse } = await twoChanges(server);
  const quiet = journal.quiet();
  await expectValues(watcher, 1, 2);
  refuse();
  await quiet;
});
