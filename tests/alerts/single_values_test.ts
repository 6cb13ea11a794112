/** Rules on tables of single values. */
import assert from "node:assert/strict";
import { HOUR, InProcessServer, MINUTE } from "../support/server.ts";
import { CLEARED, SINGLE_TABLES, valuesOn } from "../support/single_values.ts";
import { until } from "../support/wait.ts";

for (const table of ["bare", "wrapped"]) {
  Deno.test(`limits, texts and booleans fire and resolve on ${table} values`, async () => {
    await using server = await InProcessServer.start({
      channels: 'told: {type: append, filter: "$SYS/alerts/#"}',
      more: `${SINGLE_TABLES}alerts:
  rules:
    low: {table: ${table}, topic: +/soc, value: number, below: 20, repeat_interval: 1h}
    home: {table: ${table}, value: text, equals: Home}
    open: {table: ${table}, value: text, equals: true}`,
    });
    await server.publish(
      ...valuesOn(`${table}/soc`, 50, 19.999999912345, 12.3456789, "nan", null, CLEARED),
      ...valuesOn(`${table}/place`, "Home", CLEARED),
      ...valuesOn(`${table}/door`, false, true, false),
    );
    await server.time.leap(HOUR + MINUTE);
    await server.publish(...valuesOn(`${table}/soc`, 20.000001234));
    await server.stop();
    const told = server.payloads("told").map((text) => JSON.parse(text));
    const of = (name: string) =>
      told.filter(({ rule }) => rule === name)
        .map(({ state, value, text }) => [state, value, text.split(`: ${table}/`)[1]]);
    assert.deepEqual(of("low"), [
      ["firing", 19.999999912345, "soc is 19.9999999, below 20."],
      ["firing", 12.3456789, "soc is 12.3457, below 20. The alert has lasted 61m."],
      ["resolved", 20.000001234, "soc is 20.000001."],
    ]);
    assert.deepEqual(of("home"), [
      ["firing", "Home", 'place is "Home".'],
      ["resolved", "", "place is empty."],
    ]);
    assert.deepEqual(of("open"), [
      ["firing", "true", 'door is "true".'],
      ["resolved", "false", 'door is "false".'],
    ]);
  });
}

Deno.test("without store_cleared, an empty message does not resolve an alert on a key", async () => {
  await using server = await InProcessServer.start({
    channels: 'told: {type: append, filter: "$SYS/alerts/#"}',
    more: SINGLE_TABLES.replaceAll("store_cleared: true, ", "") +
      "alerts: {rules: {leak: {table: wrapped, value: text, equals: wet}}}",
  });
  await server.publish(["wrapped/a", { value: "wet" }], ["wrapped/a", ""]);
  await server.stop();
  assert.deepEqual(
    server.payloads("told").map((each) => JSON.parse(each).text.split(": ").at(-1)),
    [
      'text of wrapped/a is "wet".',
    ],
  );
});

Deno.test("a rule is not called unmatched while its topic says that it has no value", async () => {
  await using server = await InProcessServer.start({ more: SINGLE_TABLES });
  const nothing = [...valuesOn("wrapped/a", null), ...valuesOn("wrapped/b", CLEARED)];
  await server.publish(...nothing, ["wrapped/c", { other: 1 }]);
  const rules = ["a", "b", "c"]
    .map((name) => `${name}: {table: wrapped, topic: wrapped/${name}, value: number, above: 5}`);
  assert.ok(await server.reload({ more: `${SINGLE_TABLES}alerts: {rules: {${rules}}}` }));
  const unmatched = async () => {
    await server.time.pass(2_000);
    return (await server.problems("rule_unmatched")).map((text) => /rule (\w+)/.exec(text)![1]);
  };
  await until("the warning", async () => (await unmatched()).includes("c"));
  assert.deepEqual(await unmatched(), ["c"]);
  await server.publish(...nothing);
  assert.deepEqual(await unmatched(), ["c"]);
});

Deno.test("a cleared text and a raised limit resolve their alerts after keep_firing_for", async () => {
  const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
  const withLimit = (limit: number) => ({
    channels,
    more: `${SINGLE_TABLES}alerts:
  rules:
    home: {table: bare, value: text, equals: Home, keep_firing_for: 10m}
    warm: {table: bare, value: number, above: ${limit}, keep_firing_for: 10m}`,
  });
  await using server = await InProcessServer.start(withLimit(25));
  await server.publish(...valuesOn("bare/place", "Home", CLEARED), ["bare/hall", 30]);
  assert.ok(await server.reload(withLimit(40)));
  await server.rulesHaveRead();
  await server.time.leap(11 * MINUTE);
  await server.stop();
  assert.deepEqual(server.payloads("told").slice(2).map((each) => JSON.parse(each).text), [
    "Resolved home: bare/place is empty.",
    "Resolved warm: bare/hall is 30.",
  ]);
});

Deno.test("a rule on a known topic is not called unmatched before that topic has a row", async () => {
  await using server = await InProcessServer.start();
  await server.publish(...valuesOn("bare/kept", 1), ["bare/live", 1]);
  const rules = ["kept", "live", "typo"]
    .map((name) => `${name}: {table: bare, topic: bare/${name}, value: number, above: 5}`);
  assert.ok(await server.reload({ more: `${SINGLE_TABLES}alerts: {rules: {${rules}}}` }));
  const unmatched = (names: string) =>
    until(names, async () => {
      await server.time.pass(2_000);
      const texts = await server.problems("rule_unmatched");
      return texts.map((text) => /rule (\w+)/.exec(text)![1]).join() === names;
    });
  await server.publish(["bare/other", 1]);
  await unmatched("typo");
  await server.publish(["bare/live", "no number"]);
  await unmatched("live,typo");
  await server.restart();
  await unmatched("live,typo");
});
