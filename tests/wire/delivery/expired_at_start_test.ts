import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { subscribed } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const JOBS = 2_000;

Deno.test("a start moves thousands of expired jobs after it is ready, in order, and offers none", async () => {
  const channels = "jobs: {type: queue, filter: jobs/#, job_expires_after: 1h}";
  await using broker = await BrokerProcess.start((place) => configurationText(place, { channels }));
  using producer = await WireClient.connected(broker.port, { level: 4, clientId: "producer" });
  for (let packetId = 1; packetId <= JOBS + 1; packetId++) {
    await producer.publish({ topic: `jobs/${packetId}`, payload: "x", qos: 1, packetId });
  }
  for (let i = 0; i <= JOBS; i++) await producer.expect("puback");
  await broker.stop();
  {
    using database = openDatabase(broker.database);
    database.exec(
      `UPDATE queue_items SET timestamp = timestamp - ${7_200e9} WHERE offset <= ${JOBS}`,
    );
  }
  broker.lines.length = 0;
  await broker.startAgain();
  using worker = await WireClient.connected(broker.port, { clientId: "worker" });
  await subscribed(worker, "$saguin/queue/jobs");
  assert.equal((await worker.expect("publish")).topic, `jobs/${JOBS + 1}`);

  using database = openDatabase(broker.database);
  await until(
    "the last move",
    () => database.prepare("SELECT count(*) AS n FROM queue_items").get().n === 1,
  );
  const letters = database.prepare(
    "SELECT topic, headers FROM records WHERE channel = 'jobs__dlq' ORDER BY offset",
  ).all();
  assert.deepEqual(
    letters.map(({ topic }) => topic),
    Array.from({ length: JOBS }, (_, i) => `jobs/__dlq/${i + 1}`),
  );
  const timeIn = (text) => Date.parse(/\d{4}-\d\d-\d\dT[^\s"]+/.exec(text)[0]);
  const ready = timeIn(await broker.line(/retention sweeps run/));
  assert.ok(timeIn(letters[0].headers) <= ready && ready <= timeIn(letters[JOBS / 2].headers));
});
