/** What every provider does with channels that have left the file, and with deleted dead letters. */
import assert from "node:assert/strict";
import { fill, kept } from "../../bench/support/traffic.ts";
import { type BrokerOptions, runToEnd } from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { ask } from "../support/http.ts";
import { WireClient } from "../support/wire.ts";
import { by, OperatedPlant } from "./plant.ts";

const LETTERS = "queues/welds?list=dead-letters";
const FORMER = "overview/former-channels";
const STAYS = "stays: {type: append, filter: stays/#}";
const THREE = [
  "log: {type: append, filter: plant/+/log}",
  "state: {type: latest, filter: plant/+/state}",
  "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
];

export function setChannels({ broker }: OperatedPlant, ...lines: string[]): void {
  const text = Deno.readTextFileSync(broker.configurationPath);
  const block = `channels:\n${lines.map((line) => `  ${line}\n`).join("")}`;
  broker.configure(() => text.replace(/^channels:\n( .*\n)*/m, block));
}

export async function restartWith(plant: OperatedPlant, ...lines: string[]): Promise<void> {
  await plant.broker.stop();
  setChannels(plant, ...lines);
  await plant.broker.startAgain();
}

async function reloadWith(plant: OperatedPlant, ...lines: string[]): Promise<void> {
  setChannels(plant, ...lines);
  await plant.broker.reload();
}

export async function erase(plant: OperatedPlant, filter: string) {
  const path = `/v1/operations/data?topic=${encodeURIComponent(filter)}`;
  const { status, body } = await ask(plant.where, path, by("ada"), "DELETE");
  assert.equal(status, 200, body);
  return JSON.parse(body);
}

export async function problemsOf(plant: OperatedPlant, kind: string): Promise<string[]> {
  const { problems } = await plant.read("overview/status");
  return problems.filter((each) => each.kind === kind).map(({ subject }) => subject);
}

