/** What holds for a wait, whatever it would delete. */
import { fill } from "../../support/waiting_readers.ts";
import assert from "node:assert/strict";
import { BROADCAST_LOG, StorageClosed, StorageFailure } from "../../../src/storage/contract.ts";
import { LIMIT_NOTES } from "../../../src/storage/notes/rows.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { sleep, until } from "../../support/wait.ts";
import { subscribeAndLeave } from "../../wire/delivery/passed_sessions.ts";

/** Begins a wait whose owner only counts its calls. */
function waitIn({ broker }: InProcessServer, owner = {}) {
  const calls = { frees: 0, end: 0 };
  const provider = broker.providers.get("store");
  broker.deletions.begin({
    subject: "things",
    provider,
    loses: () => "three things",
    frees: () => (calls.frees++, 0),
    checkpoint: () => Promise.resolve(),
    end: () => Promise.resolve(void calls.end++),
    ...owner,
  });
  return { calls, watch: provider.writeWatcher };
}

const said = ({ log }: InProcessServer, text: string) =>
  log.lines.filter(({ msg }) => msg === text);

Deno.test("a wait is logged when it begins, and ends only once", async () => {
  await using server = await InProcessServer.start();
  const { calls } = waitIn(server);
  assert.equal(said(server, "a changed configuration will delete data after a wait").length, 1);
  for (const status of [200, 404]) {
    assert.equal(await server.act("delete-now", { subject: "things" }), status);
  }
  assert.deepEqual([calls.end, await server.problems("delayed_deletion")], [1, []]);
});

Deno.test("a start waits until a full disk has ended its waits", async () => {
  await using server = await InProcessServer.start();
  const { calls, watch } = waitIn(server, { frees: () => sleep(20).then(() => Infinity) });
  watch.refusedForRoom("disk");
  await server.broker.deletions.lookAtRoom();
  assert.equal(calls.end, 1);
});

Deno.test("a disk that stays short is not measured again for each small write", async () => {
  await using server = await InProcessServer.start();
  const { calls, watch } = waitIn(server);
  // No disk has room for another write of this size.
  watch.submitted(2 ** 60);
  await watch.lookSoon();
  const before = calls.frees;
  for (let n = 0; n < 50; n++) {
    watch.submitted(100);
    await sleep(0);
  }
  assert.ok(before > 0 && calls.frees - before < 10, `${before}, and then ${calls.frees}`);
});

Deno.test("a change that is taken back while a full disk weighs it deletes nothing", async () => {
  await using server = await InProcessServer.start();
  const frees = () => {
    server.broker.deletions.cancel("things");
    return Promise.resolve(Infinity);
  };
  const { calls, watch } = waitIn(server, { frees });
  watch.refusedForRoom("disk");
  await watch.lookSoon();
  assert.deepEqual([calls.end, server.broker.deletions.leftMs("things")], [0, undefined]);
});

Deno.test("a wait that cannot be stored is a warning, unless its storage has closed", async () => {
  await using server = await InProcessServer.start();
  const failures = [
    [new StorageClosed("failed", "closed"), 0],
    [new StorageFailure("failed", "broken"), 1],
  ];
  for (const [failure, warnings] of failures) {
    waitIn(server, { checkpoint: () => Promise.reject(failure) });
    await server.broker.deletions.stop();
    assert.equal(said(server, "cannot read or store which deletions wait").length, warnings);
    await server.restart();
  }
});

Deno.test("without delay_deletions, the end of another alert does not speak of deleting", async () => {
  await using server = await InProcessServer.start({ delayDeletions: false });
  const { deletions } = server.broker;
  assert.match(deletions.outcomeOf("delayed_deletion/retained"), /is deleting/);
  assert.equal(deletions.outcomeOf("disk/store"), undefined);
});

Deno.test("a slip that was taken back waits for a whole day when it is made again", async () => {
  await using server = await InProcessServer.start();
  const restartWith = (channels?: string) => {
    server.configure({ channels });
    return server.restart();
  };
  await server.publish(["set/a", "1", { retain: true }]);
  await restartWith("set: {type: append}");
  await server.time.leap(23 * HOUR);
  await restartWith(undefined);
  await restartWith("set: {type: append}");
  assert.ok(server.broker.deletions.leftMs("retained:set") > 23 * HOUR);
});

for (const provider of ["sqlite", "memory"]) {
  Deno.test(`the first note of the limits evicts no message at max_bytes (${provider})`, async () => {
    const channel = (i: number) => `c${i}: {type: append, retention_period: 9d}`;
    await using server = new InProcessServer({
      provider,
      delayDeletions: false,
      providerKeys: "max_bytes: 1MiB",
      limits: "max_message_size: 16KiB\nsession_queue_bytes: 512KiB",
      channels: Array(30).keys().map(channel).toArray().join("\n"),
    });
    server.configure({ snapshotDir: server.place.directory });
    await server.start();
    await subscribeAndLeave(server, "away", "news");
    await server.publish(...Array(300).fill(["news", "x".repeat(200)]));
    const waitingBytes = () => server.broker.providers.get("store").append(BROADCAST_LOG).bytes();
    await fill(server, "c0/a", [4_000, 100]);
    await server.restart();
    const left = waitingBytes();
    await server.reload({ delayDeletions: undefined });
    await until(
      "the note",
      () => server.broker.providers.get("store").latest(LIMIT_NOTES).size() > 0,
    );
    assert.ok(left > 0);
    assert.equal(waitingBytes(), left);
  });
}
