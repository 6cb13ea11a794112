/** What is done alike to a file and to a schema, so that their answers can be compared. */
import assert from "node:assert/strict";
import { type AmqpCopy, DROPPED, REMOVED } from "../../../../src/storage/contract/amqp.ts";
import type { Provider, PublishRow } from "../../../../src/storage/contract.ts";
import type {
  ColumnType,
  IngestAnswer,
  IngestScan,
  IngestTable,
} from "../../../../src/storage/contract/ingest.ts";
import { BUCKET } from "../../../../src/storage/tables/figures.ts";
import { message, STORES } from "../../../storage/conformance/subject.ts";
import { testProvider } from "../../../storage/sqlite/support/provider.ts";
import { Random } from "../../../support/random.ts";

export const READINGS: IngestTable = {
  name: "Readings",
  columns: new Map<string, ColumnType>([
    ["device", "TEXT"],
    ["ts", "TIMESTAMP"],
    ["value", "REAL"],
    ["order", "INTEGER"],
    ["a.note", "TEXT"],
  ]),
  sources: new Map([["device", { level: 2 }]]),
  index: [["device", "ts"], "value"],
  unique: ["device", "ts"],
  rollups: [{
    name: "hours",
    every: "1h",
    timeZone: "UTC",
    time: "ts",
    by: ["device"],
    values: ["value"],
    retentionPeriodMs: undefined,
  }],
};

export const EXTENSIONS = { amqp: true, ingest: [READINGS] };

export async function openFile(path: string) {
  const file = testProvider(path, EXTENSIONS);
  await file.provider.open(STORES);
  return { ...file, [Symbol.asyncDispose]: file.stop };
}

async function stored(provider: Provider, rows: PublishRow[]): Promise<void> {
  assert.ifError(await new Promise((settled) => provider.submit({ rows, bytes: 0, settled })));
}

export function ingest(provider: Provider, topic: string, payload: string, ms = 1): Promise<void> {
  const sent = message(topic, payload, { timestamp: BigInt(ms) * 1_000_000n });
  return stored(provider, [{
    kind: "ingest",
    store: provider.ingest(),
    table: 0,
    message: sent,
    offset: 0,
  }]);
}

export async function fillTables(provider: Provider, seed: number): Promise<void> {
  const random = new Random(seed);
  const pick = (...texts: string[]) => random.pick(texts);
  await Promise.all(Array.from({ length: 2_600 }, (_, i) => {
    const payload = random.chance(0.02)
      ? pick("no \0 JSON", "[1]", "", '{"x": "\\ud800"}')
      : `{"ts": ${1_767_225_600 + random.below(3_000)},
      "value": ${pick(`${i / 4}`, '"7.5"', '"30,90"', "null")}, "order": ${
        pick("3", "2.5", "9007199254740993")
      },
      "a": {"note": ${pick('"é\\"\\\\"', '"NULL"', "12", "true")}}}`;
    return ingest(
      provider,
      pick("p/a", "p/b/x", "p/c.(", "p/cx(", "p", "$p/a"),
      payload,
      1 + (i >> 2),
    );
  }));
  for (const [i, replace] of [false, true, false].entries()) {
    const rows = ["a", null].map((device) => ({
      bucket: 0,
      group: [device],
      figures: [figuresOf(i + 0.5, i)],
    }));
    await provider.ingest().changeRollup({
      rollup: "hours",
      rows,
      replace,
      state: { upTo: 9, since: i },
    });
  }
}

const ALL: IngestScan = {
  table: READINGS.name,
  time: "_received_at",
  among: new Map(),
  conditions: [],
  columns: ["device", "_topic", "ts", "value", "order", "a_note"],
};

/** Ids are left out, since a repeated row takes one in a file. */
export async function scanned(provider: Provider, scan: Partial<IngestScan>): Promise<string[]> {
  const all = (await Array.fromAsync(provider.ingest().scan({ ...ALL, ...scan }))).flat().sort((
    a,
    b,
  ) => a[1] - b[1] || a[0] - b[0]);
  const groupOf = (row: readonly unknown[]) =>
    `${scan.newestBy?.map((name) => row[2 + ALL.columns.indexOf(name)]) ?? row[0]}`;
  return [...new Map(all.map((row) => [groupOf(row), JSON.stringify(row.slice(1))])).values()]
    .sort();
}

