/** Which gaps in offsets and which counters are damage, and which the broker leaves itself. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { type AppendStore, BROADCAST_LOG, type StoreSpec } from "../../../src/storage/contract.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { describeLosses } from "../../../src/storage/damage/salvage/report.ts";
import { salvage } from "../../../src/storage/damage/salvage/salvage.ts";
import { openDatabase, pagesOf, putBack } from "../../support/database.ts";
import { RELEASES } from "../../upgrade/contents.ts";
import { check } from "../check/support.ts";
import { Dice } from "../conformance/random_steps.ts";
import { RecordedReport, STAMP } from "../migrate/support.ts";
import { change } from "../salvage/support.ts";
import { appendRow, inTempDir, message, publish, withProvider } from "./support/provider.ts";

const BUFFER = "$bridge/up/0123456789ab";
const SPECS: StoreSpec[] = [
  { channel: "events", kind: "append" },
  { channel: "jobs", kind: "queue" },
  { channel: "state", kind: "latest" },
  { channel: BUFFER, kind: "append" },
  { channel: BROADCAST_LOG, kind: "append" },
];

const range = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, i) => first + i);

/** A record's time is its offset, and its topic says whether that is odd. */
async function append(provider, channel: string, count: number): Promise<void> {
  const store = provider.append(channel);
  const rows = range(store.next(), store.next() + count - 1)
    .map((n) => appendRow(store, message(`t/${n % 2}`, `${n}`, { timestamp: BigInt(n) })));
  assert.equal(await publish(provider, ...rows), undefined);
}

const run = (file: string, use: (provider) => unknown, options = {}) =>
  withProvider(file, SPECS, async ({ provider }) => void await use(provider), options);

const removeRows = (file: string, channel: string, first: number, last: number) =>
  change(
    file,
    `DELETE FROM records WHERE channel = '${channel}' AND offset BETWEEN ${first} AND ${last}`,
  );

const standAt = (store: AppendStore, offset: number) =>
  store.savePosition({ reader: "bridge:up", offset, expiry: 0, lastSeen: 1n }, "connected");

/** Reads to the end of the log, or until a read fails. */
async function readAll(store: AppendStore, filters?: string[], from = store.floor(), max = 200) {
  const offsets: number[] = [];
  try {
    while (from < store.next()) {
      const page =
        await (filters
          ? store.readMatching(from, filters, max, 1e6)
          : store.readFrom(from, max, 1e6));
      for (const { offset } of page.records ?? []) {
        offsets.push(offset);
      }
      if (page.belowFloor) {
        from = page.floor;
      } else from = page.next ?? (page.records.at(-1)?.offset ?? Infinity) + 1;
    }
    return { offsets, error: "" };
  } catch (error) {
    return { offsets, error: error.message };
  }
}

async function assertReadsWithoutDamage(provider, channel: string): Promise<void> {
  const store = provider.append(channel);
  assert.equal((await readAll(store)).error, "", channel);
  if (channel !== BROADCAST_LOG) {
    assert.equal((await readAll(store, ["#", "$"])).error, "", channel);
    for (const time of [1n, BigInt(store.next() - 1), 2n ** 62n]) await store.firstAtOrAfter(time);
  }
  assert.equal(provider.damaged, false, channel);
}

async function lossesOf(file: string): Promise<string[]> {
  const report = await salvage(file, `${file}.new`, { copied() {}, checking() {} });
  for (const side of ["-wal", "-shm"]) await Deno.remove(file + side).catch(() => {});
  Deno.renameSync(`${file}.new`, file);
  return describeLosses(report);
}

const GAPS = [
  ["at the floor", 1, 4],
  ["in a stored segment", 700, 709],
  ["across two segments", 2040, 2060],
  ["among the newest records", 2095, 2096],
  ["at the end", 2097, 2100],
] as const;

for (const [where, first, last] of GAPS) {
  Deno.test(`S360 every reader stops at a gap ${where}, until a salvage has named it`, () =>
    inTempDir(async (file, dir) => {
      await run(file, (provider) => append(provider, "events", 2100));
      removeRows(file, "events", first, last);
      await run(file, async (provider) => {
        const store = provider.append("events");
        assert.deepEqual((await readAll(store, ["t/#"], last + 1)).offsets, range(last + 1, 2100));
        for (const filters of [undefined, ["t/#"], ["t/1"]]) {
          const { offsets, error } = await readAll(store, filters);
          const before = range(1, first - 1).filter((n) => filters?.[0] !== "t/1" || n % 2 === 1);
          assert.deepEqual(offsets, before);
          assert.match(error, /"events" misses the records from offset \d+.*--salvage/);
        }
        await assert.rejects(store.firstAtOrAfter(BigInt(first)), /misses the records/);
        assert.ok(provider.damaged);
      });
      const { findings, notes } = await check(file);
      assert.match(findings.join(), /events misses records/);
      assert.match(notes.join(), /--salvage/);
      const report = new RecordedReport();
      await sqliteToSnapshots(file, `${dir}/snapshots`, STAMP, report);
      assert.match(report.failures.join(), /channel events misses \d+ of its 2100 records/);
      assert.deepEqual(await lossesOf(file), [
        `channel events: lost ${last - first + 1} records, offsets ${first}-${last}`,
      ]);
      await run(file, (provider) => assertReadsWithoutDamage(provider, "events"));
    }));
}

