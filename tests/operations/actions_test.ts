import assert from "node:assert/strict";
import { fill, kept } from "../../bench/support/traffic.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { runToEnd } from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { ask } from "../support/http.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { by, OperatedPlant } from "./plant.ts";

const JOBS = "queues/welds?list=jobs";
const DEAD_LETTERS = "queues/welds?list=dead-letters";
const ALL = { queue: "welds", all: true };
const one = (id: unknown, queue = "welds") => ({ queue, id });

Deno.test("without actions nothing changes and no payload is shown", async () => {
  await using plant = await OperatedPlant.open({ actions: false, provider: "memory" });
  await plant.failJobs(1);
  assert.deepEqual(await plant.act("purge-dead-letters", ALL), [403]);
  assert.deepEqual(await plant.column(DEAD_LETTERS, "payload"), [undefined]);
  assert.deepEqual((await plant.read("me")).actions, []);
  await plant.read("topics", by("ada"), 403);
});

Deno.test("actions and payloads take their scopes, and are logged by name", async () => {
  await using plant = await OperatedPlant.open({ provider: "memory" });
  await plant.failJobs(2);
  const refusals = [
    [401, { Authorization: "Basic YWRhOg==" }],
    [403, by("reader")],
    [403, by("viewer")],
    [403, by("porter")],
    [403, { Origin: "http://127.0.0.1:8080" }],
    [403, { Origin: "null" }],
    [403, { "Sec-Fetch-Site": "same-site" }],
    [415, { "Content-Type": "text/plain;application/json" }],
  ] as const;
  for (const [status, headers] of refusals) {
    assert.equal((await plant.act("purge-dead-letters", ALL, headers))[0], status);
  }
  for (
    const body of [
      [],
      { queue: "welds" },
      one(null),
      one("1"),
      one(0),
      one(1.5),
      { ...ALL, id: 1 },
      { ...ALL, filter: "S1" },
      { all: true },
    ]
  ) {
    assert.deepEqual(await plant.act("purge-dead-letters", body), [400, 0], JSON.stringify(body));
  }
  assert.equal((await ask(plant.where, "/v1/actions/purge-jobs", by("ada"))).status, 405);
  assert.deepEqual(await plant.act("purge-jobs", one(1, "state")), [404, 0]);
  assert.deepEqual(await plant.act("purge-amqp", ALL), [404, 0]);
  assert.doesNotMatch(
    JSON.stringify(await plant.read(`${DEAD_LETTERS}&id=1`, by("viewer"))),
    /seam|A-17/,
  );
  assert.equal((await plant.read(`${DEAD_LETTERS}&filter=S2`, by("viewer"))).matched, 0);
  assert.equal((await plant.read(`${DEAD_LETTERS}&filter=S2`, by("reader"))).matched, 1);
  await plant.broker.line(/an operator looked at messages.*user=reader/);
  assert.deepEqual(await plant.act("purge-dead-letters", ALL), [200, 2]);
  await plant.broker.line(
    /an operator acted.*user=ada.*purge-dead-letters.*queue=welds all=true done=2/,
  );
});

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`actions on ${provider}`, async (t) => {
    await using plant = await OperatedPlant.open({ provider });
    const { broker, port } = plant;
    await plant.failJobs(5);
    await plant.passReader("panel");

    await t.step("a dead letter becomes its job once, across a restart too", async () => {
      const twice = await Promise.all([3, 3].map((id) => plant.act("retry-dead-letters", one(id))));
      assert.deepEqual(twice.sort(), [[200, 1], [404, 0]]);
      assert.deepEqual(await plant.act("purge-dead-letters", one(1)), [200, 1]);
      await (provider === "sqlite" ? broker.kill() : broker.stop());
      await broker.startAgain();
      assert.deepEqual(await plant.column(DEAD_LETTERS, "id"), [2, 4, 5]);
      const [job] = (await plant.read(`${JOBS}&id=6`)).rows;
      assert.deepEqual(
        [job.topic, job.attempts, job.payload, job.properties.user_properties],
        ["shop/3", 0, '{"seam":"S3","amps":180}', [["order", "A-17"]]],
      );
    });

    await t.step(
      "dead letters and a passed reader from before the start are told",
      async () => {
        const { body } = await ask(plant.where, "/metrics", by("ada"));
        assert.match(body, /^saguin_queue_dead_letters\{channel="welds"\} 3$/m);
        assert.match(body, /_reader_missed_records\{channel="alarms",reader="mqtt:panel"\} 1\d$/m);
        assert.match(
          JSON.stringify((await plant.read("overview/status")).problems),
          /Retention of alarms.*has 3 dead letters/,
        );
      },
    );

    await t.step(
      "05 17.4 a purge spares a job with a worker, and no listed letter that a reader is owed",
      async () => {
        const auditor = await kept(port, "auditor");
        await subscribed(auditor, "shop/__dlq/#");
        await taken(auditor, "shop/__dlq/2");
        await left(auditor);
        assert.deepEqual(await plant.act("purge-dead-letters", ALL), [200, 3]);
        assert.deepEqual(await plant.column(DEAD_LETTERS, "id"), []);
        using back = await kept(port, "auditor");
        // Three letters were on its wire when it left, and one of them had been retried.
        await taken(back, "shop/__dlq/3");
        await subscribed(back, "after/the/purge");
        await fill(port, 0, 1, () => "after/the/purge");
        await taken(back, "after/the/purge");
        await fill(port, 0, 600, (i) => `shop/more/${i}`);
        assert.deepEqual(
          await plant.column(`${JOBS}&sort=-id&filter=more/5&page_size=2&page=2`, "topic"),
          ["shop/more/597", "shop/more/596"],
        );
        using worker = await WireClient.connected(port);
        await subscribed(worker, "$saguin/queue/welds");
        const { responseTopic, correlationData } = (await taken(worker, "shop/3")).properties;
        assert.deepEqual(await plant.act("purge-jobs", one(6)), [409, 0]);
        const counts = await Promise.all([1, 2].map(() => plant.act("purge-jobs", ALL)));
        assert.equal(counts[0][1]! + counts[1][1]!, 600);
        await published(back, "shop/last", "");
        await worker.publish({
          topic: responseTopic!,
          payload: "ack",
          properties: { correlationData },
        });
        await taken(worker, "shop/last");
      },
    );

    await t.step(
      "a forgotten reader keeps its session, and a forgotten session nothing",
      async () => {
        const panel = { channel: "alarms", reader: "mqtt:panel" };
        const [oldest] = await plant.column("overview/channels?filter=alarms", "floor_offset");
        for (const when of ["after a start", "with deliveries on its wire"]) {
          assert.deepEqual(await plant.act("forget-reader", panel), [200, 1], when);
          assert.deepEqual(await plant.act("forget-reader", panel), [404, 0], when);
          const client = await kept(port, "panel");
          assert.equal(
            new Map((await taken(client)).properties.userProperties).get("saguin-offset"),
            String(oldest),
            when,
          );
          assert.deepEqual(await plant.act("forget-reader", panel), [409, 0], when);
          await left(client);
        }
        using watcher = await WireClient.connected(port);
        await subscribed(watcher, "gone");
        using van = await WireClient.connected(port, {
          clientId: "van",
          properties: { sessionExpiry: 600 },
          will: { topic: "gone", payload: "van" },
        });
        await subscribed(van, "$share/fleet/plant/+/readings");
        const group = { channel: "readings", reader: "group:fleet/plant/+/readings" };
        assert.deepEqual(await plant.act("forget-reader", group), [409, 0]);
        for (const client_id of ["van", "panel", "auditor"]) {
          assert.deepEqual(await plant.act("forget-session", { client_id }), [200, 1]);
        }
        await van.expectClose(0x98);
        await taken(watcher, "gone", "van");
        assert.deepEqual(await plant.act("forget-reader", group), [200, 1]);
        await (provider === "sqlite" ? broker.kill() : broker.stop());
        const check = await runToEnd([
          "--check-storage",
          provider === "sqlite" ? broker.database : `${broker.directory}/snapshots`,
        ]);
        assert.equal(check.code, 0, check.stdout + check.stderr);
        await broker.startAgain();
        await plant.has("sessions/list", 0);
        await plant.has("consumers/list", 0);
      },
    );
  });
}

