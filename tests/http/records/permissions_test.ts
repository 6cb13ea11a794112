/** One ACL file gives the same records over MQTT, in pages and in event streams. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CAMPAIGN } from "../../support/campaign.ts";
import { published } from "../../support/clients.ts";
import { acl, type Guarded } from "../../support/guarded.ts";
import { seeded } from "../../support/random.ts";
import { Gateway } from "../gateway.ts";
import { offsets, Records } from "./reading.ts";

const CHANNELS = `log: {type: append, filter: log/#}
inner: {type: latest, filter: log/inner/#}
news: {type: append, start: tail}`;
const PLANT = ["log", "news"].map((name) => `{channel: ${name}, allow: [write, read, seek]}`);
const TOPICS = ["log", "log/a", "log/b", "log/a/x", "log/a/y", "log/b/x", "log/guest/x"];
const FILTERS = ["log/#", "log/+", "log/a/#", "log/+/x", "log/a/x", "log/guest/#", "log/b"];
const RULE_FILTERS = [...FILTERS, "log/%u/#", "log/%c/+"];

const rule = fc.oneof(
  fc.constantFrom("log", "inner").map((name) => `{channel: ${name}, allow: [read]}`),
  fc.constantFrom(...RULE_FILTERS).map((f) => `{channel: log, filter: "${f}", allow: [read]}`),
  // No rule may deny the marker.
  fc.constantFrom("+/+/x", "+/b", ...RULE_FILTERS.slice(1)).map((f) =>
    `{topic: "${f}", deny: [read]}`
  ),
  fc.constant('{topic: "#", allow: [read]}'),
);

/** Returns the topics that a new subscriber gets, or undefined if its filter is refused. */
async function overMqtt(guarded: Guarded, filter: string): Promise<string[] | undefined> {
  using client = await guarded.client("guest", { clientId: "b" });
  // Every user may read the marker, and it is the last record.
  await client.subscribe({ subscriptions: [{ filter, qos: 0 }, { filter: "log/z/z/z", qos: 0 }] });
  const { reasonCodes } = await client.expect("suback");
  if (reasonCodes[0] === 0x87) return undefined;
  const topics: string[] = [];
  for (;;) {
    const { topic } = await client.expect("publish");
    if (topic === "log/z/z/z") return topics;
    topics.push(topic);
  }
}

Deno.test("HTTP readers have the rights of an MQTT subscriber", async (test) => {
  const users = ["plant", "guest"];
  const file = (guest: string[], rest = "") => acl({ plant: PLANT, guest }, rest);
  const READS = ["{channel: log, allow: [read]}", "{channel: inner, allow: [read]}"];
  await using gateway = await Gateway.start({ users, acl: file(READS) }, { channels: CHANNELS });
  const { guarded } = gateway;
  using writer = await guarded.client("plant");
  for (const topic of [...TOPICS, "log/z/z/z"]) await published(writer, topic, topic);
  const log = new Records(gateway, "log", "guest");

  await test.step("any ACL file gives the same records and the same refusals", async () => {
    const marker = "{channel: log, filter: log/z/z/z, allow: [read]}";
    const outcomes = new Set<string>();
    const files = fc.tuple(fc.uniqueArray(rule, { minLength: 1, maxLength: 4 }), fc.boolean());
    const check = async ([rules, narrow]: [string[], boolean]) => {
      await guarded.reload({ acl: file([marker, ...rules], narrow ? "wide_filters: narrow" : "") });
      for (const filter of FILTERS) {
        const expected = await overMqtt(guarded, filter);
        outcomes.add(expected === undefined ? "refused" : `${expected.length}`);
        const query = `client_id=b&to=${TOPICS.length + 1}&filter=${encodeURIComponent(filter)}`;
        if (expected === undefined) {
          assert.equal((await log.page(query)).status, 403, filter);
          assert.deepEqual(await log.refusal(query), [403, "not-allowed"], filter);
          continue;
        }
        assert.deepEqual((await log.all(query)).map(({ topic }) => topic), expected, filter);
        await using events = await log.stream(query);
        assert.equal((await events.last()).event, "end");
        assert.deepEqual(events.rows.map(({ topic }) => topic), expected, filter);
      }
    };
    const { seed } = seeded("records and the ACL");
    await fc.assert(fc.asyncProperty(files, check), {
      seed,
      numRuns: 10 * CAMPAIGN,
      endOnFailure: true,
      examples: [
        [[READS, false]],
        [[[marker.replace("z/z/z", "a/#")], true]],
        [[
          [READS[1]],
          false,
        ]],
      ],
    });
    assert.ok(outcomes.has("refused") && outcomes.size > 3, `only ${[...outcomes]}`);
  });

  const deny = '{topic: "log/b", deny: [read]}';

  await test.step("a stream stops at a record that a reload has denied, and loses nothing", async () => {
    await guarded.reload({ acl: file(READS) });
    await using events = await log.stream("from=-1");
    await guarded.reload({ acl: file([...READS, deny]) });
    for (const topic of ["log/a", "log/b", "log/a"]) await published(writer, topic, "x");
    const { event, status } = await events.last();
    assert.deepEqual([event, status, offsets(events.rows)], ["error", 403, [9]]);
    assert.deepEqual(await log.refusal("", events.lastId), [403, "not-allowed"]);
    await guarded.reload({ acl: file(READS) });
    assert.deepEqual(offsets(await log.all("", events.lastId)), [10, 11]);
  });

  await test.step("with narrow filters a stream skips what a reload has denied", async () => {
    await using events = await log.stream("from=-1");
    await guarded.reload({ acl: file([...READS, deny], "wide_filters: narrow") });
    for (const topic of ["log/b", "log/a"]) await published(writer, topic, "x");
    assert.deepEqual(offsets(await events.through(13)), [13]);
  });

  await test.step("H2.12 the past of a channel that starts at its tail needs the right to seek", async () => {
    await guarded.reload({ acl: file([...READS, "{channel: news, allow: [read]}"]) });
    const news = new Records(gateway, "news", "guest");
    const { next: whileEmpty } = await news.page("from=-1");
    await published(writer, "news/a", "old");
    await using events = await news.stream();
    await published(writer, "news/a", "new");
    assert.deepEqual(offsets(await events.through(2)), [2]);
    const forged = `0-00000000-${"0".repeat(16)}`;
    for (const from of ["", "0", "1", "1h", "0-00000000", forged]) {
      assert.equal((await news.page(`from=${from}`)).status, 403, from);
    }
    assert.deepEqual(await news.refusal("", "0"), [403, "not-allowed"]);
    assert.deepEqual(offsets(await news.all("", events.all[0].id)), [2]);
    assert.deepEqual(offsets(await news.all("", whileEmpty)), [1, 2]);
    assert.deepEqual(offsets(await new Records(gateway, "news", "plant").all()), [1, 2]);
  });

  await test.step("the idle stream of a removed user ends", async () => {
    await using events = await log.stream("from=-1");
    await guarded.reload({ users: ["plant"] });
    const { event, status } = await events.last();
    assert.deepEqual([event, status], ["error", 401]);
    assert.equal((await log.page()).status, 401);
    assert.equal((await new Records(gateway, "log").page()).status, 401);
  });
});
