/** The regular expressions of policies and permissions. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expressionFrom } from "../../../src/amqp/definitions/expressions.ts";
import { CAMPAIGN } from "../../support/campaign.ts";

const { expression } = fc.letrec<{ expression: string; part: string }>((tie) => ({
  expression: fc.array(
    fc.array(tie("part"), { maxLength: 3 }).map((parts) => parts.join("")),
    { minLength: 1, maxLength: 2 },
  ).map((choices) => choices.join("|")),
  part: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom("^", "$", "\\b", "\\B", "a", "b", "{", "]"),
    fc.tuple(
      fc.oneof(
        fc.constantFrom("a", "B", ".", "\\.", "\\w", "\\x61", "[^a]", "[.(|\\]b]"),
        fc.tuple(fc.constantFrom("(", "(?:"), tie("expression")).map((all) => all.join("") + ")"),
      ),
      fc.constantFrom("", "", "*", "+", "?", "*?", "{2}", "{0,2}", "{1,}", "{0}"),
    ).map((all) => all.join("")),
    fc.tuple(fc.constantFrom("(?=", "(?!", "(?<=", "(?<!"), tie("expression"))
      .map((all) => all.join("") + ")"),
  ),
}));

Deno.test("an expression matches the same names as in JavaScript's own engine", async () => {
  const names = fc.array(fc.string({ unit: fc.constantFrom(..."aabB.{"), maxLength: 5 }), {
    minLength: 8,
  });
  await fc.assert(
    fc.property(expression, fc.boolean(), fc.boolean(), names, (body, whole, anyCase, names) => {
      const source = whole ? `^(?:${body})$` : body;
      const ours = expressionFrom(anyCase ? `(?i)${source}` : source, "pattern");
      const reference = new RegExp(source, anyCase ? "i" : "");
      for (const name of names) assert.equal(ours.test(name), reference.test(name), name);
    }),
    { seed: 1, numRuns: 500 * CAMPAIGN },
  );
});

Deno.test("an expression that backtracks for years in other engines gives its answer", () => {
  const name = "a".repeat(254) + "!";
  for (const source of ["^(a+)+$", "^(a|a?)*$", "(.*){20}x", "^(?=(a*)*$)", "(?<=^b(a*)*)!"]) {
    assert.equal(expressionFrom(source, "pattern").test(name), false, source);
  }
  assert.ok(expressionFrom("^(?!(a+)+$)", "pattern").test(name));
});

Deno.test("an expression is refused if the time of its matches has no small bound", () => {
  const nested = "(".repeat(2000) + ")".repeat(2000);
  for (
    const source of [
      "(a)\\1",
      "(a{99}){99}",
      "((){9999}){9999}",
      "a".repeat(5000),
      "(?s:a)",
      nested,
    ]
  ) {
    assert.throws(() => expressionFrom(source, "pattern"), /saguin does not support/, source);
  }
});
