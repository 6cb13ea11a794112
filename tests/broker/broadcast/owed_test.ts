import assert from "node:assert/strict";
import * as fc from "fast-check";
import { LogExpiries } from "../../../src/broker/broadcast/expiries.ts";
import {
  charged,
  type Owed,
  OWED_PLACE_BYTES,
  OwedList,
} from "../../../src/broker/broadcast/owed.ts";
import { newMessage } from "../../../src/storage/record.ts";
import { Random } from "../../support/random.ts";
import { ManualTime } from "../rig.ts";

const BYTES = 10;

function listOf(...offsets: number[]): OwedList {
  const list = new OwedList();
  for (const offset of offsets) list.push({ offset, bytes: BYTES });
  return list;
}

Deno.test("what is reported late is due in the order of storage all the same", () => {
  const list = listOf(1, 4, 2, 3, 5);
  assert.equal(list.bytes, 5 * charged({ offset: 1, bytes: BYTES }));
  assert.equal(list.shift().offset, 1);
  // What was taken is behind the list's head, and nothing to be sorted among.
  list.push({ offset: 1, bytes: BYTES });
  assert.deepEqual([...list.offsets()], [1, 2, 3, 4, 5]);
  assert.equal(list.first?.offset, 1);
});

Deno.test("a list knows if another one holds its oldest messages", async () => {
  const offset = fc.integer({ min: 1, max: 3_000 });
  const queue = fc.record({ end: offset, taken: offset, gaps: fc.array(offset, { maxLength: 2 }) });
  const made = ({ end, taken, gaps }) => {
    const list = listOf(...Array(end).keys().filter((each) => !gaps.includes(each)));
    for (let n = taken >> 2; n > 0 && list.length > 0; n--) list.shift();
    return list;
  };
  await fc.assert(
    fc.property(queue, queue, offset, (one, two, count) => {
      const [list, other] = [made(one), made(two)];
      const held = new Set(other.offsets());
      assert.equal(
        list.beginsWithin(other, count * charged({ offset: 0, bytes: BYTES })),
        list.offsets().take(count).every((offset) => held.has(offset)),
      );
    }),
    { seed: 1, numRuns: 200 },
  );
});

Deno.test("an emptied list takes whatever comes next", () => {
  const list = listOf(7);
  list.shift();
  list.push({ offset: 3, bytes: BYTES });
  assert.deepEqual([...list.offsets()], [3]);
});

Deno.test("what is owed is taken in order, however it came and went", () => {
  const random = new Random(8);
  for (let round = 0; round < 20; round++) {
    const list = new OwedList();
    const expected: Owed[] = [];
    let next = 1;
    for (let step = 0; step < 2_000; step++) {
      const owed = { offset: next, bytes: random.between(1, 5_000) };
      // It grows for a while, then shrinks, past several pieces either way.
      const fills = step % 1_000 < 600;
      if (random.chance(fills ? 0.7 : 0.3)) {
        next += random.between(2, 4);
        list.push(owed);
        expected.push(owed);
      } else if (random.chance(0.2)) {
        const back = { ...owed, offset: random.below(next) + 0.5 };
        if (random.chance(0.5)) list.insert(back);
        else list.push(back);
        const at = expected.findIndex(({ offset }) => offset > back.offset);
        expected.splice(at < 0 ? expected.length : at, 0, back);
      } else if (expected.length > 0) {
        assert.deepEqual(list.shift(), expected.shift());
      }
      assert.deepEqual(list.first, expected[0]);
      assert.equal(list.firstOffset, expected[0]?.offset);
      assert.equal(list.length, expected.length);
      assert.equal(list.bytes, expected.reduce((sum, each) => sum + charged(each), 0));
    }
    assert.deepEqual([...list.offsets()], expected.map(({ offset }) => offset));
    assert.deepEqual(Array.from(expected, () => list.shift()), expected);
  }
});

