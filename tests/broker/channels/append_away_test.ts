import assert from "node:assert/strict";
import { AppendChannel } from "../../../src/broker/channels/append/channel.ts";
import type { AppendStore, Provider } from "../../../src/storage/contract.ts";
import type { StoredRecord } from "../../../src/storage/record.ts";
import { resume } from "../../../src/broker/session/sending.ts";
import { CoreRig, linkOf, quiet, RecordingLink } from "../rig.ts";

/** A channel of five records, and from where they were read. */
function channelOf(rig: CoreRig) {
  const records: StoredRecord[] = [];
  for (let offset = 1; offset <= 5; offset++) {
    records.push({ offset, message: rig.message("t", `${offset}`) });
  }
  const reads = { from: [] as number[] };
  const store = {
    channel: "log",
    next: () => 6,
    floor: () => 1,
    readers: () => new Map(),
    readMatching: (from: number) => {
      reads.from.push(from);
      const window = { records: records.filter(({ offset }) => offset >= from), floor: 1 };
      return Promise.resolve({ ...window, belowFloor: false, next: 6 });
    },
  } as unknown as AppendStore;
  const channel: AppendChannel = new AppendChannel(
    "log",
    store,
    {} as Provider,
    { start: "floor" },
    rig.context,
    () => [...channel.consumers.keys()],
  );
  return { channel, reads };
}

function reader(rig: CoreRig, channel: AppendChannel) {
  const session = rig.session("c", { expiry: 60 });
  session.outbox.window.receiveMaximum = 1;
  session.grant = () => ({ qos: 1, retainAsPublished: false, identifiers: [], several: false });
  session.outbox.wait(channel.join(session, undefined, false));
  return session;
}

Deno.test("a session that goes away keeps none of the records read for it", async () => {
  const rig = new CoreRig();
  const { channel, reads } = channelOf(rig);
  const session = reader(rig, channel);
  await quiet();
  assert.equal(linkOf(session).deliveries.length, 1);
  session.detach();
  session.outbox.window.receiveMaximum = 2;
  resume(session, new RecordingLink());
  await quiet();
  assert.deepEqual(reads.from, [1, 2]);
});

Deno.test("records that arrive for a session that went away meanwhile are not kept", async () => {
  const rig = new CoreRig();
  const { channel, reads } = channelOf(rig);
  const session = reader(rig, channel);
  await Promise.resolve();
  assert.deepEqual(reads.from, [1], "the read is under way");
  session.detach();
  await quiet();
  resume(session, new RecordingLink());
  await quiet();
  assert.deepEqual(reads.from, [1, 1]);
  assert.equal(linkOf(session).deliveries.length, 1);
});
