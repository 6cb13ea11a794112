/** Data that arrives after its device's DDEATH, as in the backlog of a bridge. */
import assert from "node:assert/strict";
import { fields } from "../ingest/sparkplug.ts";
import { HOUR, InProcessServer, SECOND, type Sent } from "../support/server.ts";

const INGEST = `routes:
- filter: spBv1.0/#
  table: edge
  payload: sparkplug
  levels: {kind: 3, device: 5}
  columns: {timestamp: TIMESTAMP, temp: {type: REAL, from: metrics.T}}`;

const RULES = {
  dead: { table: "edge", value: "kind", equals: "DDEATH" },
  hot: { table: "edge", value: "temp", above: 80 },
};

/** A message's kind, its time in seconds from its device's death, its seq and its temperature. */
type Step = readonly [kind: string, seconds: number, seq: number, temp?: number];

const BIRTH: Step = ["DBIRTH", -2_000, 1];

/** A reading each second until the death, with `stride` messages of the node from one to the next. */
function backlog(count: number, stride: number, pause = stride): Step[] {
  const data = Array.from({ length: count }, (_, i): Step => ["DDATA", i - count, 2 + i * stride]);
  return [BIRTH, ["DDEATH", 0, data.at(-1)![2] + pause], ...data];
}

const DEAD: Record<string, Step[]> = {
  "one reading": backlog(1, 1),
  "seq goes round exactly": backlog(256, 1),
  "a busy node": backlog(40, 37),
  "a long pause before the death": backlog(3, 1, 200),
  "a repeat": [BIRTH, ["DDATA", -9, 2], ["DDATA", -8, 3], ["DDEATH", 0, 4], ["DDATA", -9, 2]],
  "two deaths": [
    BIRTH,
    ["DDEATH", -50, 200],
    ["DBIRTH", -40, 201],
    ["DDEATH", 0, 202],
    ["DDATA", -60, 2],
  ],
};

const ALIVE: Record<string, Step[]> = {
  "newer data": [...backlog(3, 1), ["DDATA", 1, 2]],
  "a birth with an old time": [...backlog(3, 1), ["DBIRTH", -3_000, 1]],
  "a reset clock": [...backlog(3, 1), ["DDATA", -3_000, 7]],
  "a seq that stands still": [BIRTH, ["DDEATH", 0, 1], ["DDATA", -3_000, 1]],
  "a clock that is set back": [BIRTH, ["DDATA", -60, 2], ["DDEATH", 0, 3], ["DDATA", -30, 5]],
};

function sent(device: string, diedAt: number, [kind, seconds, seq, temp = 20]: Step): Sent {
  const name = kind === "DBIRTH" ? "T" : undefined;
  const metric = kind === "DDEATH" ? undefined : fields({ 1: name, 2: 1, 4: 3, 10: temp });
  const payload = fields({ 1: diedAt + seconds * SECOND, 2: metric, 3: seq % 256 });
  return [`spBv1.0/g/${kind}/n/${device}`, payload];
}

function start(): Promise<InProcessServer> {
  const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
  const more = `alerts: ${JSON.stringify({ rules: RULES })}`;
  return InProcessServer.start({ channels, ingest: INGEST, more });
}

async function told(server: InProcessServer): Promise<string[]> {
  await server.stop();
  return server.payloads("told").map((text) => JSON.parse(text))
    .map(({ rule, topic, state }) => `${topic.split("/").at(-1)}: ${rule} ${state}`);
}

for (const restarts of [false, true]) {
  const name = `K20 data ends a DDEATH only if it was sent after it${
    restarts ? ", across a restart" : ""
  }`;
  Deno.test(name, async () => {
    await using server = await start();
    const diedAt = server.now - HOUR;
    const lives = Object.entries({ ...DEAD, ...ALIVE });
    for (const isAfterDeath of [false, true]) {
      for (const [device, steps] of lives) {
        const end = steps.findLastIndex(([kind]) => kind === "DDEATH") + 1;
        const some = isAfterDeath ? steps.slice(end) : steps.slice(0, end);
        await server.publish(...some.map((step) => sent(device, diedAt, step)));
      }
      if (restarts) await server.restart();
    }
    const dead = Object.keys(DEAD).sort();
    const rows = async (path: string) => (await server.answer(`ingest/edge/${path}`)).rows;
    const deadIn = (all) =>
      all.filter(({ kind }) => kind === "DDEATH").map(({ device }) => device).sort();
    assert.deepEqual(deadIn(await rows("last?by=device&values=kind")), dead);
    const changes = await rows("changes?by=device&values=kind");
    assert.deepEqual(deadIn([...new Map(changes.map((row) => [row.device, row])).values()]), dead);
    const devices = (await rows("devices?by=_sender")).filter(({ _dead }) => _dead);
    assert.deepEqual(devices.map(({ _topic }) => _topic.split("/").at(-1)).sort(), dead);
    assert.deepEqual(
      (await told(server)).sort(),
      [
        ...lives.map(([device]) => `${device}: dead firing`),
        ...Object.keys(ALIVE).map((device) => `${device}: dead resolved`),
        "two deaths: dead resolved",
        "two deaths: dead firing",
      ].sort(),
    );
  });
}

Deno.test("K20 overtaken data is judged by rules on its values, and shows no missed birth", async () => {
  await using server = await start();
  const steps: Step[] = [BIRTH, ["DDEATH", 0, 3], ["DDATA", -1, 2, 90]];
  await server.publish(...steps.map((step) => sent("oven", server.now - HOUR, step)));
  assert.deepEqual((await server.answer("ingest/edge/misfits")).misfits, []);
  assert.deepEqual(await told(server), ["oven: dead firing", "oven: hot firing"]);
});

Deno.test("K20 the messages of a node's other devices show whether data is missing", async () => {
  await using server = await start();
  const at = server.now - HOUR;
  for (const [node, lastSeq] of [["whole", 4], ["gap", 3]] as const) {
    const other = (seq: number) => sent("other", at, ["DDATA", -20, seq]);
    const own = (...step: Step) => sent(node, at, step);
    await server.publish(
      ["spBv1.0/g/NBIRTH/n", fields({ 1: at - HOUR, 3: 0 })],
      own(...BIRTH),
      own("DDATA", -30, 2),
      ...[3, lastSeq].map(other),
      own("DDEATH", 0, 5),
      own("DDATA", -10, 6),
    );
  }
  assert.deepEqual(await told(server), [
    "whole: dead firing",
    "whole: dead resolved",
    "gap: dead firing",
  ]);
});

Deno.test("K20 a DDEATH that has the seq of its node's last message is no repeat of it", async () => {
  await using server = await start();
  const at = server.now - HOUR;
  await server.publish(
    ["spBv1.0/g/NBIRTH/n", fields({ 1: at - HOUR, 3: 0 })],
    ...backlog(255, 1).map((step) => sent("oven", at, step)),
  );
  assert.deepEqual(await told(server), ["oven: dead firing"]);
});

Deno.test("K20 a DDEATH stays the last row after overtaken data and its node's death", async () => {
  await using server = await start();
  const steps: Step[] = [["DBIRTH", 60, 1], BIRTH, ["DDEATH", 0, 3], ["DDATA", -1, 2]];
  await server.publish(...steps.map((step) => sent("oven", server.now - HOUR, step)));
  server.time.passAtOnce(SECOND);
  await server.publish(["spBv1.0/g/NDEATH/n", new Uint8Array()]);
  const { rows } = await server.answer("ingest/edge/last?by=device&device=oven&values=kind");
  assert.equal(rows[0].kind, "DDEATH");
});
