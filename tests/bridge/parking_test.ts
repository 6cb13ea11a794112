/** A peer that refuses, skips or limits what a bridge publishes. */
import assert from "node:assert/strict";
import type { BridgeReport } from "../../src/bridge/report.ts";
import { OperatedPlant } from "../operations/plant.ts";
import { runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { parkSkipAndRetry } from "./parking_scenario.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, CHANNELS, lineOf, numbered, publish, rule, to } from "./sites.ts";

const EVERYTHING = [rule("out", "#", { keep: "1MiB" })];

/** Makes the peer answer with `judge`, and returns the growing list of what it has accepted. */
function accepting(peer: ScriptedPeer, judge: (line: string) => number | undefined): string[] {
  const accepted: string[] = [];
  peer.onPublish = (packet) => {
    const code = judge(lineOf(packet));
    if (code === 0) accepted.push(lineOf(packet));
    return code;
  };
  return accepted;
}

function hasTenWaiting({ lag_records, in_flight }: BridgeReport): boolean {
  return lag_records === 10 && in_flight > 0;
}

function on(topic: string, lines: Iterable<string>): string[] {
  return [...lines].filter((line) => line.startsWith(`${topic}=`));
}

Deno.test("D18.11 a parked topic outlives a stop and a kill, and an operator retries and skips it", async () => {
  using peer = new ScriptedPeer();
  const refused = new Set(["log/no=0", "log/no=1", "kept/no=0", "state/no=0"]);
  const accepted = accepting(peer, (line) => refused.has(line) ? 0x97 : 0);
  const bridges = { up: to(peer, EVERYTHING, { receive_maximum: 8, parked_retry_bytes: "1KiB" }) };
  await using plant = await OperatedPlant.open({
    channels: CHANNELS,
    more: `bridges: ${JSON.stringify(bridges)}\n`,
  });
  const report = (wanted: (report: BridgeReport) => boolean) =>
    until(`${wanted}`, async () => {
      const [report] = (await plant.read("bridges")).bridges;
      return wanted(report) && report as BridgeReport;
    });
  const held = ["log/no", "kept/no"].flatMap((topic) => numbered(20, (n) => `${topic}=${n}`));
  const others = ["log/yes", "kept/yes"].flatMap((topic) => numbered(20, (n) => `${topic}=${n}`));
  await report(({ connected }) => connected);
  await publish(plant, "state/no=0", ...held, ...others);
  await report(({ parked_topics, parked_records }) => parked_topics === 3 && parked_records === 41);
  assert.deepEqual(await plant.act("retry-parked", { bridge: "up", topic: "log/yes" }), [404, 0]);
  await publish(plant, "state/no=1");
  await report(({ sent }) => sent >= 40);

  await plant.broker.stop();
  const listed = await runToEnd(["--channels", plant.broker.database]);
  assert.match(listed.stdout, /^log .*\n {2}bridge up .*: position 1, 20 behind$/m);
  await plant.broker.startAgain();
  await publish(plant, "log/no=20", "log/yes=20");
  await report(({ sent, parked_records }) => sent > 0 && parked_records === 41);
  const { parked } = await plant.read("bridges?parked=up");
  assert.deepEqual(parked.map(({ topic }: { topic: string }) => topic).sort(), [
    "kept/no",
    "log/no",
  ]);
  await plant.broker.kill();
  await plant.broker.startAgain();

  const skip = (body: object) =>
    until("a skip between two tries", async () => {
      const [status, done] = await plant.act("skip-parked", { bridge: "up", ...body });
      return status === 200 && done;
    });
  assert.equal(await skip({ topic: "log/no" }), 1);
  await until("the next record", () => peer.all("publish").map(lineOf).includes("log/no=1"));
  refused.clear();
  assert.equal((await plant.act("retry-parked", { bridge: "up" }))[0], 200);
  const { unsent } = await report(({ lag_records, reason }) => lag_records === 0 && !reason);
  assert.equal(unsent.peer_refused, 1);
  assert.deepEqual(on("log/no", accepted), numbered(20, (n) => `log/no=${n + 1}`));
  assert.deepEqual(on("kept/no", accepted), on("kept/no", held));
  assert.deepEqual(on("state/no", new Set(accepted)), ["state/no=1"]);
});

Deno.test("D18.11 whatever the peer refuses for a while, each topic arrives whole and in order", async () => {
  const random = seeded("refusals");
  using peer = new ScriptedPeer();
  let killed = false;
  const accepted = accepting(peer, (line) => {
    if (!killed && line.startsWith("log/c=")) return 0x87;
    const draw = random.below(100);
    return draw < 1 ? void peer.cut() : draw < 6 ? 0x97 : draw < 9 ? 0x87 : 0;
  });
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, EVERYTHING, { receive_maximum: 16, retry_min: "10ms" }) },
  });
  const topics = ["log/a", "log/b", "log/c", "kept/a", "kept/b"];
  const lines = numbered(400, (n) => `${topics[random.below(topics.length)]}=${n}`);
  await publish(site, ...lines.slice(0, 200));
  const last = on("log/a", lines.slice(0, 200)).at(-1)!;
  await until(last, () => accepted.includes(last));
  await site.crash();
  killed = true;
  await publish(site, ...lines.slice(200));
  await site.bridge(({ lag_records, reason }) => lag_records === 0 && reason === null);
  for (const topic of topics) assert.deepEqual(on(topic, new Set(accepted)), on(topic, lines));
});