Deno.test("S360 no segment of the topic index is stored over a gap, and publishes go on", () =>
  inTempDir(async (file) => {
    await run(file, (provider) => append(provider, "events", 100));
    removeRows(file, "events", 51, 51);
    await run(file, async (provider) => {
      await append(provider, "events", 2100);
      assert.ok(provider.damaged);
      assert.match((await readAll(provider.append("events"), ["t/1"])).error, /offset 51 to 51/);
    });
  }));

Deno.test("S360 retention reports a gap, and passes it only with a later record", () =>
  inTempDir(async (file) => {
    await run(file, (provider) => append(provider, "events", 100));
    removeRows(file, "events", 11, 50);
    await run(file, async (provider) => {
      const store = provider.append("events");
      await store.trim(20n, undefined);
      assert.deepEqual([store.floor(), provider.damaged], [11, true]);
      await store.trim(60n, undefined);
      assert.equal(store.floor(), 60);
    });
  }));

Deno.test("S360 S363 no older page of the index makes a reader skip, and a salvage loses nothing", () =>
  inTempDir(async (file) => {
    await run(file, (provider) => append(provider, "events", 600), { pageSize: 512 });
    const older = Deno.readFileSync(file);
    await run(file, (provider) => append(provider, "events", 600));
    const newer = Deno.readFileSync(file);
    let gaps = 0;
    for (const page of pagesOf(file, "sqlite_autoindex_records_1")) {
      Deno.writeFileSync(file, newer);
      if (!putBack(file, older, page)) continue;
      await run(file, async (provider) => {
        const { offsets, error } = await readAll(provider.append("events"));
        assert.deepEqual(offsets, range(1, offsets.length));
        assert.ok(provider.damaged);
        if (/misses the records/.test(error)) gaps++;
      });
      assert.notDeepEqual((await check(file)).findings, []);
      assert.deepEqual(await lossesOf(file), ["no loss was found"]);
      await run(file, async (provider) => {
        assert.deepEqual((await readAll(provider.append("events"))).offsets, range(1, 1200));
      });
    }
    assert.ok(gaps > 0);
  }));

const WRITES = {
  events: async (provider) => {
    await append(provider, "events", 10);
    await provider.append("events").trim(BigInt(provider.append("events").next() - 5), undefined);
  },
  jobs: (provider) =>
    publish(provider, {
      kind: "enqueue",
      store: provider.queue("jobs"),
      message: message("t", "x"),
    }),
  state: (provider) =>
    publish(provider, { kind: "set", store: provider.latest("state"), message: message("t", "x") }),
  [BUFFER]: (provider) => append(provider, BUFFER, 1),
  [BROADCAST_LOG]: (provider) => append(provider, BROADCAST_LOG, 1),
};

for (const [channel, write] of Object.entries(WRITES)) {
  Deno.test(`S362 S363 a start finds an older counter of ${channel}, and a salvage loses nothing`, () =>
    inTempDir(async (file) => {
      await run(file, write);
      const older = Deno.readFileSync(file);
      await run(file, write);
      assert.ok(putBack(file, older, pagesOf(file, "channels")[0]));
      const started = run(file, (provider) => assert.ok(provider.damaged));
      if (channel === "state") await started;
      else await assert.rejects(started, /has an entry at offset \d+, but its next.*--salvage/);
      assert.match((await check(file)).findings.join(), /past its next offset/);
      assert.deepEqual(await lossesOf(file), ["no loss was found"]);
      await run(file, async (provider) => {
        assert.equal(await write(provider), undefined);
        await assertReadsWithoutDamage(provider, "events");
      });
    }));
}

Deno.test("S362 a store that is added later and has lost its counters is damage", () =>
  inTempDir(async (file) => {
    await run(file, WRITES[BUFFER]);
    change(file, `DELETE FROM channels WHERE name = '${BUFFER}'`);
    await withProvider(file, [], async ({ provider }) => {
      await assert.rejects(provider.addStores(SPECS), /but its next offset is 1/);
      assert.ok(provider.damaged);
    });
  }));

const MEETINGS = {
  "a read": (provider) => readAll(provider.append("events")),
  "a read with a filter": (provider) => readAll(provider.append("events"), ["t/1"], 6),
  "a read of a value": (provider) => provider.latest("state").get("t"),
};

for (const [what, meet] of Object.entries(MEETINGS)) {
  Deno.test(`S362 ${what} finds a counter that went back while the broker ran`, () =>
    inTempDir((file) =>
      run(file, async (provider) => {
        await append(provider, "events", 10);
        await WRITES.state(provider);
        change(file, "UPDATE channels SET next = 1");
        await meet(provider);
        assert.ok(provider.damaged);
      })
    ));
}

