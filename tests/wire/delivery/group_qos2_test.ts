/** Consumer groups that get the records of an append channel at QoS 2. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { withDone } from "../../../src/broker/channels/append/acknowledged.ts";
import { MOST_STRETCHES } from "../../../src/storage/sessions/acknowledged_ranges.ts";
import {
  durable,
  left,
  nothingMore,
  pinged,
  published,
  publishedTwice,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { gets, lagOf, member, sought } from "../../support/groups.ts";
import { type House, overBoth, testsWith, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import { seeded } from "../../support/random.ts";

const CONFIG = { snapshots: true, channels: "log:\n  type: append" };
const test = testsWith(CONFIG);
const GROUP = "$share/g/log/x";
const DURABLE = { qos: 2, expiry: 600 };
const CLEAN = { qos: 2 };
const SESSIONS = [
  ["durable", DURABLE, "sessions.change"],
  ["clean", CLEAN, "log.savePosition"],
] as const;

async function write(house: House, ...payloads: string[]): Promise<void> {
  using writer = await house.client({ clientId: "" });
  for (const payload of payloads) await publishedTwice(writer, "log/x", payload);
}

/** Runs `check` after a kill, where there is a database, and after a stop. */
async function afterRestart(house: House, provider: string, check: (next: House) => Promise<void>) {
  if (provider === "sqlite") {
    await using killed = await house.killed();
    await check(killed);
  }
  await house.restart();
  await check(house);
}

const dropped = ({ counters }: House) => counters.sharesDropped.get("member_ended");

for (const filter of [GROUP, "$share/g:ordered/log/x", "$share/g/+/x"]) {
  test(`D9.28 a record stays with a member that is away, and the group goes on (${filter})`, async (house) => {
    using first = await member(house, "a", filter, DURABLE);
    await write(house, "1");
    const sent = await first.expectPublish("log/x", "1");
    assert.equal(sent.qos, 2);
    first.close();
    await house.away("a");
    using other = await member(house, "b", filter, CLEAN);
    await write(house, "2");
    await gets(other, "2");
    assert.equal(lagOf(house, filter)!.position, 3);
    using again = (await durable(house, "a")).client;
    assert.deepEqual(await taken(again), { ...sent, dup: true });
    await nothingMore(again);
  });
}

test("D9.28 each open exchange goes on where it was after a restart", async (house, provider) => {
  // A record that a QoS 1 member holds keeps the position below the others.
  using deaf = await member(house, "deaf", GROUP, { window: 1 });
  await write(house, "open");
  await deaf.expectPublish("log/x", "open");
  using client = await member(house, "a", GROUP, DURABLE);
  await write(house, "finished");
  await taken(client, "log/x", "finished");
  await write(house, "released", "sent");
  const released = await client.expectPublish("log/x", "released");
  const sent = await client.expectPublish("log/x", "sent");
  await client.pubrec(released.packetId);
  await client.expectPubrel(released.packetId);
  await afterRestart(house, provider, async (next) => {
    using other = await member(next, "b", GROUP, CLEAN);
    await gets(other, "open");
    using again = (await durable(next, "a")).client;
    await again.expectPubrel(released.packetId);
    assert.deepEqual(await again.expectPublish(), { ...sent, dup: true });
    await again.pubcomp(released.packetId);
    await nothingMore(again);
  });
});

overBoth("D9.28 a row is removed only after the position is stored", CONFIG, async (house) => {
  using client = await member(house, "a", GROUP, DURABLE);
  house.faults.refuse("log.savePosition");
  await write(house, "1");
  await gets(client, "1");
  await house.time.pass(1_000);
  await house.settled();
  await using killed = await house.killed();
  using other = await member(killed, "b", GROUP, CLEAN);
  await gets(other);
}, ["sqlite"]);