Deno.test("a bounded queue takes the dead letters that fit, and the others stay", async () => {
  await using plant = await OperatedPlant.open({
    channels: "welds: {type: queue, filter: shop/#, max_bytes: 1KiB, retry: {max_attempts: 1}}",
    limits: "max_message_size: 1KiB",
  });
  await plant.failJobs(10);
  await plant.failJobs(10);
  assert.deepEqual(await plant.act("retry-dead-letters", ALL), [503, 13]);
  await plant.has(JOBS, 13);
  await plant.has(DEAD_LETTERS, 7);
});

Deno.test("an AMQP dead letter returns to its own queue alone, and pushes nothing out", async () => {
  await using plant = await OperatedPlant.open();
  const bodies = (queue: string) => plant.column(`amqp-messages?queue=${queue}`, "payload");
  await (await plant.rejectMessages(5, { "x-max-length": 2 })).close();
  const ids = await plant.column("amqp-messages?queue=failed", "id");
  assert.deepEqual(await plant.act("retry-amqp", one(ids[2], "failed")), [200, 1]);
  assert.deepEqual(await plant.act("purge-amqp", one(ids[3], "failed")), [200, 1]);
  await plant.broker.kill();
  await plant.broker.startAgain();
  assert.deepEqual(await plant.act("retry-amqp", { queue: "failed", all: true }), [409, 1]);
  assert.deepEqual(await plant.act("retry-amqp", { queue: "audit", all: true }), [409, 0]);
  assert.equal((await bodies("audit")).length, 5);
  using client = await AmqpClient.connected(plant.amqpPort);
  assert.deepEqual(await client.drain("orders"), ["m3", "m1"]);
  assert.deepEqual(await client.drain("failed"), ["m2", "m5"]);
  assert.deepEqual(await plant.column("overview/amqp-queues", "unacked"), [0, 0, 0]);
});

