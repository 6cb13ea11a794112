import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { fill, kept } from "../../../bench/support/traffic.ts";
import { channelFile } from "../../../src/storage/snapshot/files/file_names.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { left, published, subscribed, taken } from "../../support/clients.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { WireClient } from "../../support/wire.ts";
import { HOUR, jsonLines, NOW, numbered, parsed, siteOn } from "./site.ts";

const payloadsOf = (text: string) => parsed(text).map(({ payload }) => payload);

Deno.test("S401 a line is known again in a file that is rewritten, cut or continued", async () => {
  using site = siteOn("sqlite");
  const lines = numbered(1_500, (n) => n < 2 ? { topic: "log/é", time: NOW, payload: "twin" } : {});
  const text = jsonLines(lines.slice(0, 1_200));
  assert.match(await site.imports("log", text), /^Imported 1200 records into log/);
  const reordered = lines.slice(0, 1_200).map((line) => ({
    properties: null,
    ...Object.fromEntries(Object.entries(line).reverse()),
  }));
  for (
    const same of [
      `\ufeff\r\n${text.replaceAll("\n", "\r\n \r\n").replaceAll("é", "\\u00e9")}`,
      jsonLines(reordered).trimEnd(),
      gzipSync(text),
      jsonLines(lines.slice(0, 1_100)),
    ]
  ) assert.match(await site.imports("log", same), /^Imported 0 records/);
  assert.match(await site.imports("log", jsonLines(lines), "--dry-run"), /^Would import 300 /);
  await site.imports("log", jsonLines(lines));
  await site.imports(
    "log",
    jsonLines([...lines.slice(0, 700), { topic: "log/b", payload: "fork" }]),
  );
  assert.deepEqual(payloadsOf(await site.exports("log")), [
    ...lines.map(({ payload }) => payload),
    "fork",
  ]);
});