for (const [kind, options, firstWrite] of SESSIONS) {
  test(
    `D9.28 what a ${kind} member was sent goes to no other after a restart`,
    async (house, provider) => {
      using client = await member(house, "a", GROUP, options);
      await write(house, "1");
      await taken(client, "log/x", "1");
      await write(house, "2");
      await client.expectPublish("log/x", "2");
      await afterRestart(house, provider, async (next) => {
        using other = await member(next, "b", GROUP, CLEAN);
        await write(next, "3");
        await gets(other, "3");
      });
    },
  );

  test(`D9.28 a ${kind} member gets records of mixed QoS in order`, async (house) => {
    using writer = await house.client({ clientId: "writer" });
    const levels = [2, 1, 2, 2, 0, 1, 2];
    for (const [i, qos] of levels.entries()) {
      await (qos === 2
        ? publishedTwice(writer, "log/x", `${i}`)
        : published(writer, "log/x", `${i}`, { qos }));
    }
    using client = await member(house, "a", GROUP, options);
    const got = await takenAll(client, levels.length);
    assert.deepEqual(
      got.map((each) => [text(each), each.qos]),
      levels.map((qos, i) => [`${i}`, qos]),
    );
  });

  test(`D9.28 nothing goes to a ${kind} member before the handover is stored`, async (house) => {
    using client = await member(house, "a", GROUP, options);
    house.faults.refuse(firstWrite);
    await write(house, "1");
    await until(
      "the refusal",
      () => house.log.lines.some(({ msg }) => /^cannot store/.test(msg)),
    );
    await pinged(client);
    house.faults.clear();
    await house.time.pass(1_000);
    await gets(client, "1");
  });

  test(`D9.28 a record that never left for a ${kind} member returns to the group`, async (house) => {
    using _client = await member(house, "a", GROUP, options);
    house.faults.refuse(firstWrite);
    await write(house, "1");
    await until(
      "the refusal",
      () => house.log.lines.some(({ msg }) => /^cannot store/.test(msg)),
    );
    house.faults.clear();
    using _replacing = await house.client({ clientId: "a", cleanStart: true });
    using other = await member(house, "b", GROUP);
    await gets(other, "1");
    assert.equal(dropped(house), 0);
  });

  test(`D9.28 the end of a ${kind} session drops and counts what had no PUBREC`, async (house) => {
    using client = await member(house, "a", GROUP, options);
    await write(house, "1", "2");
    const { packetId } = await client.expectPublish("log/x", "1");
    if (kind === "durable") await client.expectPublish("log/x", "2");
    await client.pubrec(packetId);
    await client.expectPubrel(packetId);
    if (kind === "durable") await house.restart();
    else {
      await client.pubcomp(packetId);
      await client.expectPublish("log/x", "2");
    }
    using anew = await house.client({ clientId: "a", cleanStart: true });
    await pinged(anew);
    using other = await member(house, "b", GROUP);
    await gets(other);
    assert.equal(dropped(house), 1);
  });
}

for (const topic of ["log/x", "values/x", "plain/x"]) {
  for (const end of ["disconnect", "takeover", ...topic === "log/x" ? ["kill"] : []]) {
    overBoth(
      `D9.35 the ${end} of a clean member costs a group on ${topic} one message`,
      { channels: "log: {type: append}\nvalues: {type: latest}" },
      async (house) => {
        const filter = `$share/g/${topic}`;
        using first = await member(house, "a", filter, CLEAN);
        using writer = await house.client({ clientId: "" });
        for (const payload of "12345") await publishedTwice(writer, topic, payload);
        await taken(first, topic, "1");
        const { packetId } = await first.expectPublish(topic, "2");
        await first.pubrec(packetId);
        await first.expectPubrel(packetId);
        await subscribed(first, filter, 2);
        await nothingMore(first);
        await using killed = end === "kill" ? await house.killed() : undefined;
        using second = await member(killed ?? house, "b", filter, CLEAN);
        using _anew = end === "takeover" ? await house.client({ clientId: "a" }) : undefined;
        first.close();
        await gets(second, "3", "4", "5");
      },
      ["sqlite"],
    );
  }
}

