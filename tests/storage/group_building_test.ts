/** Which queued publishes share a transaction. */
import assert from "node:assert/strict";
import type { PublishCommit } from "../../src/config/configuration.ts";
import type { PublishEntry } from "../../src/storage/contract.ts";
import { ChannelState } from "../../src/storage/database/stores/channel_state.ts";
import { Packer } from "../../src/storage/database/requests/packing.ts";
import { buildGroup, BYTES_PER_GROUP } from "../../src/storage/database/writes/group_building.ts";
import { message } from "./sqlite/support/provider.ts";

const store = { state: new ChannelState(0, "readings", "append") } as never;

function publish(more: Partial<PublishEntry> = {}): PublishEntry {
  const row = { kind: "append" as const, store, message: message("t", "21.5"), offset: 0 };
  return { rows: [row], bytes: 10, settled() {}, ...more };
}

const deferred = () => publish({ deferred: true });

function onlyNote(): PublishEntry {
  const row = { kind: "set", store, message: message("note", "{}"), offset: 0 } as never;
  const note = { begin: () => ({ row, end() {} }) };
  return publish({ rows: [], bytes: 0, marks: [{ note }] });
}

/** Builds a group of at most two awaited publishes, and leaves the rest in `queue`. */
function build(
  queue: PublishEntry[],
  commit: PublishCommit["kind"] = "collecting",
  locked: PublishEntry[] = [],
) {
  const queued = { peek: () => queue[0], take: () => !locked.includes(queue.shift()!) };
  return buildGroup(queued, new Packer(), commit, 2);
}

Deno.test("a group takes the oldest publishes up to its limit, and leaves the others", () => {
  const [first, second, third] = [publish(), publish(), publish()];
  const queue = [first, second, third];
  const { group, publishes } = build(queue);
  assert.deepEqual(group.entries, [first, second]);
  assert.deepEqual(queue, [third]);
  assert.equal(publishes, 2);
});

Deno.test("a group says why it was closed", () => {
  assert.equal(build([publish()], "collecting").closedBy, "commit");
  assert.equal(build([publish()], "interval").closedBy, "interval");
  assert.equal(build([publish(), publish()], "interval").closedBy, "records");
  assert.equal(build([publish(), publish()], "each").closedBy, "unbatched");
});

Deno.test("a group ends before the publish that would exceed its bytes", () => {
  const fitting = [publish({ bytes: BYTES_PER_GROUP - 10 }), publish({ bytes: 10 })];
  assert.equal(build(fitting).group.length, 2);
  const { group, closedBy } = build([publish({ bytes: BYTES_PER_GROUP - 9 }), publish()]);
  assert.equal(group.length, 1);
  assert.equal(closedBy, "records");
});

Deno.test("a publish that is larger than a group is written alone", () => {
  const large = publish({ bytes: BYTES_PER_GROUP + 1 });
  assert.deepEqual(build([large, publish()]).group.entries, [large]);
});

Deno.test("deferred publishes are counted, but fill no group", () => {
  const built = build([deferred(), deferred(), deferred(), publish()]);
  assert.equal(built.publishes, 4);
  assert.equal(built.closedBy, "commit");
});

Deno.test("a group knows whether somebody waits for all, some or none of its publishes", () => {
  const waiting = (queue: PublishEntry[]) => {
    const { isAllDeferred, isMixed } = build(queue);
    return { isAllDeferred, isMixed };
  };
  assert.deepEqual(waiting([publish()]), { isAllDeferred: false, isMixed: false });
  assert.deepEqual(waiting([deferred(), publish()]), { isAllDeferred: false, isMixed: true });
  assert.deepEqual(waiting([deferred()]), { isAllDeferred: true, isMixed: false });
  assert.deepEqual(waiting([deferred(), onlyNote()]), { isAllDeferred: false, isMixed: false });
});

Deno.test("an entry with only a note adds that row, and counts as no publish", () => {
  const { group, publishes, closedBy } = build([onlyNote(), publish()]);
  assert.equal(group.rows, 2);
  assert.equal(publishes, 1);
  assert.equal(closedBy, "commit");
});

Deno.test("a publish that waits for a locked table takes no room in the group", () => {
  const locked = publish({ bytes: BYTES_PER_GROUP });
  const others = [publish(), publish()];
  const { group } = build([locked, ...others], "collecting", [locked]);
  assert.deepEqual(group.entries, others);
});
