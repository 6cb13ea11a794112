import assert from "node:assert/strict";
import type {
  AppendStore,
  LatestStore,
  Provider,
  RecordRow,
} from "../../../src/storage/contract.ts";
import type { Message, StoredRecord } from "../../../src/storage/record.ts";
import { matches } from "../../../src/topics/filter.ts";
import { Random, seeded } from "../../support/random.ts";
import {
  appended,
  enqueued,
  kindOf,
  message,
  retained,
  set,
  type Subject,
  submit,
} from "./subject.ts";

/** Levels that a pattern, a range or an order of texts could take for something else. */
const ODD = [
  "",
  "a",
  "a0",
  "a.",
  "[a]",
  "*",
  "?",
  "%",
  "\x01",
  '"',
  "é",
  "\ufeff",
  "\uff5e",
  "😀",
  "😀a",
];
const SECOND = 1_000_000_000n;

function topicOf(random: Random): string {
  const levels = [random.pick(ODD), `${random.below(400)}`, random.pick(ODD)];
  if (random.chance(0.01)) levels.push(..."abcdefghijklmnop", `${random.below(2)}`);
  return ["site", ...levels.slice(0, random.chance(0.1) ? random.below(3) : undefined)].join("/");
}

function filterFor(topic: string, random: Random): string {
  const levels = topic.split("/").map((level) => random.chance(0.35) ? "+" : level);
  if (random.chance(0.6)) return levels.join("/");
  return [...levels.slice(0, random.between(1, levels.length)), "#"].join("/");
}

/** Times rise by and large, and now and then one is far out of line. */
function timeOf(i: number, random: Random): bigint {
  return BigInt(10_000 + i + (random.chance(0.001) ? random.between(-3_000, 3_000) : 0)) * SECOND;
}

async function stored(
  provider: Provider,
  messages: Message[],
  row: (message: Message) => RecordRow,
): Promise<StoredRecord[]> {
  const outcomes = await Promise.all(messages.map((each) => submit(provider, [row(each)])));
  return messages.map((message, i) => ({ offset: outcomes[i][0] as number, message }));
}

async function selected(store: AppendStore, from: number, filters: string[], random: Random) {
  const offsets: number[] = [];
  while (from < store.next()) {
    const max = random.pick([1, 7, 1_000]);
    const read = await store.readMatching(from, filters, max, random.pick([1, 1e6]));
    assert.ok(!read.belowFloor && read.next > from && read.records.length <= max);
    offsets.push(...offsetsOf(read.records));
    from = read.next;
  }
  return offsets;
}

async function scanned(store: LatestStore, filter: string, from: number, deletions: boolean) {
  const scan = store.scan(filter, from, deletions);
  const found: StoredRecord[] = [];
  for (let page = await scan.next(3); page.length > 0; page = await scan.next(300)) {
    found.push(...page);
  }
  return offsetsOf(found).sort((a, b) => a - b);
}

function offsetsOf(records: readonly StoredRecord[]): number[] {
  return records.map(({ offset }) => offset);
}

