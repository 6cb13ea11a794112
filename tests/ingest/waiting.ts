/** Rows that wait for a commit, on either database. */
import assert from "node:assert/strict";
import { executable } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { reloaded, type Site } from "./growing.ts";
import { IngestPlant } from "./plant.ts";

export function waitingRoutes(wait: string, columns = "n: INTEGER"): string {
  return `routes:
- {filter: plant/#, table: readings, columns: {${columns}}, qos0_commit_interval: ${wait},
   rollups: [{table: hourly, values: [n]}]}
- {filter: prompt/#, table: prompt}`;
}

/** Returns when the broker has taken the reading, and its subscriber has it. */
export async function sendReading(client: WireClient, n: number, topic = "plant/a", more = {}) {
  const payload = JSON.stringify({ n });
  await client.publish({ topic, payload, qos: 0, ...more });
  assert.equal(new TextDecoder().decode((await client.expect("publish")).payload), payload);
}

export async function listening({ broker }: Pick<IngestPlant, "broker">): Promise<WireClient> {
  const client = await WireClient.connected(broker.port);
  await client.subscribe({ packetId: 1, subscriptions: [{ filter: "#", qos: 0 }] });
  await client.expectSuback(1, [0]);
  return client;
}

export async function assertWaits(site: Site, t: Deno.TestContext): Promise<void> {
  const { url } = site;
  await using plant = await IngestPlant.start(
    { url, ingest: waitingRoutes("1m") },
    undefined,
    (folder) => {
      const operators = Deno.readTextFileSync(`${folder}/operators`);
      const sender = `sender:${operators.split(":")[1]}`;
      Deno.writeTextFileSync(`${folder}/operators`, `${operators}${sender}:/v1/actions/publish\n`);
      return [executable()];
    },
  );
  const column = async (sql: string) =>
    (await site.sql(plant, sql)).map((row) => Number(Object.values(row as object)[0]));
  const stored = () => column("SELECT n FROM readings ORDER BY _id");
  const counted = async () => (await column("SELECT coalesce(sum(n_count), 0) FROM hourly"))[0];
  const expected: number[] = [];
  const comes = () => until("the rows", async () => (await stored()).length === expected.length);
  using client = await listening(plant);
  let next = 0;
  const send = (topic?: string, more?: object) => {
    expected.push(++next);
    return sendReading(client, next, topic, more);
  };
  /** The start writes a little, which takes the first rows along. */
  const leaveOneWaiting = () =>
    until("a row that waits", async () => {
      await send();
      return !(await stored()).includes(next);
    });

  await t.step("rows go along with an acknowledged one, in their order", async () => {
    await leaveOneWaiting();
    await send();
    expected.push(++next);
    await plant.publish([["plant/b", { n: next }]]);
    assert.deepEqual(await stored(), expected);
    await client.expect("publish");
  });
  await t.step("a retained message and a route without the key do not wait", async () => {
    await leaveOneWaiting();
    await send("plant/a", { retain: true });
    await comes();
    await leaveOneWaiting();
    await sendReading(client, 0, "prompt/a");
    await comes();
  });
  await t.step("a publish over HTTP does not wait", async () => {
    expected.push(++next);
    const body = { topic: "plant/a", payload: `{"n":${next}}`, qos: 0 };
    const [, address] = /operations: .*address: ([\d.:]+)/.exec(
      Deno.readTextFileSync(plant.broker.configurationPath),
    )!;
    const answer = await fetch(`http://${address}/v1/actions/publish`, {
      method: "POST",
      headers: {
        authorization: `Basic ${btoa("sender:secret")}`,
        "content-type": "application/json",
      },
      body: JSON.stringify(body),
    });
    assert.equal(answer.status, 200, await answer.text());
    assert.deepEqual(await stored(), expected);
    await client.expect("publish");
  });
  await t.step("a query sees the waiting rows, and the rollup follows", async () => {
    await leaveOneWaiting();
    assert.equal((await plant.ask("last?by=_topic&topic=plant/a")).rows[0].n, next);
    await until("the rollup", async () => await counted() === expected.length);
  });
  await t.step("a deletion takes the waiting rows too", async () => {
    await sendReading(client, -1, "plant/gone");
    const { body } = await plant.request("ingest/readings?topic=plant/gone", "DELETE");
    assert.equal(JSON.parse(body).rows, 1);
  });
  await t.step("waiting rows count as memory, and too many are committed early", async () => {
    await leaveOneWaiting();
    assert.match((await plant.request("overview/providers")).body, /"waiting_bytes":[1-9]\d{3}/);
    const padding = "x".repeat(100_000);
    for (let i = 0; i < 45; i++) {
      expected.push(++next);
      const payload = JSON.stringify({ n: next, padding });
      await client.publish({ topic: "plant/a", payload, qos: 0 });
      await client.expect("publish");
    }
    await until("the bound", async () => (await stored()).includes(next - 10));
  });
  await t.step("a reload commits them, and its shorter wait ends by itself", async () => {
    plant.configure({ url, ingest: waitingRoutes("1s", "n: INTEGER, m: REAL") });
    assert.doesNotMatch(await reloaded(plant), /level=ERROR|waits for a restart/);
    assert.deepEqual(await stored(), expected);
    await send();
    await comes();
    await until("the rollup", async () => await counted() === expected.length);
  });
  await t.step("a stop commits the rows and their rollup", async () => {
    plant.configure({ url, ingest: waitingRoutes("1m", "n: INTEGER, m: REAL") });
    await reloaded(plant);
    await leaveOneWaiting();
    await plant.broker.stop();
    assert.deepEqual(await stored(), expected);
    assert.equal(await counted(), expected.length);
  });
}
