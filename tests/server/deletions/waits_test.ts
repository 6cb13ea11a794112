/** What holds for a wait, whatever it would delete. */
import assert from "node:assert/strict";
import { StorageClosed, StorageFailure } from "../../../src/storage/contract.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { sleep } from "../../support/wait.ts";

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
  await using server = await InProcessServer.start({});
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
