import assert from "node:assert/strict";
import { Reason } from "../../src/broker/refusals/reason.ts";
import { OrderedAnswers } from "../../src/mqtt/answers.ts";
import { seeded } from "../support/random.ts";

const REFUSED = { code: Reason.QuotaExceeded, reason: "full" };

Deno.test("MQTT-4.6.0-2 answers leave in order of arrival, whatever order they are settled in", () => {
  const random = seeded("answers");
  const left: [number, number, boolean][] = [];
  const answers = new OrderedAnswers((kind, packetId, refusal) =>
    left.push([kind, packetId, refusal !== undefined])
  );
  const expected: [number, number, boolean][] = [];
  const waiting: { token: number; refused: boolean }[] = [];
  for (let i = 0; i < 5_000; i++) {
    if (waiting.length === 0 || random.below(3) > 0) {
      const kind = random.below(3) as 0 | 1 | 2;
      const packetId = 1 + random.below(65_535);
      const refused = random.below(4) === 0;
      waiting.push({ token: answers.push(kind, packetId, i), refused });
      expected.push([kind, packetId, refused]);
    } else {
      const [{ token, refused }] = waiting.splice(random.below(waiting.length), 1);
      answers.answered(token, refused ? REFUSED : undefined);
    }
  }
  assert.deepEqual(left, expected.slice(0, left.length));
  for (const { token, refused } of waiting) answers.answered(token, refused ? REFUSED : undefined);
  assert.deepEqual(left, expected);
  assert.equal(answers.outstanding, 0);
  assert.equal(answers.outstandingBytes, 0);
});

Deno.test("answers count what waits, in publishes and bytes", () => {
  const answers = new OrderedAnswers(() => {});
  const first = answers.push(1, 7, 100);
  const second = answers.push(1, 8, 50);
  assert.deepEqual([answers.outstanding, answers.outstandingBytes], [2, 150]);
  answers.answered(second, undefined);
  assert.deepEqual([answers.outstanding, answers.outstandingBytes], [2, 150], "it waits its turn");
  answers.answered(first, undefined);
  assert.deepEqual([answers.outstanding, answers.outstandingBytes], [0, 0]);
});

function publish(packetId: number, dup: boolean, bytes = 1) {
  const payload = new Uint8Array(bytes);
  return { topic: "a", qos: 1, retain: false, properties: {}, packetId, dup, payload };
}

/** Returns answers that have given these publishes their result while the input was behind. */
function answeredBehind(...all) {
  const answers = new OrderedAnswers(() => {});
  answers.inputArrived();
  for (const each of all) {
    answers.answered(answers.push(1, each.packetId, each.payload.length, each), undefined);
  }
  return answers;
}

Deno.test("answered publishes are kept for their repeats only until the input has caught up", () => {
  const answers = answeredBehind(publish(1, false));
  assert.equal(answers.takeRepeat(publish(1, true)), true);
  answers.inputCaughtUp();
  assert.equal(answers.hasOriginals, false);
  assert.equal(answers.takeRepeat(publish(1, true)), false);
});

Deno.test("the kept publishes are bounded in number and in bytes", () => {
  const many = answeredBehind(...Array.from({ length: 300 }, (_, i) => publish(i + 1, false)));
  assert.deepEqual([44, 45].map((id) => many.takeRepeat(publish(id, true))), [false, true]);
  const large = answeredBehind(publish(1, false, 200_000), publish(2, false, 200_000));
  assert.deepEqual([1, 2].map((id) => large.takeRepeat(publish(id, true, 200_000))), [false, true]);
});

Deno.test("MQTT-4.3.2-5 an answered publish has no repeat if it came with DUP, or its identifier was used again", () => {
  assert.equal(answeredBehind(publish(1, true)).takeRepeat(publish(1, true)), false);
  const reused = answeredBehind(publish(1, false), publish(1, false, 2));
  assert.equal(reused.takeRepeat(publish(1, true)), false);
});

Deno.test("a repeat waits for the refusal of its original, also while the ring grows", () => {
  const left = [];
  const answers = new OrderedAnswers((_kind, packetId, refusal) => left.push([packetId, refusal]));
  const token = answers.push(1, 1, 1, publish(1, false));
  for (let count = 0; count < 20; count++) answers.takeRepeat(publish(1, true));
  assert.deepEqual(left, []);
  answers.answered(token, REFUSED);
  assert.deepEqual(left, Array(21).fill([1, REFUSED]));
});