export async function tableAnswers(provider: Provider): Promise<unknown[]> {
  const scans: Partial<IngestScan>[] = [
    {},
    { from: 100.5, to: 200, present: "value" },
    ...["#", "p/#", "+/c.("].map((filter) => ({ filter })),
    {
      among: new Map([["device", ["a", null]]]),
      conditions: [{ column: "value", is: ">", value: 7.5 }],
    },
    { conditions: [{ column: "order", is: "=", value: 9007199254740993n }] },
    ...[[], ["device"], ["a_note", "device"]].map((newestBy) => ({
      time: "ts",
      newestBy,
      present: "value",
    })),
    { newestBy: ["_topic"], filter: "p/+" },
    {
      table: "hours",
      time: BUCKET,
      columns: ["device", "value_count", "value_avg", "value_first", "value_last_at"],
    },
  ];
  const answers: unknown[] = await Promise.all(scans.map((scan) => scanned(provider, scan)));
  for (const answer of answers) assert.notDeepEqual(answer, []);
  for (let before, more = true; more; more = before !== undefined) {
    const page: IngestAnswer = await provider.ingest().query({
      table: 0,
      topic: "p/a",
      before,
      conditions: [],
      limit: 150,
    });
    answers.push(...page.rows.map((row) => ({ ...row, id: 0 })));
    before = page.next;
  }
  return [...answers, await provider.ingest().rollupState("hours")];
}

export async function fillAmqp(provider: Provider): Promise<void> {
  const store = provider.amqp();
  const common = { autoDelete: true, args: Uint8Array.of(0, 0, 0, 2, 92, 34), declaredBy: "ann" };
  const binding = (exchange: string, destination: string | number) => ({
    exchange,
    destination,
    routingKey: "k",
    args: common.args,
    boundBy: null,
  });
  const copy = (queue: number, seq: number): AmqpCopy => ({
    queue,
    seq,
    exchange: "",
    routingKey: `k"${seq}`,
    content: Uint8Array.of(0, 0, seq),
    propertyBytes: 2 + seq % 2,
    priority: seq,
    ttlMs: seq % 2 ? 2 ** 33 : undefined,
    enqueuedAt: 1_700_000_000_000_000_001n,
  });
  for (const id of [1, 2, 3, 4]) {
    await store.change({ change: "declare-queue", queue: { id, name: `q${id}`, ...common } });
  }
  for (const name of ["x", "y"]) {
    await store.change({
      change: "declare-exchange",
      exchange: { name, type: "topic", internal: true, ...common },
    });
    for (const to of [1, 1, 2, 3, 9, "x", "y"]) {
      await store.change({ change: "bind", binding: binding(name, to) });
    }
  }
  await stored(
    provider,
    [1, 1, 1, 1, 1, 2, 3, 4, 9].map((queue, i) => ({
      kind: "amqp-copy",
      offset: 0,
      ...copy(queue, i + 1),
    })),
  );
  await stored(provider, [{ kind: "amqp-drop", queue: 1, seq: 1, offset: 0 }]);
  await store.settle({
    queues: [1, 1, 1, 1],
    seqs: [1, 2, 3, 4],
    fates: [DROPPED, DROPPED, REMOVED, 3],
    copies: [copy(1, 20)],
  }, true);
  await store.change({ change: "unbind", binding: binding("x", 2) });
  await store.change({ change: "delete-exchange", name: "y" });
  await store.change({ change: "delete-queue", id: 3 });
  await store.change({ change: "declare-queue", queue: { id: 5, name: "q4", ...common } });
  const takenOver = { id: 1, name: "q1", ...common, declaredBy: "successor" };
  await store.change({ change: "declare-queue", queue: takenOver });
  assert.equal(await store.clear(2), false);
  await store.probe(10_000);
}

export function amqpAnswers(provider: Provider): Promise<unknown[]> {
  const store = provider.amqp();
  return Promise.all([
    store.load(),
    store.index({ queue: 0, seq: 0 }, 100),
    store.read(1, [3, 4, 5, 20]),
  ]);
}

function figuresOf(n: number, at: number) {
  return { count: 1, sum: n, min: n, max: n, first: n, first_at: at, last: n, last_at: at };
}
