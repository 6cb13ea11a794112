import assert from "node:assert/strict";
import { askAt } from "../../http/gateway.ts";
import { checkRecords } from "../../http/records/provider_cases.ts";
import { offsets, range, Records } from "../../http/records/reading.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { health } from "./support/plant.ts";
import { serverOfFile, urlOf } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("records are read over HTTP from PostgreSQL", (test) =>
  checkRecords(test, { url: urlOf(server) }));

Deno.test("H2.9 a standby has every answered publish, and a stream resumes there", async () => {
  const providerKeys = `schema: ${server.schema()}\nlease: 2m`;
  const start = async (state: string) => {
    const [port, operations] = [freePort(), freePort()];
    const listen = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
    const broker = `standby: true\nhttp: ${listen(port)}\noperations: ${listen(operations)}`;
    const options = { url: server.url, providerKeys, broker, channels: "log: {type: append}" };
    const process = await BrokerProcess.start(
      (place) => configurationText(place, options),
      undefined,
      undefined,
      async () => await health({ operations }) === state,
    );
    return Object.assign(process, { http: { port }, operations });
  };
  const post = ({ port }: { port: number }, body: string) =>
    askAt(port, "POST", "/v1/topics/log/a", { body });
  await using one = await start("200 ok");
  await using two = await start("503 standby");
  await assert.rejects(post(two.http, "early"), Deno.errors.ConnectionRefused);
  await post(one.http, "1");
  let cursor: string;
  {
    await using events = await new Records(one.http, "log").stream();
    await events.through(1);
    cursor = events.lastId;
  }
  const answers = await Promise.all(range(2, 20).map((n) => post(one.http, `${n}`)));
  await one.kill();
  await until("the takeover", async () => await health(two) === "200 ok", 60_000);
  await using events = await new Records(two.http, "log").stream("", cursor);
  assert.equal((await post(two.http, "21")).json.offset, 21);
  const rows = await events.through(21);
  assert.deepEqual(offsets(rows), range(2, 21));
  assert.deepEqual(answers.map(({ json }) => +rows[json.offset - 2].payload), range(2, 20));
  assert.equal((await askAt(two.http.port, "GET", "/v1/topics/log/a", {})).body, "21");
});