overBoth(
  "D9.35 a full queue sends a clean member a second message rather than drop it",
  { limits: "max_message_size: 8KiB\nsession_queue_bytes: 64KiB\nburst_bytes: 0" },
  async (house) => {
    using client = await member(house, "a", "$share/g/plain", CLEAN);
    using writer = await house.client({ clientId: "" });
    const payloads = Array.from({ length: 18 }, (_, i) => `${i}`.padEnd(4_000));
    for (const payload of payloads) await publishedTwice(writer, "plain", payload);
    await gets(client, ...payloads);
  },
  ["memory"],
);

test("D9.28 a slice stays with a connected member until its PUBCOMP", async (house) => {
  const filter = "$share/g:ordered/log/x";
  using client = await member(house, "a", filter, DURABLE);
  await write(house, "1");
  const { packetId } = await client.expectPublish("log/x", "1");
  await client.unsubscribe({ filters: [filter] });
  await client.expect("unsuback");
  using other = await member(house, "b", filter, DURABLE);
  await write(house, "2");
  await client.pubrec(packetId);
  await client.expectPubrel(packetId);
  await gets(other);
  await client.pubcomp(packetId);
  await gets(other, "2");
});

test(
  "D9.28 a restart after a seek hands out what was sent before the seek",
  async (house, provider) => {
    using client = await member(house, "a", GROUP, { ...DURABLE, window: 3 });
    await write(house, "1", "2");
    const kept = await client.expectPublish("log/x", "1");
    await client.expectPublish("log/x", "2");
    await left(client);
    using operator = await house.client({ clientId: "operator" });
    assert.equal(await sought(operator, "2", "g"), "2");
    await afterRestart(house, provider, async (next) => {
      using other = await member(next, "b", GROUP, CLEAN);
      await gets(other, "2");
      using again = (await durable(next, "a")).client;
      await again.expect("pubrel");
      assert.deepEqual(await again.expectPublish(), { ...kept, dup: true });
    });
  },
);

Deno.test("D9.28 a position with more records done leaves exactly the others open", async () => {
  const offsets = fc.array(fc.integer({ min: 1, max: 30 }));
  await fc.assert(
    fc.property(offsets, offsets, (first, second) => {
      const { offset, acknowledgedRanges = [] } = withDone(withDone({ offset: 5 }, first), second);
      assert.ok(acknowledgedRanges.every((length) => length > 0));
      const done = [
        ...Array(offset - 1).fill(true),
        ...acknowledgedRanges.flatMap((length, i) => Array(length).fill(i % 2 === 1)),
      ];
      for (let at = 1; at <= 31; at++) {
        assert.equal(done[at - 1] === true, at < 5 || first.includes(at) || second.includes(at));
      }
    }),
    { seed: seeded("groups at QoS 2").seed | 0 },
  );
});

overBoth(
  "D9.28 finished records are not repeated after restarts, however many open ones lie between them",
  { ...CONFIG, limits: "session_queue_bytes: 64MiB" },
  async (house) => {
    const half = MOST_STRETCHES + 100;
    const window = 60_000;
    using deaf = await member(house, "deaf", GROUP, { window });
    using client = await member(house, "a", GROUP, { ...DURABLE, window });
    using writer = await house.client({ clientId: "" });
    const finished = takenAll(client, half);
    // The members take turns, so every second record stays open.
    const packetIds = Array.from({ length: 8 }, (_, i) => i + 1);
    for (let sent = 0; sent < 2 * half;) {
      for (const packetId of packetIds) {
        await writer.publish({ topic: "log/x", payload: `${sent++}`, qos: 2, packetId });
      }
      for (const packetId of packetIds) await writer.expectPubrec(packetId);
      for (const packetId of packetIds) await writer.pubrel(packetId);
      for (const packetId of packetIds) await writer.expectPubcomp(packetId);
    }
    await finished;
    await pinged(client);
    await deaf.expectPublish("log/x");
    await house.restart();
    // This run sends nothing at QoS 2, and stores the position again.
    using once = await member(house, "b", GROUP, { window: 1 });
    await taken(once);
    await once.expectPublish("log/x");
    await house.restart();
    assert.equal(lagOf(house, GROUP)!.records, half - 1);
  },
  ["memory"],
);