export async function assertFormerChannels(
  t: Deno.TestContext,
  options: BrokerOptions,
  checkStorage: (plant: OperatedPlant) => Promise<void>,
): Promise<void> {
  await using plant = await OperatedPlant.open({
    ...options,
    channels: [STAYS, ...THREE].join("\n"),
  });
  const { broker, port } = plant;
  const drop = (channel: string) => plant.act("drop-channel", { channel });

  await t.step("a deleted dead letter reaches no reader, whenever that began", async () => {
    await plant.failJobs(6);
    const purge = (id: number) => plant.act("purge-dead-letters", { queue: "welds", id });
    assert.deepEqual(await purge(2), [200, 1]);
    const auditor = await kept(port, "auditor");
    await subscribed(auditor, "shop/__dlq/#");
    await taken(auditor, "shop/__dlq/1");
    await left(auditor);
    assert.deepEqual(await purge(4), [200, 1]);
    assert.equal((await erase(plant, "shop/5")).records, 1);
    const late = await kept(port, "late");
    await subscribed(late, "shop/__dlq/#");
    await left(late);
    await broker.stop();
    await broker.startAgain();
    assert.equal((await plant.read(LETTERS)).total, 3);
    assert.deepEqual(await plant.column(LETTERS, "id"), [1, 3, 6]);
    for (const filter of ["shop/__dlq/#", "$share/new/shop/__dlq/#"]) {
      using reader = await WireClient.connected(port);
      await subscribed(reader, filter);
      for (const i of [1, 3, 6]) await taken(reader, `shop/__dlq/${i}`);
    }
    for (const [id, owed] of [["late", [1, 3, 6]], ["auditor", [3, 6]]] as const) {
      using back = await kept(port, id);
      for (const i of owed) await taken(back, `shop/__dlq/${i}`);
    }
  });

  await t.step("a reload, the check, the start and the page warn", async () => {
    await fill(port, 0, 2_500, (i) => `plant/old${i % 2}/log`);
    await fill(port, 0, 300, (i) => `plant/old${i}/state`);
    await fill(port, 0, 300, (i) => `shop/old${i % 2}`);
    const reader = await kept(port, "reader");
    await subscribed(reader, "plant/old0/log");
    await taken(reader);
    await left(reader);
    await reloadWith(plant, STAYS);
    await broker.line(/WARN.*data out of reach.*channel=log .*2,500 records/i);
    assert.deepEqual(await drop("log"), [409, 0], "it runs until the restart");
    await broker.stop();
    const check = await runToEnd(["--check-config", broker.configurationPath, "--strict"]);
    assert.equal(check.code, 0, check.stderr);
    assert.match(
      check.stderr,
      /channel log is not.*2,500 rec.*\n.*state.*300 values.*\n.*300 jobs and 6 dead.*channel welds__dlq/,
    );
    broker.lines.length = 0;
    await broker.startAgain();
    await broker.line(/WARN.*data out of reach.*channel=welds /i);
    assert.deepEqual(await problemsOf(plant, "former_channel"), ["log", "state", "welds"]);
    assert.equal((await ask(plant.where, "/health")).status, 200);
  });

  await t.step("a deletion covers them, also if a kill follows", async () => {
    const counts = { done: true, rows: 0, figures: 0 };
    assert.deepEqual(await erase(plant, "plant/old0/#"), { ...counts, records: 1_250, values: 1 });
    assert.deepEqual(await erase(plant, "shop/old0"), { ...counts, records: 150, values: 0 });
    assert.equal((await erase(plant, "shop/3")).records, 1);
    await broker.kill();
    await broker.startAgain();
    using watcher = await kept(port, "watcher");
    await subscribed(watcher, "shop/__dlq/#");
    await reloadWith(plant, STAYS, ...THREE);
    for (const i of [1, 6]) await taken(watcher, `shop/__dlq/${i}`);
    assert.deepEqual(await problemsOf(plant, "former_channel"), []);
    assert.deepEqual(await plant.column(LETTERS, "id"), [1, 6]);
    assert.equal((await plant.read("queues/welds?list=jobs")).total, 150);
    using reader = await WireClient.connected(port);
    await subscribed(reader, "plant/old0/#");
    await fill(port, 0, 1, () => "plant/old0/log", { payload: "new" });
    await taken(reader, "plant/old0/log", "new");
  });

  await t.step("after a drop, a channel of that name starts clean, with any type", async () => {
    await restartWith(plant, STAYS);
    // This search fills the caches of the old channel's index.
    await erase(plant, "plant/none/log");
    assert.deepEqual(await drop("stays"), [409, 0]);
    for (const name of ["welds__dlq", "$saguin/retained", "nothing"]) {
      assert.deepEqual(await drop(name), [404, 0]);
    }
    for (const name of ["log", "state", "welds"]) assert.deepEqual(await drop(name), [200, 1]);
    assert.deepEqual(await plant.column(FORMER, "channel"), []);
    await reloadWith(plant, STAYS, THREE[0], THREE[2], "state: {type: queue, filter: other/#}");
    await fill(port, 0, 2_500, (i) => `plant/${i === 7 ? "old0" : "fresh"}/log`);
    await published(await WireClient.connected(port), "plant/old0/log", "last");
    for (const reader of [await kept(port, "reader"), await WireClient.connected(port)]) {
      using closing = reader;
      await closing.subscribe({ subscriptions: [{ filter: "plant/old0/log", qos: 1 }] });
      const got: string[] = [];
      while (got.at(-1) !== "last") {
        const packet = await closing.next();
        if (packet.type === "publish") got.push(new TextDecoder().decode(packet.payload));
      }
      assert.equal(got.length, 2);
    }
    await plant.failJobs(6);
    await broker.stop();
    await checkStorage(plant);
    await broker.startAgain();
    assert.deepEqual(await plant.column(LETTERS, "id"), [1, 2, 3, 4, 5, 6]);
    assert.deepEqual(broker.lines.filter((line) => /level=ERROR|is lost/i.test(line)), []);
  });
}