Deno.test("S403 bad lines are named with their numbers, and nothing is stored", async () => {
  using site = siteOn("sqlite");
  site.configure("log: {type: append}\ninner: {type: latest, filter: log/inner/#}", {
    limits: "max_message_size: 64KiB",
  });
  const line = (more: object) => JSON.stringify({ topic: "log/a", payload: "", ...more });
  const faults: [string, RegExp][] = [
    ["\x1b[2J{", /not one whole JSON object.*: "\\u001b/],
    [line({ topic: "other" }), /"other" is outside channel log, which has log\/#/],
    [line({ topic: "log/inner/a" }), /belongs to channel inner/],
    [line({ topic: "log/+" }), /wildcard/],
    [line({ timestamp: 5 }), /unknown field "timestamp"/],
    [line({ time: "today" }), /time is a whole number/],
    [line({ qos: 3 }), /qos is a whole number from 0 to 2/],
    [line({ payload: { a: 1 } }), /payload is not a text/],
    [line({ payload: "*", payload_encoding: "base64" }), /payload is not base64/],
    [line({ payload: "x".repeat(70_000) }), /larger than limits.max_message_size/],
    [line({ payload: "x".repeat(4_000_000) }), /longer than limits.max_message_size allows/],
    [line({ properties: { user_properties: [["saguin-offset", "1"]] } }), /is reserved/],
    [line({ properties: { user_properties: [["saguin-amqp-properties", "{"]] } }), /garbled/],
    [line({ payload: "\xe9" }), /it is not UTF-8/],
  ];
  const text = [line({}), "", ...faults.map(([text]) => text), line({})].join("\n");
  const bytes = Uint8Array.from(text, (character) => character.charCodeAt(0));
  const { code, stderr } = await outcomeOf(site.importing("log", bytes));
  assert.equal(code, 1);
  const said = stderr.split("\n");
  for (const [i, [, says]] of faults.entries()) {
    assert.match(said[i], new RegExp(`line ${i + 3}: .*${says.source}`));
  }
  assert.match(said[faults.length], /14 lines are bad; nothing is stored/);
  assert.ok(!existsSync(site.source));
  const piped = await outcomeOf(site.importing("log", "").with(1, "-"));
  assert.match(piped.stderr, /no regular file; save the data in one/);
});

Deno.test("S403 a file that exceeds max_bytes stores nothing, unless most of it is stored", async () => {
  using site = siteOn("sqlite", "log: {type: queue, max_bytes: 4KiB}");
  await site.imports("log", jsonLines(numbered(100)));
  const { code, stderr } = await outcomeOf(site.importing("log", jsonLines(numbered(300))));
  assert.equal(code, 1);
  assert.match(stderr, /would exceed its max_bytes of 4096; nothing is stored/);
  assert.match(await site.imports("log", jsonLines(numbered(150))), /^Imported 50 records/);
});

Deno.test("S404 a newer value or deletion stays", async () => {
  using site = siteOn("sqlite", "log: {type: latest}");
  const value = (level: string, age: number, payload: string) => ({
    topic: `log/${level}`,
    time: NOW - age,
    payload,
  });
  await site.imports("log", jsonLines([value("a", 5, "a"), value("b", 5, ""), value("c", 5, "c")]));
  const file = jsonLines([value("a", 9, "old"), value("b", 9, "old"), value("c", 1, "new")]);
  for (const flags of [["--dry-run"], []]) {
    assert.match(await site.imports("log", file, ...flags), / 1 record into.*\nSkipped 2 records/);
  }
  assert.deepEqual(payloadsOf(await site.exports("log")), ["a", "", "new"]);
  assert.deepEqual(
    payloadsOf(await site.exports("log", "--from", new Date(NOW - 2).toISOString())),
    [
      "new",
    ],
  );
});

Deno.test("a dry run foretells who gets the records, and what the next start deletes", async () => {
  using site = siteOn("sqlite");
  const channels = "log: {type: append, retention_period: 2h}\n" +
    "small: {type: append, retention_bytes: 1000}";
  const bridges = "bridges:\n  up:\n    client_id: up\n    peer: tcp://127.0.0.1:" +
    site.place.port +
    "\n    topics: [{filter: log/1, topic: elsewhere, direction: out}]\n";
  const broker = await BrokerProcess.start(() => site.text({ channels }) + bridges, site.place);
  try {
    const session = {
      clientId: "\u202emeter",
      cleanStart: false,
      properties: { sessionExpiry: 600 },
    };
    using before = await WireClient.connected(broker.port, session);
    await subscribed(before, "log/9");
    await subscribed(before, "small/none");
    await left(before);
    const file = jsonLines(numbered(100, (n) => n < 5 || n === 20 ? { time: NOW - 3 * HOUR } : {}));
    const refused = await outcomeOf(site.importing("log", file));
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /stop the broker for the import/);
    await broker.stop();
    const said = await site.imports("log", file, "--dry-run");
    assert.match(said, /^Would import 100 records/);
    assert.match(said, /\n {2}bridge up: 2\n {2}session \\u202emeter: 2\n/);
    assert.match(said, /Retention deletes 5 of these records at once, for retention_period \(2h\)/);
    assert.match(said, /\n1 that are older than/);
    assert.equal(await site.exports("log"), "");
    await site.imports("log", file);

    const hundreds = (count: number, id: string) =>
      jsonLines(numbered(count, () => ({ id, topic: "small/abc", payload: "x".repeat(90) })));
    await site.imports("small", hundreds(8, "a"));
    assert.match(
      await site.imports("small", hundreds(5, "b")),
      /deletes 0 of these records at once, and 3 of the channel's earlier records[^]*not read: session \\u202emeter\./,
    );
    await broker.startAgain();
    await broker.line(/retention removed.*channel=log.*removed=5 /);
    await broker.line(/retention removed.*channel=small.*removed=3 /);
    using after = await WireClient.connected(broker.port, session);
    await taken(after, "log/9", "9");
    await taken(after, "log/9", "59");
  } finally {
    await broker.kill();
  }
});

for (const [provider, start] of [["sqlite", "floor"], ["memory", "tail"]] as const) {
  Deno.test(`S406 a session outlives imported records that retention deletes, on ${provider}`, async () => {
    const channels = `log: {type: append, retention_period: 2h, start: ${start}}`;
    using site = siteOn(provider, channels);
    const broker = await BrokerProcess.start(() => site.text({ channels }), site.place);
    try {
      const before = await kept(broker.port, "meter");
      await subscribed(before, "log/#");
      await subscribed(before, "valve");
      await left(before);
      await fill(broker.port, 0, 1, () => "valve");
      await broker.stop();
      await site.imports(
        "log",
        jsonLines(numbered(5, (n) => n < 3 ? { time: NOW - 3 * HOUR } : {})),
      );
      await broker.startAgain();
      await broker.line(/retention removed.*channel=log.*removed=3 /);
      using after = await kept(broker.port, "meter");
      await broker.line(/the session resumes at the floor" client=meter channel=log/);
      const topics = [];
      for (let n = 0; n < 3; n++) topics.push((await taken(after)).topic);
      assert.deepEqual(topics.sort(), ["log/3", "log/4", "valve"]);
    } finally {
      await broker.kill();
    }
  });
}

Deno.test("S406 a session outlives an import that retention deletes together with later records", async () => {
  using site = siteOn("sqlite");
  const text = (more: string) =>
    site.text({ channels: `log: {type: append${more}}`, delayDeletions: false });
  const broker = await BrokerProcess.start(() => text(""), site.place);
  try {
    const before = await kept(broker.port, "meter");
    await subscribed(before, "log/0");
    await left(before);
    await broker.stop();
    await site.imports("log", jsonLines(numbered(1)));
    await broker.startAgain();
    await fill(broker.port, 0, 200, () => "log/other");
    await fill(broker.port, 0, 1, () => "log/0", { payload: "live" });
    await broker.stop();
    broker.configure(() => text(", retention_bytes: 2000"));
    await broker.startAgain();
    await broker.line(/retention removed.*channel=log.*removed=/);
    using after = await kept(broker.port, "meter");
    await taken(after, "log/0", "live");
  } finally {
    await broker.kill();
  }
});

Deno.test("S401 an import whose snapshot a kill has lost is repeated, also after a broker has run", async () => {
  const channels = "log: {type: latest}";
  using site = siteOn("memory", channels);
  const text = jsonLines(numbered(2));
  await site.imports("log", jsonLines([{ topic: "log/old", payload: "old" }]));
  const file = `${site.source}/${channelFile("log")}`;
  const before = Deno.readFileSync(file);
  await site.imports("log", text);
  Deno.writeFileSync(file, before);
  const broker = await BrokerProcess.start(() => site.text({ channels }), site.place);
  try {
    using device = await WireClient.connected(broker.port);
    for (const name of "abc") await published(device, `log/${name}`, name);
  } finally {
    await broker.stop();
  }
  assert.match(await site.imports("log", text), /^Imported 2 /);
});

Deno.test("S401 two files that begin with the same line, without an id or a time, are both stored", async () => {
  using site = siteOn("sqlite");
  const file = (...payloads: string[]) =>
    jsonLines(payloads.map((payload) => ({ topic: "log/door", payload })));
  for (const last of ["shut", "locked", "shut"]) await site.imports("log", file("open", last));
  assert.deepEqual(payloadsOf(await site.exports("log")), ["open", "shut", "open", "locked"]);
});

Deno.test("S401 a bridge without a position sends the values that an import has stored", async () => {
  const channels = "log: {type: latest}";
  await using peer = await BrokerProcess.start((place) => configurationText(place, { channels }));
  using reader = await WireClient.connected(peer.port);
  await subscribed(reader, "log/#");
  using site = siteOn("sqlite", channels);
  const text = site.text({ channels }) +
    `bridges: {up: {peer: "tcp://127.0.0.1:${peer.port}", client_id: up, ` +
    "topics: [{direction: out, filter: log/#, topic: log/$#}]}}\n";
  const args = site.importing("log", jsonLines(numbered(1)));
  Deno.writeTextFileSync(args.at(-1), text);
  assert.equal((await outcomeOf(args)).code, 0);
  const broker = await BrokerProcess.start(() => text, site.place);
  try {
    await taken(reader, "log/0", "0");
  } finally {
    await broker.kill();
  }
});
