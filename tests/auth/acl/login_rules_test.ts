/** The topic rules that a login carries, in EMQX's two forms. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { AccessControl } from "../../../src/auth/acl/access.ts";
import type { Acl } from "../../../src/auth/acl/acl.ts";
import { readTopicRules, rightsFor } from "../../../src/auth/acl/login_topics.ts";
import { matches } from "../../../src/topics/filter.ts";
import { everybody, PLANT } from "../support.ts";

function rulesOf(claim: unknown, acl?: Acl, user = "u") {
  const reading = readTopicRules(claim);
  assert.ok("rules" in reading, JSON.stringify(reading));
  const { rights } = rightsFor(reading, { user, clientId: "c", address: "", listener: "tcp" });
  const login = { source: "jwt", rights } as const;
  return new AccessControl(PLANT, acl).rules(user, "c", undefined, login);
}

const rule = (permission: string, topic: string, more = {}) => ({
  permission,
  action: "all",
  topic,
  ...more,
});

Deno.test("G1.2 the first matching rule decides, and a granted filter matches no denied topic", async () => {
  const path = (...levels: string[]) =>
    fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 3 }).map((all) =>
      all.join("/")
    );
  const filter = fc.tuple(path("a", "b", "+"), fc.constantFrom("", "/#")).map((parts) =>
    parts.join("")
  );
  const rules = fc.array(fc.tuple(fc.constantFrom("allow", "deny"), filter), { maxLength: 5 });
  await fc.assert(
    fc.property(rules, filter, path("a", "b"), (list, wanted, topic) => {
      const may = rulesOf(list.map(([permission, each]) => rule(permission, each)));
      const allowed = list.find(([, each]) => matches(each, topic))?.[0] === "allow";
      assert.equal(may.mayRead(topic, undefined), allowed);
      assert.equal(may.mayPublish(topic, undefined, false), allowed);
      if (may.maySubscribe(wanted) && matches(wanted, topic)) assert.ok(allowed);
    }),
    { seed: 33, numRuns: 2_000 },
  );
});

Deno.test("G1.2 the list passes on to the roles, the older form does not, and the file's deny wins", () => {
  const acl = everybody("{topic: role, allow: [write]}", "{topic: t/secret, deny: [write, read]}");
  const writes = (claim: unknown) =>
    ["role", "t/a", "t/secret"].map((topic) =>
      rulesOf(claim, acl).mayPublish(topic, undefined, false)
    );
  assert.deepEqual(writes([rule("allow", "t/#")]), [true, true, false]);
  assert.deepEqual(writes({ pub: ["t/#"] }), [false, true, false]);
  assert.deepEqual(writes([rule("deny", "role")]), [false, false, false]);
  assert.equal(rulesOf({ sub: ["t/#"] }, acl).maySubscribe("t/#"), false);
});

Deno.test("G1.2 what cannot be expressed grants less", () => {
  const writes = (list: unknown[], topic: string, user?: string) =>
    rulesOf(list, undefined, user).mayPublish(topic, undefined, false);
  const all = rule("allow", "#");
  assert.equal(writes([rule("allow", "a", { qos: [1] })], "a"), false);
  assert.equal(writes([rule("allow", "a", { qos: [0, 1, 2], retain: "all" })], "a"), true);
  assert.equal(writes([rule("deny", "a", { retain: true }), all], "a"), false);
  assert.equal(writes([rule("allow", "a/${username}")], "a/b", "+"), false);
  assert.equal(writes([rule("deny", "a/${cert_subject}"), all], "a/b"), false);
});

Deno.test("eq makes a rule literal, and jobs need a rule for their queue", () => {
  const may = rulesOf([
    rule("deny", "eq #"),
    rule("allow", "eq a/${username}"),
    rule("allow", "b/#"),
    rule("allow", "eq c/#"),
  ]);
  assert.deepEqual(["#", "b/x", "c/#", "c/x"].map((each) => may.maySubscribe(each)), [
    false,
    true,
    true,
    false,
  ]);
  assert.deepEqual(["a/u", "a/${username}"].map((each) => may.mayPublish(each, undefined, false)), [
    false,
    true,
  ]);
  const queue = rule("allow", "$saguin/queue/tasks");
  const lists = [[rule("allow", "#")], [queue], [rule("deny", "tasks/x"), queue]];
  assert.deepEqual(lists.map((list) => rulesOf(list).mayConsume("tasks")), [false, true, false]);
});

Deno.test("rules that are not understood are a fault, because one of them could be a denial", () => {
  const tooMany = { pub: Array(1_001).fill("a") };
  for (
    const claim of [
      "a",
      [null],
      [rule("deny", "a/#/b")],
      [rule("Deny", "a")],
      { deny: [] },
      tooMany,
    ]
  ) {
    assert.ok("fault" in readTopicRules(claim), JSON.stringify(claim));
  }
});
