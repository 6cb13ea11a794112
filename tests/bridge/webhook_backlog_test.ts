/** A webhook drains a backlog into receivers that time out. */
import assert from "node:assert/strict";
import { seeded } from "../support/random.ts";
import { patient, until } from "../support/wait.ts";
import { Receiver } from "./receiver.ts";
import { BridgeSite, numbered, publish } from "./sites.ts";
import { BatchLimit } from "../../src/bridge/webhook/batches.ts";

Deno.test("a backlog drains into receivers that are slow, hang, or are behind a proxy", async () => {
  const random = seeded("webhook backlog");
  await using stack = new AsyncDisposableStack();
  const names = ["slow", "proxied", "hanging", "gateway", "stalled"];
  const receivers = names.map(() => stack.use(new Receiver()));
  const [slow, proxied, hanging, gateway, stalled] = receivers;
  const quick = { publish_timeout: "1s", batch_records: 4 };
  const filters = ["log/t/#", "t/#"];
  const bridges = {
    slow: slow.webhook(filters, quick),
    proxied: proxied.webhook([...filters, "burst"], { batch_records: 32 }),
    hanging: hanging.webhook(filters, quick),
    gateway: gateway.webhook(filters),
    stalled: stalled.webhook([], {
      topics: filters.map((filter) => ({
        direction: "out",
        filter,
        ...filter === "t/#" && { keep: "none" },
      })),
    }),
  };
  for (const receiver of receivers) receiver.answer = () => 503;
  const site = stack.use(await BridgeSite.start({ bridges, actions: true }));
  const topics = ["log/t/a", "log/t/b", "t/a", "t/b"];
  const lines = numbered(24, (n) => `${topics[n < 4 ? n : random.below(4)]}=${n}`);
  await publish(site, ...lines);
  const badAt = random.between(4, 16);
  const [badTopic] = lines[badAt].split("=");
  const behind = lines.filter((line, n) => n >= badAt && line.startsWith(`${badTopic}=`));
  const isBad = ({ payload }: { payload: string }) => payload === `${badAt}`;
  const assertInOrder = async (receiver: Receiver, expected: readonly string[]) => {
    const arrived = [...new Set(await receiver.upTo(...expected))];
    for (const topic of topics) {
      const of = (all: readonly string[]) => all.filter((line) => line.startsWith(`${topic}=`));
      assert.deepEqual(of(arrived), of(expected));
    }
  };
  // The receivers go by the number of records, so that the speed of the machine decides nothing.
  const [slowMost, proxiedMost] = [random.between(2, 3), random.between(1, 5)];
  slow.answer = ({ records }) => records.length > slowMost ? undefined : 200;
  proxied.answer = ({ records }) => records.length > proxiedMost ? 504 : 200;
  hanging.answer = ({ records }) => records.some(isBad) ? undefined : 200;
  gateway.answer = ({ records }) => records.some(isBad) ? 504 : 200;
  stalled.answer = () => 504;

  await assertInOrder(proxied, lines);
  proxied.answer = () => 503;
  const burst = numbered(300, (n) => `burst=${n}`);
  await publish(site, ...burst);
  proxied.posts.length = 0;
  proxied.answer = () => 200;
  await proxied.upTo(...burst);
  assert.equal(Math.max(...proxied.posts.map(({ records }) => records.length)), 32);

  // While no record passes, none is to blame.
  const down = await site.bridge((it) => it.held && stalled.posts.length > 30, "stalled");
  assert.deepEqual([down.state, down.parked_topics, down.lag_records], ["down", 0, lines.length]);
  stalled.answer = () => 200;
  await assertInOrder(stalled, lines);
  await assertInOrder(slow, lines);

  for (const [bridge, receiver] of [["gateway", gateway], ["hanging", hanging]] as const) {
    await until(
      "the held topic",
      async () => (await site.bridge(() => true, bridge)).held,
      patient(30_000),
    );
    await publish(site, `t/c=${bridge}`);
    await receiver.upTo(`t/c=${bridge}`);
    await assertInOrder(receiver, lines.filter((line) => !behind.includes(line)));
    const { parked } = await site.bridge((it) => it.parked_topics === 1, bridge);
    assert.equal(parked[0].topic, badTopic);
    await until("the skip", async () => {
      return await site.act("skip-parked", { bridge, topic: badTopic }) === 200;
    });
    await assertInOrder(receiver, lines.toSpliced(badAt, 1));
  }
});

Deno.test("an operator can skip a record while its retry hangs", async () => {
  using receiver = new Receiver();
  const up = receiver.webhook(["log/#"], { publish_timeout: "1h" });
  await using site = await BridgeSite.start({ bridges: { up }, actions: true });
  receiver.answer = () => receiver.posts.length > 6 ? undefined : 504;
  await publish(site, "log/a=bad");
  await until("the retry that hangs", () => receiver.posts.length > 6);
  receiver.answer = () => 200;
  await publish(site, "log/a=good");
  assert.equal(await site.act("skip-parked", { bridge: "up", topic: "log/a" }), 200);
  assert.deepEqual(await receiver.upTo("log/a=good"), ["log/a=good"]);
});

Deno.test("several records that hang are retried one at a time", async () => {
  using receiver = new Receiver();
  const up = receiver.webhook(["log/#"], { publish_timeout: "1h" });
  await using site = await BridgeSite.start({ bridges: { up }, actions: true });
  const isBad = ({ payload }: { payload: string }) => payload === "bad";
  receiver.answer = ({ records }) => records.some(isBad) ? 504 : 200;
  const topics = ["log/a", "log/b", "log/c"];
  await publish(site, ...topics.map((topic) => `${topic}=bad`));
  await until("three parked topics", async () => {
    await publish(site, "log/d=0");
    return (await site.bridge(() => true)).parked_topics === 3;
  });
  let hanging: string | undefined;
  receiver.answer = ({ records }) => records.some(isBad) ? void (hanging = records[0].topic) : 200;
  assert.equal(await site.act("retry-parked", { bridge: "up" }), 200);
  await until("the retry that hangs", () => hanging !== undefined);
  await publish(site, "log/d=good");
  const skip = (topic: string) => site.act("skip-parked", { bridge: "up", topic });
  for (const topic of topics) if (topic !== hanging) assert.equal(await skip(topic), 200);
  assert.equal(await skip(hanging!), 200);
  await receiver.upTo("log/d=good");
});

Deno.test("a receiver that stays slow gets few batches that time out", () => {
  const limit = new BatchLimit(100);
  const drain = (backlog: number, msPerRecord: number) => {
    let timeOuts = 0;
    for (let left = backlog; left > 0;) {
      const { records } = limit;
      if (records * msPerRecord < 20_000) {
        limit.accepted(records, records * msPerRecord);
        left -= records;
      } else {
        limit.timedOut(records, 20_000);
        timeOuts++;
      }
    }
    return timeOuts;
  };
  assert.ok(drain(10_000, 400) < 20);
  drain(100, 1);
  assert.equal(limit.records, 100);
});