Deno.test("under MQTT 3.1.1 one topic fills the window, and a skipped record starts it again", async () => {
  using peer = new ScriptedPeer();
  peer.highestLevel = 4;
  peer.open = false;
  const lines = numbered(10, (n) => `log/a=${n}`);
  let skips = 1;
  const accepted = accepting(peer, (line) => line === lines[3] && skips-- > 0 ? undefined : 0);
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, EVERYTHING, { max_publish_rate: 50 }) },
  });
  await publish(site, ...lines);
  const began = performance.now();
  peer.open = true;
  await peer.got("publish", 10);
  assert.ok(performance.now() - began >= 160, "ten publishes at 50 a second");
  const { sent } = await site.bridge(({ lag_records }) => lag_records === 0);
  assert.deepEqual(accepted, [...lines.toSpliced(3, 1), ...lines.slice(3)]);
  assert.equal(sent, 10);
  await site.said(/left a publish unanswered/);
  peer.onPublish = () => undefined;
  await publish(site, ...lines);
  assert.equal((await site.bridge(hasTenWaiting)).in_flight, 1);
});

Deno.test("another maker's broker gets Topic Aliases, both labels, and the time of expiry", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { topicAliasMaximum: 1 } };
  let refusals = 1;
  peer.onPublish = () => refusals-- > 0 ? 0x87 : 0;
  await using site = await BridgeSite.start({ bridges: { up: to(peer, EVERYTHING) } });
  await publish(site, "log/a=1", "log/a=2");
  await peer.got("publish", 3);
  await publish(site, { topic: "log/b", payload: "3", properties: { messageExpiry: 0 } });
  const seen = (await peer.got("publish", 4)).map(({ topic, properties }) => [
    topic,
    properties!.topicAlias,
    ...Object.keys(properties!.userProperties!),
  ]);
  assert.deepEqual(seen, [
    ["log/a", 1, "saguin-id", "saguin-via"],
    ["log/a", 1, "saguin-id", "saguin-via"],
    ["", 1, "saguin-id", "saguin-via"],
    ["log/b", undefined, "saguin-id", "saguin-via", "saguin-expires"],
  ]);
});

Deno.test("D18.11 topics are parked, skipped and retried in a memory provider", async () => {
  const snapshotDir = temporaryPlace().directory;
  await parkSkipAndRetry({ provider: "memory", snapshotDir })
    .finally(() => Deno.removeSync(snapshotDir, { recursive: true }));
});

Deno.test("under MQTT 5 a skipped record starts its topic again, one record at a time", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  const lines = numbered(10, (n) => `log/a=${n}`);
  let skips = 1;
  const accepted = accepting(peer, (line) => line === lines[3] && skips-- > 0 ? undefined : 0);
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, EVERYTHING, { inflight_per_topic: 20 }) },
  });
  await publish(site, ...lines);
  peer.open = true;
  await site.bridge(({ lag_records }) => lag_records === 0);
  assert.deepEqual(accepted, [...lines.toSpliced(3, 1), ...lines.slice(3)]);
  peer.onPublish = () => undefined;
  await publish(site, ...lines);
  assert.equal((await site.bridge(hasTenWaiting)).in_flight, 1);
});

Deno.test("D18.50 a ping asks for the acknowledgement that holds up the Sparkplug order", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => undefined;
  await using site = await BridgeSite.start({
    bridges: {
      up: to(peer, EVERYTHING, {
        inflight_per_topic: 1,
        keep_alive: "1h",
        publish_timeout: "1h",
      }),
    },
  });
  await site.bridge(({ state }) => state === "connected");
  await publish(site, "spBv1.0/g/NDATA/a=1", "spBv1.0/g/NDATA/b=2", "spBv1.0/g/NDATA/b=3");
  await site.bridge(({ in_flight, lag_records }) => in_flight === 2 && lag_records === 3);
  const [first, second] = peer.all("publish");
  peer.send({ cmd: "puback", messageId: first.messageId });
  await peer.got("pingreq", 1);
  peer.send({ cmd: "puback", messageId: second.messageId });
  await peer.got("publish", 3);
  assert.equal(peer.all("pingreq").length, 1);
});

Deno.test("a written inflight_per_topic does not slow down topics without keep", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => undefined;
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, [rule("out", "plain/#")], { inflight_per_topic: 1 }) },
  });
  await site.bridge(({ state }) => state === "connected");
  await publish(site, ...numbered(10, (n) => `plain/a=${n}`));
  assert.equal((await site.bridge(({ in_flight }) => in_flight === 10)).in_flight, 10);
});

Deno.test("the log and the page name the line that speeds up a slow backlog", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { receiveMaximum: 20 } };
  using link = new BadLink(peer, 100);
  const rules = [rule("out", "log/#")];
  const written = to(link, rules, { client_id: "written", inflight_per_topic: 1 });
  await using site = await BridgeSite.start({ bridges: { written, up: to(link, rules) } });
  await publish(site, ...numbered(400, (n) => `log/a=${n}`));
  await site.bridge(({ advice }) => advice);
  assert.equal(await site.said(/backlog is slow.*bridge=up.*inflight_per_topic: 20/), 1);
  assert.match(
    await site.get("/v1/operations/overview/status"),
    /Bridge up is slow.*inflight_per_topic: 20/,
  );
  assert.equal((await site.bridge(undefined, "written")).advice, null);
});