Deno.test("what AMQP refuses stands among the last refusals, each once", async () => {
  await using plant = await OperatedPlant.open();
  using client = await AmqpClient.connected(plant.amqpPort, { channels: 3, user: "shop" });
  await client.declare("full", { args: { "x-max-length": 0, "x-overflow": "reject-publish" } });
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.call(amqp.publish(1, "", "full", "x"), "nack");
  await client.send(amqp.publish(2, "nowhere", "key", "x"));
  await client.expectChannelClose(404, 2);
  await client.send(amqp.get(3, "nothing", true));
  await client.expectChannelClose(404, 3);
  using stranger = await AmqpClient.open(plant.amqpPort);
  await assert.rejects(stranger.handshake({ user: "shop", vhost: "other" }));
  const { recent } = await plant.read("refused");
  assert.deepEqual(
    recent.map((row: Record<string, unknown>) =>
      [row.what, row.user, row.topic, row.reason, row.count].join()
    ),
    [
      "connection,shop,,not allowed,1",
      "subscription,shop,,not found,1",
      "publish,shop,nowhere key,not found,1",
      "publish,shop,full,precondition failed,1",
    ],
  );
  await until(
    "attention",
    async () => /Publishes of 1 client/.test(JSON.stringify(await plant.read("overview/status"))),
  );
});

Deno.test("deleted data leaves the tree, and is not offered again", async () => {
  await using plant = await OperatedPlant.open({ provider: "memory" });
  await plant.failJobs(2);
  for (const topic of ["shop/1", "shop/__dlq/1"]) {
    assert.equal(
      (await ask(plant.where, `/v1/operations/data?topic=${topic}`, by("ada"), "DELETE")).status,
      200,
    );
  }
  assert.deepEqual(await plant.column("topics?below=shop", "topic"), ["shop/2"]);
  assert.deepEqual(await plant.act("retry-dead-letters", ALL), [200, 1]);
  await plant.has(DEAD_LETTERS, 0);
});
