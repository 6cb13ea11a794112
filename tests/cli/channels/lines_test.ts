/** The rules of channel-data.md for `--import`, `--export` and `--channels`, on both kinds of files. */
import assert from "node:assert/strict";
import { outcomeOf } from "../../support/in_process.ts";
import { HOUR, jsonLines, NOW, parsed, siteOn } from "./site.ts";

const record = (n: number, more = {}) => (
  { id: `id ${n}`, topic: `log/${n % 2}`, time: NOW - HOUR + n * 1_000, payload: `${n}`, ...more }
);
const records = (...numbers: number[]) => jsonLines(numbers.map((n) => record(n)));
const timeOf = (n: number) => new Date(record(n).time).toISOString();
const payloads = (lines: string) => parsed(lines).map(({ payload }) => payload).join(" ");

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`S400 S402 records come out as they went in, chosen by offset, time or topic (${provider})`, async () => {
    using site = siteOn(provider);
    const whole = record(1, {
      qos: 2,
      retain: true,
      properties: { content_type: "image/png" },
      payload_encoding: "base64",
      payload: "/wA=",
    });
    await site.imports("log", jsonLines([whole]) + records(2, 3, 4, 5));
    const [first, second] = parsed(await site.exports("log"));
    assert.deepEqual(first, { offset: 1, ...whole });
    assert.deepEqual([second.qos, second.retain], [1, false]);

    const chosen = async (...flags: string[]) => payloads(await site.exports("log", ...flags));
    assert.equal(await chosen("--from", "2", "--to", "4"), "2 3");
    assert.equal(await chosen("--from", timeOf(3), "--to", timeOf(5)), "3 4");
    assert.equal(await chosen("--filter", "log/0"), "2 4");
    const { stdout } = await outcomeOf(["--channels", site.source]);
    assert.match(stdout, /^log \(append\): 5 records, \d+ bytes, offsets 1 to 5, /);
  });

  Deno.test(`S404 a latest channel keeps a newer value or deletion (${provider})`, async () => {
    using site = siteOn(provider, "log: {type: latest}");
    await site.imports("log", jsonLines([record(4), record(5, { payload: "" })]));
    assert.match(await site.imports("log", records(2, 3)), /Skipped 2 records, because/);
    assert.equal(payloads(await site.exports("log")), "4 ");
    await site.imports("log", records(7));
    assert.equal(payloads(await site.exports("log")), "4 7");
    assert.equal(payloads(await site.exports("log", "--from", timeOf(7))), "7");
    assert.equal(payloads(await site.exports("log", "--to", timeOf(7))), "4");
  });
}

Deno.test("S401 a repeat stores nothing, a file that has grown adds its new lines, and another file is stored", async () => {
  using site = siteOn("memory");
  await site.imports("log", records(1, 2));
  assert.match(
    await site.imports("log", records(1, 2).replaceAll("\n", "\r\n")),
    /Skipped 2 records that an earlier import/,
  );
  await site.imports("log", records(1, 2, 3));
  assert.equal(payloads(await site.exports("log")), "1 2 3");
  assert.match(await site.imports("log", records(2)), /Read these from offset 4/);
  assert.equal(payloads(await site.exports("log")), "1 2 3 2");
});

Deno.test("S403 a bad line is named with its number, and nothing is stored", async () => {
  using site = siteOn("memory");
  await site.imports("log", records(1));
  const bad = [
    { topic: "other/a" },
    { topic: "log/+" },
    { topic: undefined },
    { payload: undefined },
    { qos: 3 },
    { retain: "yes" },
    { time: "noon" },
    { payload_encoding: "base64", payload: "*" },
  ].map((more) => jsonLines([record(3, more)]));
  for (const line of [...bad, "{\n", "[]\n"]) {
    const { code, stderr } = await outcomeOf(site.importing("log", records(2) + line));
    assert.equal(code, 1, line);
    assert.match(stderr, /line 2\b/i, line);
  }
  assert.equal(payloads(await site.exports("log")), "1");
});

Deno.test("a dry run stores nothing, and says what retention would delete at the next start", async () => {
  using site = siteOn("memory", "log: {type: append, retention_period: 1d}");
  await site.imports("log", jsonLines([record(1, { time: NOW - 50 * HOUR })]));
  const old = (n: number) => record(n, { time: NOW - 48 * HOUR });
  const said = await site.imports("log", jsonLines([old(2), old(3), record(4)]), "--dry-run");
  assert.match(said, /3 records into log/);
  assert.match(said, /Retention deletes 2 of these records at once.* for retention_period \(1d\)/);
  assert.equal(payloads(await site.exports("log")), "1");
});

Deno.test("a dry run counts old records that newer ones protect, and those that a size pushes out", async () => {
  using site = siteOn("memory", "log: {type: append, retention_period: 1d}");
  const old = (n: number) => record(n, { time: NOW - 48 * HOUR });
  await site.imports("log", records(1));
  assert.match(
    await site.imports("log", jsonLines([old(2), old(3), record(4)]), "--dry-run"),
    /deletes none of them at once[^]*\b2 that are older than retention_period \(1d\) stay/,
  );

  site.configure("log: {type: append, retention_bytes: 250KiB}");
  const large = [2, 3, 4, 5, 6].map((n) => record(n, { payload: "x".repeat(100_000) }));
  assert.match(
    await site.imports("log", jsonLines(large), "--dry-run"),
    /deletes 3 of these records at once, and 1 of the channel's earlier records, for retention_bytes/,
  );
});

Deno.test("S400 S401 a queue exports its jobs, and a repeated import into a database adds none", async () => {
  using site = siteOn("sqlite", "log: {type: queue}");
  await site.imports("log", records(1, 2));
  await site.imports("log", records(1, 2, 3));
  assert.equal(payloads(await site.exports("log")), "1 2 3");
  assert.equal(payloads(await site.exports("log", "--from", timeOf(2), "--filter", "log/1")), "3");
});