/** Whatever a provider finds by an index is what a look at everything would find. */
export function indexesScript(subject: Subject): void {
  const { name } = subject;

  Deno.test(`${name}: F2 records are found by filters and by time, across trims and restarts`, async () => {
    await using opened = await subject.open();
    const random = seeded("records by index");
    const seeds = new Random(random.uint32());
    let all: StoredRecord[] = [];
    for (const count of [10, 2_037, 1, 4_500, 300]) {
      const store = opened.provider.append("events");
      const messages = Array.from(
        { length: count },
        (_, i) => message(topicOf(random), "x", { timestamp: timeOf(store.next() + i, random) }),
      );
      all.push(...await stored(opened.provider, messages, (each) => appended(store, each)));
      await Promise.all(Array.from({ length: 15 }, async () => {
        const random = new Random(seeds.uint32());
        const filters = Array.from(
          { length: random.pick([1, 1, 3]) },
          () => filterFor(random.pick(all).message.topic, random),
        );
        const from = random.pick([store.floor(), random.pick(all).offset]);
        const later = all.filter(({ offset }) => offset >= from);
        const taken = later.filter(({ message }) => filters.some((f) => matches(f, message.topic)));
        assert.deepEqual(
          await selected(store, from, filters, random),
          offsetsOf(taken),
          `${filters}`,
        );
        const time = random.pick(all).message.timestamp + BigInt(random.below(2));
        const first = later.find(({ message }) => message.timestamp >= time);
        assert.deepEqual(await store.firstAtOrAfter(time, from), {
          offset: first?.offset ?? store.next(),
          found: first !== undefined,
        });
      }));
      if (count < 4_000) continue;
      all = all.slice((await store.trim(0n, store.bytes() * 0.6 | 0)).removed);
      assert.deepEqual(await store.readMatching(1, ["#"], 1, 1), {
        belowFloor: true,
        floor: all[0].offset,
      });
      await opened.restart();
    }
  });

  Deno.test(`${name}: a read below the floor leaves the reads beside it their own records`, async () => {
    await using opened = await subject.open();
    const store = opened.provider.append("events");
    const messages = ["a", "a", "b", "c", "b"].map((topic) => message(topic, "x"));
    await stored(opened.provider, messages, (each) => appended(store, each));
    await store.removeMany([1]);
    const reads = [[1, "a"], [2, "b"], [1, "#"], [2, "c"]] as const;
    const pages = await Promise.all(
      reads.map(([from, filter]) => store.readMatching(from, [filter], 10, 1e6)),
    );
    assert.deepEqual(
      pages.map((page) => page.belowFloor ? "below the floor" : offsetsOf(page.records)),
      ["below the floor", [3, 5], "below the floor", [4]],
    );
  });

  Deno.test(`${name}: values are found by filter, offset, age and expiry while they change`, async () => {
    await using opened = await subject.open();
    const random = seeded("values by index");
    const all = new Map<string, StoredRecord>();
    const remove = (due: (message: Message) => boolean) =>
      [...all].filter(([topic, { message }]) => due(message) && all.delete(topic)).length;
    for (const count of [5_500, 30, 600, 30, 30]) {
      const store = opened.provider.latest("state");
      const topics = [...all.keys()];
      const messages = Array.from(
        { length: count },
        (_, i) =>
          message(
            topics.length > 0 && random.chance(0.5) ? random.pick(topics) : topicOf(random),
            random.chance(0.1) ? "" : "x",
            {
              timestamp: count < 100 && random.chance(0.3)
                ? SECOND
                : timeOf(store.next() + i, random),
              properties: random.chance(5 / count)
                ? { messageExpiry: random.pick([1, 99_999]) }
                : {},
            },
          ),
      );
      const changes = await stored(opened.provider, messages, (each) => set(store, each));
      for (const record of changes) if (record.offset > 0) all.set(record.message.topic, record);
      for (let i = 0; i < 20; i++) {
        const filter = filterFor(random.pick(messages).topic, random);
        const [from, deletions] = [random.pick([1, store.next() - 30]), random.chance(0.5)];
        const taken = [...all.values()].filter(({ offset, message }) =>
          offset >= from && (deletions || message.payload.length > 0) &&
          matches(filter, message.topic)
        );
        assert.deepEqual(
          await scanned(store, filter, from, deletions),
          offsetsOf(taken).sort((a, b) => a - b),
          filter,
        );
      }
      assert.equal(
        (await store.removeExpired(50_000n * SECOND)).removed,
        remove(({ properties }) => properties.messageExpiry === 1),
      );
      const [values, deletions] = [10_100n * SECOND, 15_800n * SECOND];
      assert.equal(
        (await store.trim(values, deletions)).removed,
        remove(({ payload, timestamp }) => timestamp < (payload.length > 0 ? values : deletions)),
      );
      if (count === 600) await opened.restart();
    }
  });

  Deno.test(`${name}: a retained value under a $ topic expires too`, async () => {
    await using opened = await subject.open();
    const store = opened.provider.latest("$saguin/retained");
    const value = message("$aws/x", "x", { timestamp: SECOND, properties: { messageExpiry: 5 } });
    await submit(opened.provider, [retained(store, value)]);
    assert.equal((await store.removeExpired(6n * SECOND - 1n)).removed, 0);
    assert.equal((await store.removeExpired(6n * SECOND)).removed, 1);
  });

  Deno.test(`${name}: overdue jobs are found wherever they stand in a long queue`, async () => {
    await using opened = await subject.open();
    const queue = opened.provider.queue("jobs");
    queue.setMaxAttempts(5);
    const overdue = async (before: bigint) => offsetsOf(await queue.overdue(before * SECOND, 100));
    const jobs = Array.from(
      { length: 800 },
      (_, i) => message("t", "x", { timestamp: (i === 511 || i === 799 ? 5n : 50n) * SECOND }),
    );
    for (const expected of [[512, 800], [512, 800, 1_312, 1_600]]) {
      await stored(opened.provider, jobs, (each) => enqueued(queue, each));
      assert.deepEqual([await overdue(5n), await overdue(6n)], [[], expected]);
    }
    await queue.release((await queue.offer(0))!, { spend: true, at: SECOND, gapFrom: 0 });
    queue.setMaxAttempts(1);
    assert.deepEqual(await overdue(0n), [1]);
  });

  Deno.test(`${name}: filters are added, replaced and dropped one by one, and keep their order`, async () => {
    await using opened = await subject.open();
    const store = opened.provider.sessions();
    const filter = (filter: string, qos: 0 | 1 = 1) =>
      ({
        filter,
        qos,
        noLocal: false,
        retainAsPublished: false,
        retainHandling: 0,
        logOffset: 1,
      }) as const;
    const begin = (clientId: string) =>
      store.begin(
        {
          clientId,
          expiry: 60,
          awaySince: 0n,
          subscriptions: [filter("z"), filter("y")],
          will: undefined,
          willDue: 0n,
          window: 1,
        },
        1,
        "answering",
      );
    const group = { name: "$share/g/t", cursor: 1, returned: [] };
    const change = {
      clientId: "a",
      put: [filter(group.name), filter("z", 0)],
      drop: ["y"],
      found: [group],
      end: [],
    };
    assert.equal(await kindOf(store.resubscribe(change, "answering")), "failed");
    for (const clientId of ["a", "b"]) {
      await begin(clientId);
      await store.resubscribe({ ...change, clientId }, "answering");
    }
    await begin("b");
    await opened.restart();
    const { sessions, groups } = await opened.provider.sessions().load();
    assert.deepEqual(
      Object.fromEntries(sessions.map(({ record }) => [record.clientId, record.subscriptions])),
      { a: [filter("z", 0), filter(group.name)], b: [filter("z"), filter("y")] },
    );
    assert.deepEqual(groups.map(({ name }) => name), [group.name]);
  });
}
