import assert from "node:assert/strict";
import { by, OperatedPlant } from "../../operations/plant.ts";
import { FirstHour } from "../../support/first_hour.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("actions and the history on PostgreSQL", async () => {
  await using plant = await OperatedPlant.open({ url: server.url });
  for (const payload of ["4", "5"]) {
    await plant.act("publish", { topic: "plant/press/readings", payload }, by("tester"));
    await plant.act("publish", { topic: "plant/oven/readings", payload: "9" }, by("tester"));
  }
  const plot = "messages/series?topic=plant/press/readings&from=-1h&to=2100-01-01";
  assert.deepEqual((await plant.read(plot, by("historian"))).values, [4, 5]);
  await plant.failJobs(4);
  await (await plant.rejectMessages(2)).close();
  for (const id of [1, 3]) {
    assert.deepEqual(await plant.act("retry-dead-letters", { queue: "welds", id }), [200, 1]);
  }
  assert.deepEqual(await plant.act("retry-amqp", { queue: "failed", all: true }), [200, 2]);
  await plant.broker.stop();
  assert.deepEqual(await findingsIn(server, "saguin"), []);
  await plant.broker.startAgain();
  await until(
    "the first run's history",
    async () => (await plant.read("overview/history")).series.jobs[0] === 0,
  );
  assert.deepEqual(await plant.column("queues/welds?list=dead-letters", "id"), [2, 4]);
  assert.deepEqual(await plant.column("amqp-messages?queue=orders", "payload"), ["m1", "m2"]);
  assert.deepEqual(await plant.act("purge-jobs", { queue: "welds", all: true }), [200, 2]);
});

Deno.test("the suggested table works on PostgreSQL, and takes no name that is in use", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const provider = JSON.stringify({ url: server.url, schema: server.schema() });
  const plain = `broker: {storage: {providers: {main: ${provider}}}}\n`;
  const topic = "a-long-name-of-a-site-and-its-meters/hall";
  const suggested = async () => {
    hour.write("saguin.yaml", plain);
    await hour.start("-c saguin.yaml", { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret" });
    await hour.publish(login, topic, "air,room=hall temp=20");
    const answer = await hour.ask(login, `/v1/operations/messages/suggestion?topic=${topic}`);
    const { yaml } = JSON.parse(answer.slice(4));
    hour.write("saguin.yaml", plain + yaml);
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    return /table: (\w+)/.exec(yaml)![1];
  };
  const table = await suggested();
  await hour.publish(login, topic, "air,room=hall temp=22");
  const series = `/v1/operations/ingest/${table}/series?by=device&every=1d`;
  await until(
    "the rollup",
    async () => /_hourly".*temp_avg":22/.test(await hour.ask(login, series)),
  );
  assert.equal(await suggested(), `${table}2`);
});

Deno.test("a removed table of single values is suggested again on PostgreSQL", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const provider = JSON.stringify({ url: server.url, schema: server.schema() });
  const plain = `broker: {storage: {providers: {main: ${provider}}}}\n`;
  for (const rows of [1, 2]) {
    hour.write("saguin.yaml", plain);
    await hour.start("-c saguin.yaml", { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret" });
    await hour.publish(login, "car/soc", "80");
    const answer = await hour.ask(login, "/v1/operations/messages/suggestion?topic=car/soc");
    assert.match(answer, /^200/);
    const { yaml, route } = JSON.parse(answer.slice(4));
    assert.deepEqual([route.table, route.retention_period], ["car", "30d"]);
    hour.write("saguin.yaml", plain + yaml);
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
    await hour.publish(login, "car/soc", "79");
    const stored = await hour.ask(login, "/v1/operations/ingest/car");
    assert.equal(JSON.parse(stored.slice(4)).returned, rows);
  }
});