Deno.test("S362 a publish that is given a stored offset is refused as damage", () =>
  inTempDir((file) =>
    run(file, async (provider) => {
      await append(provider, "events", 1);
      change(file, "UPDATE records SET offset = 2");
      const failure = await publish(
        provider,
        appendRow(provider.append("events"), message("t", "")),
      );
      assert.match(failure!.message, /next offset is in use.*--salvage/);
      assert.ok(provider.damaged);
    })
  ));

Deno.test("S361 what a bridge has deleted from its buffer is no damage and no loss", () =>
  inTempDir(async (file) => {
    await run(file, async (provider) => {
      const store = provider.append(BUFFER);
      await append(provider, BUFFER, 2000);
      await standAt(store, 1500);
      await store.removeMany(range(1, 1499).filter((n) => n % 100 !== 0));
      await assertReadsWithoutDamage(provider, BUFFER);
    });
    assert.deepEqual((await check(file)).findings, []);
    assert.deepEqual(await lossesOf(file), ["no loss was found"]);
    await run(file, (provider) => provider.append(BUFFER).dropPosition("bridge:up", "connected"));
    await run(file, async (provider) => {
      await append(provider, BUFFER, 100);
      await assertReadsWithoutDamage(provider, BUFFER);
      await standAt(provider.append(BUFFER), 1500);
    });
    removeRows(file, BUFFER, 1600, 1601);
    await run(file, async (provider) => {
      assert.match((await readAll(provider.append(BUFFER))).error, /offset 1600 to 1601/);
    });
    assert.notDeepEqual((await check(file)).findings, []);
    assert.deepEqual(await lossesOf(file), [
      `channel ${BUFFER}: lost 2 records, offsets 1600-1601`,
    ]);
  }));

Deno.test("S361 reads that race with retention, erasing and refused publishes find no damage", () =>
  inTempDir((file) =>
    run(file, async (provider) => {
      const dice = new Dice(65);
      const [events, log] = [provider.append("events"), provider.append(BROADCAST_LOG)];
      const within = (store) => store.floor() + dice.roll(store.next() - store.floor() + 1);
      const tooLarge = message("t", new Uint8Array(4 * 1024 * 1024));
      const steps = [
        () => append(provider, "events", 1 + dice.roll(300)),
        () => append(provider, BROADCAST_LOG, 20),
        () => events.trim(0n, dice.roll(40_000)),
        () => events.trim(BigInt(within(events)), undefined),
        () => events.removeMany(range(events.floor(), within(events) - 1)),
        () => events.erase([within(events), within(events)]),
        () => log.removeMany([within(log), within(log)]),
        () => events.firstAtOrAfter(BigInt(within(events))),
        () => events.readFrom(within(events), dice.roll(3), dice.roll(100)),
        () => events.readMatching(within(events) + 1, ["t/1"], 1 + dice.roll(3), dice.roll(100)),
        () => assertReadsWithoutDamage(provider, "events"),
        () => assertReadsWithoutDamage(provider, BROADCAST_LOG),
      ];
      for (let round = 0; round < 100; round++) {
        await Promise.all(range(1, 8).map(() => steps[dice.roll(steps.length)]()));
        if (round % 25 === 0) assert.ok(await publish(provider, appendRow(events, tooLarge)));
      }
      assert.ok(events.next() > 4096);
      assert.equal(provider.damaged, false);
    }, { maxBytes: 3 * 1024 * 1024 })
  ));

Deno.test("S361 S364 nothing that a release has stored is damage, after a stop or a kill", async () => {
  for (const { folder } of RELEASES) {
    const release = fileURLToPath(new URL(`../../../fixtures/stored/${folder}/`, import.meta.url));
    for (const { name: kind } of Deno.readDirSync(release)) {
      if (!/(stopped|killed)$/.test(kind)) continue;
      await inTempDir(async (_, dir) => {
        for (const { name } of Deno.readDirSync(release + kind)) {
          if (!/^broker\.db(-wal)?\.gz$/.test(name)) continue;
          const bytes = gunzipSync(Deno.readFileSync(`${release}${kind}/${name}`));
          Deno.writeFileSync(`${dir}/${name.replace(/\.gz$/, "")}`, bytes);
        }
        await withProvider(`${dir}/broker.db`, [], async ({ provider }) => {
          using database = openDatabase(`${dir}/broker.db`);
          const specs = database.prepare("SELECT name AS channel, kind FROM channels").all();
          assert.ok(specs.length > 0, `${folder}/${kind}`);
          await provider.addStores(specs);
          for (const { channel, kind } of specs) {
            if (kind === "append") await assertReadsWithoutDamage(provider, channel);
          }
          assert.deepEqual(provider.pulledBack, []);
        });
      });
    }
  }
});

Deno.test("S364 a position past the end of a store that is added later is pulled back", () =>
  inTempDir(async (file) => {
    await run(file, (provider) => standAt(provider.append(BUFFER), 9));
    await withProvider(file, [], async ({ provider }) => {
      await provider.addStores(SPECS);
      assert.equal((await provider.append(BUFFER).position("bridge:up"))!.offset, 1);
      assert.equal(provider.pulledBack.length, 1);
    });
  }));
