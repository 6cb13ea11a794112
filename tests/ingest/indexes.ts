/** Tables that differ only in their indexes get the same messages, and must give the same answers. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { rounds } from "../support/campaign.ts";
import { published } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { seeded } from "../support/random.ts";
import { WireClient } from "../support/wire.ts";

const T0 = Date.UTC(2026, 0, 1);

const CONFIGURED = [
  "index: []",
  "index: [device, value, n, ts, site, row]",
  "index: [[device, ts, value]]",
  "index: [[site, device, ts], [value, ts]]",
  "index: [[ts, device, row, value]]",
  "index: [[device, row, n, value, ts, site, _topic, _received_at]]",
  "index: [[n, ts], [_topic, ts], [device, _received_at], [row, n]]",
  "unique: [device, ts, serial]",
];
const OF_USERS = [
  "(device DESC, ts DESC)",
  "(device DESC, ts DESC, value DESC)",
  "(ts, device DESC, row, value, n, site)",
];

const TEXTS = [
  "",
  " ",
  "+1",
  "#2",
  "$g",
  "-Inf",
  "1",
  "1.0",
  "a",
  "A",
  "é",
  "😀",
  "\ufeffa",
  "a\0b",
];
const MISFITS = [
  undefined,
  undefined,
  "null",
  "true",
  "[1]",
  '{"a":1}',
  '"off"',
  '"29,5"',
  "1e999",
];
/** These add up without rounding, so the order of the rows cannot change a sum. */
const NUMBERS = ["0", "-0.0", "1", "1.0", "-2.5", "7", "1e2", "0.25000000000000000000000"];
const HUGE = ["9007199254740992", "9007199254740992.0", "9007199254740993", "1" + "0".repeat(22)];
const TIMES = [0, 1, 60_000, 3_600_000, 86_400_000].map((ms) => `${T0 + ms}`);
const TOPICS = ["p", "p/", "p/$a", "p/1", "p/north", "p/north/x"];

const oneOf = (values) => fc.constantFrom(...values);
const quoted = (texts: string[]) => texts.map((text) => JSON.stringify(text));
const text = oneOf([...quoted(TEXTS), '"\\ud800"', "1", "-1.50", ...MISFITS]);
const FIELDS = fc.record({
  device: text,
  row: text,
  value: oneOf([...NUMBERS, ...quoted(NUMBERS), ...MISFITS]),
  n: oneOf([...NUMBERS, ...HUGE, '"7"', ...MISFITS]),
  ts: fc.oneof(oneOf(TIMES), oneOf([...TIMES, '"2026-01-01T00:30:00Z"', "5", "6", ...MISFITS])),
});

const COMPARED = {
  device: TEXTS,
  row: TEXTS,
  site: ["", "$a", "1", "north"],
  value: NUMBERS,
  n: [...NUMBERS, ...HUGE],
  ts: TIMES,
};
const some = (values) => fc.shuffledSubarray(values, { minLength: 1, maxLength: 2 });
const CONDITION = fc.oneof(
  ...Object.entries(COMPARED).map(([column, values]) =>
    fc.tuple(oneOf(["", "", "", ".gt", ".gte", ".lt", ".lte"]), some(values))
      .map(([is, all]) => all.map((value) => `${column}${is}=${encodeURIComponent(value)}`))
  ),
);
const maybe = (name: string, value) => fc.oneof(fc.constant([]), value.map((v) => `${name}=${v}`));
const OF_SCANS = [
  fc.array(CONDITION, { maxLength: 2 }),
  maybe("by", some(["device", "site", "n", "_topic"])),
  oneOf([[], [], [], "time=received_at", "time=n"]),
  oneOf([[], [], `from=${T0 + 1}`, `to=${T0 + 60_000}`]),
  oneOf([[], [], [], "topic=p/%2B", "topic=p/north"]),
];
const KINDS = {
  // This kind takes each parameter once.
  "": [
    CONDITION.map(([first]) => first),
    maybe("limit", oneOf([1, 7])),
    maybe("topic", oneOf(["p/1"])),
  ],
  "/last": [...OF_SCANS, maybe("values", some(["value", "row"]))],
  "/series": [
    ...OF_SCANS,
    oneOf([
      "values=value",
      "values=row,value",
      "values=value&every=1h",
      "values=value&every=1d&figures=sum,increase",
    ]),
  ],
  "/changes": [...OF_SCANS, oneOf(["values=row", "values=value&limit=3"])],
};
const QUERY = fc.oneof(
  ...Object.entries(KINDS).map(([path, parts]) =>
    fc.tuple(...parts)
      .map((all) => `${path}?${all.flat(2).join("&")}`)
  ),
);
const EXAMPLES = [
  "/last?by=device&values=value",
  "/series?by=device&values=value&every=1h",
  "/series?by=device,row&values=value&every=1h",
  `/series?values=n&n=${HUGE[0]}&n=${HUGE[1]}`,
].map((query) => [query]);

/** @param sql runs a user's statement on the broker's database */
export async function assertIndexesChangeNothing(
  url: string | undefined,
  sql: (broker: BrokerProcess, text: string) => unknown,
): Promise<void> {
  const port = freePort();
  const routes = [...CONFIGURED, ...OF_USERS.map(() => "index: []")].map((index, i) =>
    `- {filter: "p/#", table: table${i}, levels: {site: 2}, ${index}, columns: ` +
    "{ts: TIMESTAMP, device: TEXT, row: TEXT, value: REAL, n: INTEGER, serial: INTEGER}}"
  );
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      url,
      broker: `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
      ingest: `routes:\n${routes.join("\n")}`,
    })
  );
  for (const [i, columns] of OF_USERS.entries()) {
    await sql(broker, `CREATE INDEX own${i} ON table${CONFIGURED.length + i} ${columns}`);
  }
  const ask = async (table: number, query: string) => {
    const answer = await fetch(
      `http://127.0.0.1:${port}/v1/operations/ingest/table${table}${query}`,
    );
    const body = await answer.text();
    assert.equal(answer.status, 200, body);
    return JSON.parse(body.replaceAll(`table${table}`, "table"));
  };
  const agree = fc.asyncProperty(QUERY, async (query) => {
    const plain = await ask(0, query);
    for (const [i, index] of [...CONFIGURED, ...OF_USERS].entries().drop(1)) {
      assert.deepEqual({ index, ...await ask(i, query) }, { index, ...plain });
    }
  });

  using client = await WireClient.connected(broker.port);
  const { seed } = seeded("indexes");
  let serial = 0;
  const publish = async (count: number, fixed = {}) => {
    const drawn = await fc.sample(fc.tuple(oneOf(TOPICS), FIELDS), {
      seed: seed + serial,
      numRuns: count,
    });
    for (const [topic, fields] of drawn) {
      const members = Object.entries({ ...fields, ...fixed, serial: serial++ })
        .flatMap(([key, json]) => json === undefined ? [] : `"${key}":${json}`);
      await published(client, topic, `{${members}}`);
    }
  };
  const compare = (runs: number) =>
    fc.assert(agree, {
      seed: seed + serial,
      numRuns: runs,
      examples: EXAMPLES,
      endOnFailure: true,
    });
  await publish(200);
  await compare(rounds(16, 40));
  // A stopped clock gives more equal entries than one step of a scan reads.
  await publish(1_100, { ts: T0, device: undefined });
  await compare(rounds(2, 4));
}
