/** Ingest in the executable: what the start says, what a reload leaves alone, a table in the way. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { openDatabase } from "../support/database.ts";

async function publish(broker: BrokerProcess, topic: string): Promise<void> {
  using client = await WireClient.connected(broker.port);
  await client.publish({ topic, payload: '{"value":1}', qos: 1, packetId: 1 });
  await client.expectPuback(1);
}

Deno.test("the start says its routes, the scrape its rows, and a reload adds a route", async () => {
  const port = freePort();
  const text = (routes: string) => (place: Parameters<typeof configurationText>[0]) =>
    configurationText(place, {
      broker: `operations: {listen: {tcp: {address: 127.0.0.1:${port}}}}`,
      ingest: `routes:\n${routes}`,
    });
  await using broker = await BrokerProcess.start(
    text("  - {filter: plant/#, table: readings, columns: {value: REAL}, index: [value]}\n"),
  );
  await broker.line(
    /publishes become rows of a table.*filter=.?plant\/#.? table=readings storage=store/,
  );
  await publish(broker, "plant/a");
  broker.configure(text("  - other/#:others\n"));
  broker.signal("SIGHUP");
  await broker.line(/reloaded; /);
  await publish(broker, "plant/b");
  await publish(broker, "other/c");
  const get = async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`);
    return { status: response.status, body: await response.text() };
  };
  const { body } = await get("/v1/operations/ingest/readings?value.gte=1");
  assert.deepEqual(
    JSON.parse(body).rows.map(({ topic }: { topic: string }) => topic),
    ["plant/b", "plant/a"],
  );
  assert.equal((await get("/v1/operations/ingest/others")).status, 200);
  const scrape = (await get("/metrics")).body.split("\n");
  assert.deepEqual(scrape.filter((line) => line.startsWith("saguin_ingest")), [
    'saguin_ingest_rows_total{table="readings"} 2',
    'saguin_ingest_rows_total{table="others"} 1',
  ]);
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  await broker.startAgain();
  await publish(broker, "other/c");
  using database = openDatabase(broker.database, { readOnly: true });
  assert.equal(database.prepare("SELECT count(*) AS n FROM others").get()!.n, 2);
  assert.equal(database.prepare("SELECT count(*) AS n FROM readings").get()!.n, 2);
});

Deno.test("a start over somebody else's table ends with one sentence that names file and table", async () => {
  const place = temporaryPlace();
  await using broker = await BrokerProcess.start((at) => configurationText(at), place);
  await broker.stop();
  {
    using database = openDatabase(place.database);
    database.exec("CREATE TABLE readings (a)");
  }
  broker.configure((at) => configurationText(at, { ingest: "routes: ['plant/#:readings']" }));
  broker.launch();
  assert.deepEqual(await broker.ended, { code: 1, signal: null });
  const said = await until("the reason", () => broker.lines.find((line) => /readings/.test(line)));
  assert.match(
    said,
    /broker\.db: table "readings" is not what ingest makes of it: no such column: _id; name another/,
  );
});
