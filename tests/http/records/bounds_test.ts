/** Bad requests, bounds, slow readers and restarts. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { HEARTBEAT_MS } from "../../../src/http/records/event_stream.ts";
import { PAGE_BYTES } from "../../../src/http/records/page.ts";
import { example } from "../../manual/pages.ts";
import { published } from "../../support/clients.ts";
import { acl } from "../../support/guarded.ts";
import { encodePublish } from "../../support/mqtt_bytes.ts";
import { ANSWER_MS, until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Gateway } from "../gateway.ts";
import { Events, fill, offsets, range, Records } from "./reading.ts";

const CHANNELS = `log: {type: append}
replay: {type: append, filter: events/#}
wide: {type: append}
short: {type: append, retention_bytes: 40MiB}
state: {type: latest}
jobs: {type: queue}`;

Deno.test("reading records is bounded, and bad requests get a reason", async (test) => {
  await using gateway = await Gateway.start({}, { channels: CHANNELS });
  const { broker } = gateway.guarded;
  using writer = await WireClient.connected(broker.port, { clientId: "writer" });
  const log = new Records(gateway, "log");
  await using quiet = await log.stream("filter=log/never");
  await using silent = await new Records(gateway, "jobs__dlq").stream();
  await fill(writer, 3, () => "log/a");

  await test.step("a bad parameter or channel is refused with what to do", async () => {
    const manyFilters = range(0, 100).map((n) => `filter=log/${n}`).join("&");
    for (
      const [query, status, reason] of [
        ["from=yesterday", 400, /from must be a cursor, an offset/],
        ["from=2026-02-30T00:00:00Z", 400, /RFC 3339/],
        ["to=1-00000000", 400, /to must be an offset/],
        ["from=3&to=2", 400, /from is after to/],
        ["from=1&from=2", 400, /more than once/],
        ["limit=0", 400, /1 to 10000/],
        ["limit=10001", 400, /1 to 10000/],
        ["filter=log/%23/a", 400, /filter "log\/#\/a"/],
        ["filter=log/%ff", 400, /UTF-8/],
        ["filter=other/a", 400, /matches no topic of channel log, which stores log\/#/],
        [manyFilters, 400, /100 filters/],
        ["form=1", 400, /form/],
        ["from=5", 409, /beyond the end/],
        [`from=${"9".repeat(60)}`, 409, /beyond the end/],
        ["from=2-12345678", 409, /other records/],
      ] as const
    ) {
      const page = await log.page(query);
      assert.equal(page.status, status, query);
      assert.match(page.reason!, reason);
    }
    assert.deepEqual(offsets((await log.page("filter=&from=&to=")).records), [1, 2, 3]);
    assert.deepEqual(await log.refusal("", "abc"), [400, "malformed"]);
    assert.deepEqual(await log.refusal("limit=5"), [400, "malformed"]);
    assert.deepEqual(await new Records(gateway, "none").refusal(), [404, "no-channel"]);
    assert.match((await new Records(gateway, "state").page()).reason!, /GET \/v1\/topics/);
    assert.deepEqual(await new Records(gateway, "jobs").refusal(), [409, "not-a-log"]);
    assert.equal((await new Records(gateway, "jobs__dlq").page()).status, 200);
  });

  await test.step("a stream ends at its `to`, even if that is yet to come", async () => {
    await using toOffset = await log.stream("filter=log/a&from=3&to=6");
    for (const topic of ["log/a", "log/b", "log/a"]) await published(writer, topic, "x");
    assert.equal((await toOffset.last()).event, "end");
    assert.deepEqual(offsets(toOffset.rows), [3, 4]);
    assert.deepEqual(await log.refusal("from=3&to=6", toOffset.lastId), [204, ""]);
    await using toTime = await log.stream(`to=${new Date(Date.now() + 300).toISOString()}`);
    assert.equal((await toTime.last()).event, "end");
    assert.deepEqual(offsets(toTime.rows), range(1, 6));
  });

  await test.step("the manual's requests give what it shows", async () => {
    const shown = (heading: string, language: string) =>
      example("rfcs/manual/http-history.md", heading, language);
    const queryIn = (heading: string) => /\/replay\/records\?(.*)'/.exec(shown(heading, "sh"))![1];
    const general = (text: string) => text.replace(/"(id|time|next)":[^,]+/g, "$1");
    const history = "Reading a channel's history";
    const records = new Records(gateway, "replay");
    for (const state of ["open", "shut"]) await published(writer, "events/hall/door", state);
    const page = await (await fetch(records.url(queryIn(history)))).text();
    assert.equal(general(page.trim()), general(shown(history, "json").replaceAll("\n", "")));
    const stream = await (await records.request(queryIn("Server-sent events"))).text();
    assert.ok(stream.startsWith(shown("Server-sent events", "text").split("id: 1-")[0]), stream);
  });

  await test.step("a page ends at its size", async () => {
    await fill(writer, 30, () => "wide/a", "x".repeat(100_000));
    const pages = await new Records(gateway, "wide").pages();
    assert.deepEqual(pages.flatMap(({ records }) => offsets(records)), range(1, 30));
    for (const { records } of pages) assert.ok((records.length - 1) * 100_000 < PAGE_BYTES);
  });

  await test.step("many streams each get every record", async () => {
    const held = async () =>
      (await gateway.operations("/v1/operations/memory")).json.holders
        .find(({ holder }: { holder: string }) => holder === "http_readers")?.bytes ?? 0;
    const before = await held();
    await using all = new AsyncDisposableStack();
    const streams = [];
    for (let n = 0; n < 40; n++) streams.push(all.use(await log.stream("from=-1")));
    await fill(writer, 300, () => "log/a");
    for (const each of streams) assert.deepEqual(offsets(await each.through(306)), range(7, 306));
    assert.ok(await held() > before);
    await all.disposeAsync();
    await until("the streams of departed clients to be freed", async () => await held() <= before);
  });

  await test.step("nothing is queued for a stream that is not read, and it is told what it lost", async () => {
    const short = new Records(gateway, "short");
    const unread = await short.request();
    // No socket buffers hold the 32 MB that retention deletes.
    await fill(writer, 150, () => "short/a", "x".repeat(500_000));
    await until("retention", async () => (await short.page("from=65&to=65")).status === 410);
    await using events = new Events(unread);
    const { event, error, floor } = await events.last();
    assert.deepEqual([event, error], ["error", "below-floor"]);
    assert.deepEqual(offsets(events.rows), range(1, events.rows.length));
    assert.ok(events.rows.length + 1 < floor!);
    await broker.line(/retention removed records an HTTP reader had not been sent/);
  });

  await test.step("an idle stream gets a heartbeat, with its new position if it has one", async () => {
    const beaten = () => silent.comments > 0 && parseInt(quiet.lastId) >= 3;
    await until("the heartbeats", beaten, HEARTBEAT_MS + ANSWER_MS);
    assert.deepEqual([quiet.rows, quiet.ended, silent.ended], [[], false, false]);
  });
});

Deno.test("a page that finds nothing ends early, and its cursor has moved on", async () => {
  await using gateway = await Gateway.start({
    users: ["plant", "guest"],
    acl: acl({
      plant: ["{channel: log, allow: [write]}"],
      guest: ["{channel: log, filter: log/open, allow: [read]}"],
    }, "wide_filters: narrow"),
  });
  using writer = await gateway.guarded.client("plant");
  const hidden = encodePublish({ topic: "log/secret", payload: "" });
  await writer.send(Buffer.concat(Array(35_000).fill(hidden)));
  await published(writer, "log/open", "found");
  const pages = await new Records(gateway, "log", "guest").pages();
  assert.deepEqual([pages[0].records, pages[0].more], [[], true]);
  assert.deepEqual(pages.flatMap(({ records }) => offsets(records)), [35_001]);
});

Deno.test("H2.9 an EventSource goes on through a stop and a kill, and a restored database is noticed", async () => {
  await using gateway = await Gateway.start({}, { provider: "sqlite" });
  const { broker } = gateway.guarded;
  const log = new Records(gateway, "log");
  const write = async (count: number) => {
    using writer = await WireClient.connected(broker.port, { clientId: "writer" });
    await fill(writer, count, () => "log/a");
  };
  const source = new EventSource(log.url("from=-1"));
  const got: number[] = [];
  let [cursor, backupCursor] = ["", ""];
  try {
    source.addEventListener("position", ({ lastEventId }) => cursor = lastEventId);
    source.onmessage = ({ data, lastEventId }) => {
      got.push(JSON.parse(data).offset);
      cursor = lastEventId;
    };
    await until("the first position", () => cursor !== "");
    await write(5);
    await until("the first records", () => got.length >= 5);
    backupCursor = cursor;
    assert.deepEqual(await broker.stop(), { code: 0, signal: null });
    Deno.copyFileSync(broker.database, `${broker.database}.backup`);
    await broker.startAgain();
    await write(5);
    await until("the records after the stop", () => got.length >= 10);
    await broker.kill();
    await broker.startAgain();
    await write(5);
    await until("the records after the kill", () => got.length >= 15);
    assert.deepEqual(got, range(1, 15));
  } finally {
    source.close();
    await broker.stop();
  }

  Deno.renameSync(`${broker.database}.backup`, broker.database);
  await broker.startAgain();
  assert.deepEqual(await log.refusal("", cursor), [409, "beyond-end"]);
  await write(20);
  assert.deepEqual(await log.refusal("", cursor), [409, "other-log"]);
  assert.equal((await log.page(`from=${cursor}`)).error, "other-log");
  assert.deepEqual(offsets(await log.all("", backupCursor)), range(6, 25));
});
