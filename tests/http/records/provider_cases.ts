/** What pages and event streams do on every provider. The cases share one broker. */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
} from "../../support/broker_process.ts";
import { published } from "../../support/clients.ts";
import { write } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { askAt } from "../gateway.ts";
import { bytesOf, Events, fill, offsets, range, Records } from "./reading.ts";

const CHANNELS = `log: {type: append}
kinds: {type: append}
live: {type: append}
short: {type: append, retention_bytes: 64KiB}`;

const utf8 = (text: string) => new TextEncoder().encode(text);

export async function checkRecords(test: Deno.TestContext, options: BrokerOptions): Promise<void> {
  const gateway = { port: freePort(), operationsPort: freePort() };
  await using broker = await BrokerProcess.start((place) => {
    write(place, { users: ["ada"] });
    return configurationText(place, {
      ...options,
      channels: CHANNELS,
      broker: `http: {listen: {tcp: {address: "127.0.0.1:${gateway.port}"}}}
operations:
  actions: true
  password_file: ${place.directory}/admins
  listen: {tcp: {address: "127.0.0.1:${gateway.operationsPort}"}}`,
    });
  });
  await broker.line(/the broker is running/);
  using writer = await WireClient.connected(broker.port, { clientId: "writer" });
  const log = new Records(gateway, "log");
  await fill(writer, 600, (n) => n % 250 === 0 ? `log/rare/${n}` : `log/${n % 3}/value`);

  await test.step("pages give each record of a range once, by offset, time and filter", async () => {
    const pages = await log.pages("limit=250");
    assert.deepEqual(pages.map(({ records }) => records.length), [250, 250, 100]);
    const rows = pages.flatMap(({ records }) => records);
    assert.deepEqual(offsets(rows), range(1, 600));
    assert.deepEqual(offsets(await log.all("to=20&limit=4", "10")), range(10, 19));
    assert.deepEqual(offsets(await log.all("to=9999", "599")), [599, 600]);
    assert.deepEqual(offsets(await log.all("filter=log/rare/%23")), [250, 500]);
    assert.deepEqual(offsets(await log.all("filter=log/+/500&filter=+/1/+", "497")).slice(0, 3), [
      499,
      500,
      502,
    ]);
    assert.deepEqual(await log.all("filter=log/rare/%23&to=250"), []);
    assert.deepEqual(await log.all("", "-1"), []);
    assert.deepEqual(await log.all("", "1h"), rows);
    assert.deepEqual(await log.all("to=1h"), []);
    const [from, to] = [rows[200].time, rows[500].time];
    const inZone = new Date(from + 3_600_000).toISOString().replace("Z", "+01:00");
    assert.deepEqual(
      await log.all(`to=${new Date(to).toISOString()}`, inZone),
      rows.filter(({ time }) => time >= from && time < to),
    );
  });

  await test.step("payloads and properties come back as they were published", async () => {
    const payloads = [
      utf8(""),
      utf8('a\r\n\r\nid: 9\ndata: "x"\\\u2028\r'),
      utf8("\uFEFFbom"),
      new Uint8Array([0xff, 0xfe, 0x0a]),
      new Uint8Array([0, 1]),
      utf8("x" + "€😀\n".repeat(40_000)),
      new Uint8Array(200_001).map((_, n) => n * 7),
    ];
    const kinds = new Records(gateway, "kinds");
    await using events = await kinds.stream();
    const topic = 'kinds/"ü" <b>';
    for (const payload of payloads) await published(writer, topic, "", { payload });
    await published(writer, topic, "late", {
      properties: {
        contentType: "text/plain",
        responseTopic: "reply",
        correlationData: new Uint8Array([255]),
        messageExpiry: 0,
        userProperties: [["a", "1"], ["a", "2"], ["saguin-id", "mine"]],
      },
    });
    const rows = await kinds.all();
    assert.deepEqual(await events.through(8), rows);
    assert.deepEqual(rows.slice(0, -1).map(bytesOf), payloads);
    assert.deepEqual(rows.map((row) => row.payload_encoding[0]).join(""), "pppbbpbp");
    const { time } = rows[7];
    assert.deepEqual(rows[7], {
      ...{ offset: 8, id: "mine", topic, time, expires_at: time, qos: 1, retain: false },
      properties: {
        content_type: "text/plain",
        response_topic: "reply",
        correlation_data: "/w==",
        user_properties: [["a", "1"], ["a", "2"]],
      },
      ...{ payload_encoding: "plain", payload: "late" },
    });
  });

  await test.step("a stream that breaks again and again has no gap and no repeat", async () => {
    const live = new Records(gateway, "live");
    const writing = fill(writer, 600, (n) => `live/${n % 2}`);
    const got: number[] = [];
    let resume: string | undefined;
    while (got.at(-1) !== 600) {
      await using events = await live.stream("from=0&filter=live/0", resume);
      const wanted = Math.min(600, (got.at(-1) ?? 0) + 74);
      got.push(...offsets(await events.through(wanted)).filter((offset) => offset <= wanted));
      resume = events.all.find(({ event, id }) => !event && parseInt(id!) === wanted)!.id;
    }
    await writing;
    assert.deepEqual(got, range(1, 300).map((n) => 2 * n));
    await using byOffset = await live.stream("", "598");
    assert.deepEqual(offsets(await byOffset.through(600)), [599, 600]);
  });

  await test.step("a position that retention has passed is refused, and an idle stream stays ahead of it", async () => {
    const short = new Records(gateway, "short");
    await published(writer, "short/busy", "first");
    const { next } = await short.page();
    await using idle = await short.stream("filter=short/rare");
    await fill(writer, 200, () => "short/busy", "x".repeat(1_000));
    const refused = await until("retention", async () => {
      const page = await short.page(`from=${next}&limit=1`);
      return page.status !== 200 && page;
    });
    assert.deepEqual([refused.status, refused.error, refused.end], [410, "below-floor", 202]);
    assert.ok(refused.floor! > 2);
    assert.deepEqual(await short.refusal("", next), [410, "below-floor"]);
    assert.equal((await short.page("from=1")).status, 410);
    assert.equal((await short.page("from=1h")).status, 410);
    assert.equal((await short.all()).at(-1)!.offset, 201);
    await until(
      "a position that retention has not passed",
      async () => (await short.page(`from=${idle.lastId}&limit=1`)).status === 200,
    );
    await published(writer, "short/rare", "at last");
    assert.deepEqual(offsets(await idle.through(202)), [202]);
  });

  await test.step("erased records are left out, and a cursor at one goes on", async () => {
    const { next } = await log.page("filter=log/rare/250&limit=1");
    const erased = await askAt(
      gateway.operationsPort,
      "DELETE",
      "/v1/operations/data?topic=log/rare/%23",
      { user: "ada" },
    );
    assert.equal(erased.status, 200, erased.body);
    const rest = range(251, 600).filter((offset) => offset !== 500);
    assert.deepEqual(offsets(await log.all("", next)), rest);
    await using events = new Events(await log.request("to=-1", next));
    assert.equal((await events.last()).event, "end");
    assert.deepEqual(offsets(events.rows), rest);
  });
}
