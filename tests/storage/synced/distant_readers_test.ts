/** Readers that keep their position elsewhere get only flushed records. */
import assert from "node:assert/strict";
import { TAIL_RECORDS } from "../../../src/broker/tail.ts";
import { BadLink, ScriptedPeer } from "../../bridge/peers.ts";
import { Receiver } from "../../bridge/receiver.ts";
import { offsets, Records } from "../../http/records/reading.ts";
import { InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { type CardSite, subscribes } from "./site.ts";
import { commit, flush, mark, nextOffset, startSite } from "./unflushed.ts";

function recordsOf(site: CardSite): Records {
  return new Records({ port: site.httpPort }, "events");
}

function bridgeTo({ port }: { port: number }) {
  const rule = (level: string, keep?: string) => (
    { direction: "out", filter: `${level}/#`, topic: `${level}/$#`, keep }
  );
  const topics = [rule("events"), rule("state"), rule("kept", "1MiB"), rule("plain", "none")];
  return { up: { peer: `tcp://127.0.0.1:${port}`, client_id: "site", topics } };
}

/** Returns once the bridge is connected. */
async function bridgedSite(peer: ScriptedPeer): Promise<CardSite> {
  const site = await startSite(bridgeTo(peer));
  await site.publish("events/a", "flushed");
  await peer.upTo(["events/a=flushed"]);
  return site;
}

Deno.test("an HTTP page has an acknowledged record at once, and a QoS 0 record after its flush", async () => {
  await using site = await startSite();
  const records = recordsOf(site);
  await site.publish("events/a", "flushed");
  const { flushes } = site.card;
  await commit(site, "events/a", "21");
  const page = await records.page("from=0");
  assert.deepEqual([offsets(page.records), page.more], [[1], false]);
  assert.equal(parseInt((await records.page("from=-1")).next), 1);
  const newest = await fetch(`http://127.0.0.1:${site.httpPort}/v1/topics/events/a`);
  assert.equal(await newest.text(), "flushed");
  assert.equal(site.card.flushes, flushes);
  await site.flush();
  assert.deepEqual(offsets((await records.page(`from=${page.next}`)).records), [2]);
});

Deno.test("an HTTP read that starts behind an unflushed record gets a cursor that survives a power cut", async () => {
  await using site = await startSite();
  await commit(site, "events/a", "21");
  const { next } = await recordsOf(site).page("from=2");
  await using after = await site.afterPowerCut();
  await after.publish("events/a", "acknowledged");
  assert.deepEqual(offsets(await recordsOf(after).all("", next)), [2]);
});

Deno.test("event streams get QoS 0 records when the flush comes, whenever they began", async () => {
  await using site = await startSite();
  const records = recordsOf(site);
  await using early = await records.stream("filter=events/a");
  site.card.stall();
  await commit(site, "events/b", "other");
  await commit(site, "events/a", "21");
  await using late = await records.stream("from=-1");
  await records.page();
  assert.deepEqual([early.rows, late.rows, parseInt(late.lastId)], [[], [], 0]);
  await flush(site);
  assert.deepEqual(offsets(await early.through(2)), [2]);
  assert.deepEqual(offsets(await late.through(2)), [1, 2]);
});

for (const topic of ["events/a", "state/a", "kept/a"]) {
  Deno.test(`a bridge sends a QoS 0 message on ${topic} when its flush comes, and causes none`, async () => {
    using peer = new ScriptedPeer();
    await using site = await bridgedSite(peer);
    const client = await site.client("", topic, 0, {});
    const { flushes } = site.card;
    await client.publish({ topic, payload: "21" });
    await until(
      "the delivery",
      async () => new TextDecoder().decode((await client.expectPublish()).payload) === "21",
    );
    await mark(site);
    assert.deepEqual(await peer.upTo(["plain/mark=mark"]), ["events/a=flushed", "plain/mark=mark"]);
    assert.equal(site.card.flushes, flushes);
    await site.flush();
    await peer.upTo([`${topic}=21`]);
  });
}

for (const [size, padding] of [["small", ""], ["large", " ".repeat(5_000)]]) {
  Deno.test(`a bridge sends a ${size} value that has changed again during its flush`, async () => {
    using peer = new ScriptedPeer();
    await using site = await bridgedSite(peer);
    site.card.stall();
    await commit(site, "state/a", `1${padding}`);
    const first = site.flush();
    await commit(site, "state/a", `2${padding}`);
    await commit(site, "state/a", `3${padding}`);
    site.card.resume();
    await first;
    const sent = () => peer.all("publish").slice(1).map(({ payload }) => Number(payload));
    await until("the first value", () => sent().length > 0);
    await site.flush();
    await until("the last value", () => sent().includes(3));
    assert.deepEqual(sent(), [1, 3]);
  });
}

Deno.test("a webhook posts a QoS 0 record when its flush comes", async () => {
  using receiver = new Receiver();
  const topics = [
    { direction: "out", filter: "events/#" },
    { direction: "out", filter: "plain/#", keep: "none" },
  ];
  await using site = await startSite({ hook: receiver.webhook([], { topics }) });
  site.card.stall();
  await commit(site, "events/a", "21");
  await mark(site);
  assert.deepEqual(await receiver.upTo("plain/mark=mark"), ["plain/mark=mark"]);
  await flush(site);
  await receiver.upTo("events/a=21");
});

Deno.test("a clean stop sends the records that a bridge holds back for their flush", async () => {
  using peer = new ScriptedPeer();
  await using site = await bridgedSite(peer);
  const client = await commit(site, "state/a", "on");
  // Some of these must be read from storage again.
  const count = TAIL_RECORDS + 1;
  for (let n = 1; n <= count; n++) await client.publish({ topic: "events/a", payload: `${n}` });
  await until("their commits", () => nextOffset(site, "events") === count + 2);
  await site.server.stop();
  await peer.upTo([`events/a=${count}`, "state/a=on"]);
});

Deno.test("after a power cut, a bridge's far side and an HTTP poller miss no acknowledged record", async () => {
  await using far = await InProcessServer.start({ channels: "events: {type: append}" });
  using link = new BadLink(far);
  using watcher = await WireClient.connected(far.port, { clientId: "watcher" });
  assert.ok(await subscribes(watcher, "plain/mark", 0));
  await using site = await startSite(bridgeTo(link));
  await site.publish("events/a", "before");
  await until("the first record", () => far.payloads("events").length === 1);
  await site.flush();
  site.card.stall();
  await commit(site, "events/a", "lost");
  await mark(site);
  await watcher.expectPublish("plain/mark");
  const { next } = await recordsOf(site).page("from=0");
  link.open = false;
  link.cut();

  await using after = await startSite(bridgeTo(far), new Map(site.card.kept));
  await after.publish("events/a", "after");
  assert.deepEqual((await recordsOf(after).all("", next)).map(({ payload }) => payload), ["after"]);
  await until("the second record", () => far.payloads("events").length > 1);
  assert.deepEqual(far.payloads("events"), ["before", "after"]);
});
