/** Which readings meet a rule, what its message says, and which changes of a rule keep its alerts. */
import assert from "node:assert/strict";
import {
  comparable,
  meets,
  type ReadingValue,
  sentenceOf,
  signatureOf,
  subjectsOf,
} from "../../src/alerts/conditions.ts";
import { accepted, LEAST, load } from "../config/support.ts";

/** Without `columns`, the rule's value is a key of the payloads. */
function ruleOf(keys: string, columns?: string) {
  const route = `{filter: "#", table: t${columns ? `, columns: {${columns}}` : ""}}`;
  const text = `${LEAST}ingest: {routes: [${route}]}\nalerts: {rules: {r: {table: t, ${keys}}}}`;
  return accepted(load(text)).alerts!.rules[0];
}

/** A reading that is "ignored" neither raises an alert nor ends one. */
function verdicts(rule: ReturnType<typeof ruleOf>, ...cells: ReadingValue[]): string[] {
  return cells.map((cell) => {
    const value = comparable(rule, cell);
    return value === null ? "ignored" : meets(rule, value) ? "bad" : "well";
  });
}

Deno.test("equals with a word is met by that word and ended by any other, with or without columns", () => {
  for (const columns of [undefined, "state: TEXT"]) {
    const rule = ruleOf("value: state, equals: offline", columns);
    assert.deepEqual(
      verdicts(rule, "offline", "online", "Offline", "0"),
      ["bad", "well", "well", "well"],
    );
  }
});

Deno.test("equals with a number is met by every way to write it, and ignores words", () => {
  const rule = ruleOf("value: code, equals: 1");
  assert.deepEqual(verdicts(rule, 1, "1", "1.0", true), ["bad", "bad", "bad", "bad"]);
  assert.deepEqual(verdicts(rule, 2, false, "unavailable"), ["well", "well", "ignored"]);
});

Deno.test("equals true is met by true and by 1, which is how an INTEGER column stores it", () => {
  for (const columns of [undefined, "leak: INTEGER"]) {
    const rule = ruleOf("value: leak, equals: true", columns);
    assert.deepEqual(verdicts(rule, true, 1, false, 0), ["bad", "bad", "well", "well"]);
  }
});

Deno.test("equals compares a TEXT column as it was written", () => {
  const rule = ruleOf("value: code, equals: 1", "code: TEXT");
  assert.deepEqual(verdicts(rule, "1", "1.0", "unavailable"), ["bad", "well", "well"]);
});

Deno.test("equals tells apart two integers that floating point cannot", () => {
  const rule = ruleOf('value: id, equals: "9007199254740993"');
  assert.deepEqual(verdicts(rule, "9007199254740993", "9007199254740992"), ["bad", "well"]);
});

Deno.test("above and below exclude their limit, and together fire outside the range", () => {
  const judged = (keys: string) => verdicts(ruleOf(`value: v, ${keys}`), -1, 0, 5, 5.5);
  assert.deepEqual(judged("above: 5"), ["well", "well", "well", "bad"]);
  assert.deepEqual(judged("below: 0"), ["bad", "well", "well", "well"]);
  assert.deepEqual(judged("above: 5, below: 0"), ["bad", "well", "well", "bad"]);
});

Deno.test("a limit takes a number in a string, and ignores other texts", () => {
  const rule = ruleOf("value: v, below: 10");
  assert.deepEqual(
    verdicts(rule, "9.5", "10", "unavailable", ""),
    ["bad", "well", "ignored", "ignored"],
  );
});

Deno.test("any value is a sign of life to silent_for, and no rule is met without a value", () => {
  assert.deepEqual(verdicts(ruleOf("value: v, silent_for: 1h"), "unavailable", 0), [
    "well",
    "well",
  ]);
  assert.equal(meets(ruleOf("value: v, equals: undefined"), undefined), false);
});

Deno.test("a message names the value, the limit that it has crossed, and for how long", () => {
  const cases: [keys: string, value: ReadingValue | undefined, firing: boolean, says: string][] = [
    ["value: v, above: -12, for: 10m", -8.5, true, "v of a/b is -8.5, above -12 for 10m"],
    ["value: v, above: 5, below: 0", -1, true, "v of a/b is -1, below 0"],
    ["value: v, above: 5", 4, false, "v of a/b is 4"],
    // This alert only waits for keep_firing_for.
    ["value: v, above: 5", 4, true, "v of a/b is 4"],
    ["value: v, equals: true", true, true, "v of a/b is true"],
    ["value: v, equals: off, for: 5m", "off", true, 'v of a/b is "off", and has been for 5m'],
    ["silent_for: 6h", undefined, true, "a/b has sent nothing for 6h"],
    ["value: v, silent_for: 6h", undefined, true, "a/b has sent no v for 6h"],
    ["silent_for: 6h", undefined, false, "a/b reports again"],
  ];
  for (const [keys, value, firing, says] of cases) {
    assert.equal(sentenceOf(ruleOf(keys), "a/b", value, firing), says);
  }
});

Deno.test("the last readings are judged again after a change of the condition, and not of a period", () => {
  const signatures = [
    "value: v, above: 5",
    "value: v, above: 6",
    "value: v, below: 5",
    "value: v, above: 5, below: 1",
    "value: v, equals: 5",
    "value: v, equals: 6",
    "value: v, silent_for: 1h",
    "value: w, above: 5",
    "value: v, above: 5, topic: a",
    "value: v, above: 5, by: id",
  ].map((keys) => signatureOf(ruleOf(keys)));
  assert.equal(new Set(signatures).size, signatures.length);
  assert.equal(signatureOf(ruleOf("value: v, above: 5, for: 1m")), signatures[0]);
  assert.equal(signatureOf(ruleOf("value: v, silent_for: 2h")), signatures[6]);
});

Deno.test("a rule keeps its alerts over a new limit or new columns, but not over another value", () => {
  const before = subjectsOf(ruleOf("value: temp, above: 5"));
  const keeps = (keys: string, columns?: string) =>
    subjectsOf(ruleOf(keys, columns)).some((subject) => before.includes(subject));
  assert.ok(keeps("value: temp, below: 1"));
  assert.ok(keeps("value: temp, above: 5", "temp: REAL"));
  assert.ok(keeps("value: celsius, above: 5", "celsius: {type: REAL, from: temp}"));
  assert.ok(!keeps("value: humidity, above: 5"));
  assert.ok(!keeps("value: temp, silent_for: 1h"));
  assert.ok(!keeps("value: temp, above: 5, by: id"));
});