Deno.test("equal lists share their memory wherever they began, and still change apart", () => {
  const lists = Array.from({ length: 20 }, () => new OwedList());
  const offsets = Array.from({ length: 5_000 }, (_, n) => 2 * n);
  for (const [n, offset] of offsets.entries()) {
    for (const list of lists.slice(0, n + 1)) list.push({ offset, bytes: BYTES });
  }
  const alone = listOf(...offsets).measure();
  assert.ok(lists.reduce((sum, list) => sum + list.measure(), 0) < 3 * alone);
  const [first, second] = lists;
  second.insert({ offset: 5_001, bytes: BYTES });
  assert.deepEqual([...second.offsets()], [...offsets.slice(1), 5_001].sort((a, b) => a - b));
  for (const list of lists.slice(1)) while (list.length > 0) list.shift();
  assert.deepEqual([...first.offsets()], offsets);
  assert.equal(first.measure(), alone);
});

Deno.test("lists that share their pieces each give up exactly their expired messages, and go on sharing", () => {
  const random = new Random(9);
  for (let round = 0; round < 20; round++) {
    const time = new ManualTime();
    const expiries = new LogExpiries(time);
    const all = Array.from({ length: 4 }, () => ({ list: new OwedList(), model: [] as number[] }));
    const dropExpired = (each: typeof all[0]) => {
      const taken = each.list.takeExpired(time.monotonic(), expiries).map(({ offset }) => offset);
      assert.deepEqual(taken, each.model.filter((offset) => expiries.isOver(offset)));
      each.model = each.model.filter((offset) => !expiries.isOver(offset));
      assert.deepEqual([...each.list.offsets()], each.model);
      assert.equal(each.list.bytes, each.model.length * charged({ offset: 1, bytes: BYTES }));
    };
    for (let offset = 1; offset <= 2_000; offset++) {
      // Some stretches expire as a whole.
      const expires = offset % 500 > 300 || random.chance(round / 20);
      const properties = expires ? { messageExpiry: random.between(1, 6) } : {};
      expiries.add(offset, newMessage({ topic: "a", timestamp: time.wall(), properties }));
      for (const { list, model } of all) {
        list.push({ offset, bytes: BYTES });
        list.expires(expiries.of(offset));
        model.push(offset);
      }
      if (random.chance(0.1)) assert.equal(all[0].list.shift().offset, all[0].model.shift());
      if (random.chance(0.01)) dropExpired(all[0]);
      if (!random.chance(0.01)) continue;
      time.passAtOnce(random.between(1, 4_000));
      all.slice(1).forEach(dropExpired);
    }
    const { list } = all[1];
    if (list.length > 500) assert.ok(list.measure() < 0.7 * OWED_PLACE_BYTES * list.length);
  }
});

Deno.test("taking out expired messages is no more work in a long list than in a short one", () => {
  const stepsBehind = (length: number) => {
    const time = new ManualTime();
    const expiries = new LogExpiries(time);
    const list = new OwedList();
    const add = (offset: number, messageExpiry: number) => {
      const properties = { messageExpiry };
      expiries.add(offset, newMessage({ topic: "a", timestamp: time.wall(), properties }));
      list.push({ offset, bytes: BYTES });
      list.expires(expiries.of(offset));
    };
    const round = (offset: number) => {
      add(offset, 1);
      time.passAtOnce(2_000);
      assert.deepEqual(list.takeExpired(time.monotonic(), expiries), [{ offset, bytes: BYTES }]);
    };
    for (let offset = 100_000 - length; offset < 100_000; offset++) add(offset, 86_400);
    round(100_000);
    let steps = 0;
    for (const [object, method] of [[list, "expires"], [expiries, "of"]]) {
      const original = object[method].bind(object);
      object[method] = (...given) => (steps++, original(...given));
    }
    for (let n = 1; n <= 200; n++) round(100_000 + n);
    return steps;
  };
  assert.equal(stepsBehind(50_000), stepsBehind(1_000));
});

Deno.test("a message that returns to the middle of a list expires there", () => {
  const time = new ManualTime();
  const expiries = new LogExpiries(time);
  const list = listOf(...Array.from({ length: 2_000 }, (_, n) => 2 * n));
  for (const offset of [3_001, 501, 1_501]) {
    const properties = { messageExpiry: 1 };
    expiries.add(offset, newMessage({ topic: "a", timestamp: time.wall(), properties }));
    list.insert({ offset, bytes: BYTES });
    list.expires(expiries.of(offset));
    time.passAtOnce(2_000);
    assert.deepEqual(list.takeExpired(time.monotonic(), expiries), [{ offset, bytes: BYTES }]);
  }
  assert.equal(list.length, 2_000);
});
