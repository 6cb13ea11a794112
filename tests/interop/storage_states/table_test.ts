/** Runs the table of storage-states.md against the executable, a column at a time. */
import assert from "node:assert/strict";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { rule, to } from "../../bridge/sites.ts";
import { FullSite, type Storage } from "../../crash/full_storage/site.ts";
import { openDatabase } from "../../support/database.ts";
import { SmallDisk } from "../../support/small_disk.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded } from "../../support/wire.ts";
import { WornCard } from "../../support/worn_card.ts";
import { ACTIONS, type Scene } from "./actions.ts";

const MANUAL = Deno.readTextFileSync(
  new URL("../../../rfcs/manual/reference/storage-states.md", import.meta.url),
);
const [HEADINGS, , ...ROWS] = /^\| Action \|.*?\n\n/ms.exec(MANUAL)![0].trim().split("\n")
  .map((line) => line.replaceAll("*", "").split("|").slice(1, -1).map((cell) => cell.trim()));

/** What a client may see for the words of a cell that differ from its outcome. */
const SEEN = {
  "if it fits": ["works", "refused"],
  "only delivered": ["works"],
  "delivered first": ["works"],
  "may wait": ["works", "waits"],
};

let serial = 0;

async function prepared(scene: Scene, column: string) {
  const cells = [];
  for (const row of ROWS) {
    const [, actions] = Object.entries(ACTIONS).find(([words]) => row[0].startsWith(words))!;
    for (const [n, action] of actions.entries()) {
      const attempt = await action(scene, `c${++serial}`);
      const cell = {
        name: `${row[0]} (${n + 1})`,
        expected: row[HEADINGS.indexOf(column)],
        came: "waits",
        run: () => attempt().catch(String).then((came) => cell.came = came ?? "works"),
      };
      cells.push(cell);
    }
  }
  // With `synced`, this also flushes all that was prepared.
  assert.equal(await scene.site.post("events/a", "1", 1), 200);
  return cells;
}

function assertCells(cells, always?: string): void {
  const wrong = cells.filter(({ expected, came }) =>
    !(SEEN[always ?? expected] ?? [always ?? expected]).includes(came)
  );
  assert.deepEqual(wrong.map(({ name, came }) => `${name}: ${came}`), []);
}

/** @param begin returns the function that ends the state */
async function runColumn(
  column: string,
  storage: Storage,
  begin: (site: FullSite) => unknown,
  problem?: RegExp,
) {
  using relay = new ScriptedPeer();
  using unreachable = new ScriptedPeer();
  unreachable.open = false;
  await using site = await FullSite.start({
    ...storage,
    options: {
      alerts: "rules: {leak: {table: meter, value: payload, equals: wet}}",
      ...storage.options,
    },
    bridges: {
      relay: to(relay, [
        rule("in", "down/#"),
        ...[0, 1, 2].map((qos) => rule("out", `live${qos}/#`)),
      ]),
      cut: to(unreachable, [rule("out", "cut/#")]),
    },
  });
  await Promise.all([relay, site.peer].map((peer) => peer.got("subscribe", 1)));
  const scene = { site, relay, isFull: begin === fill, unanswered: [] };
  const cells = await prepared(scene, column);
  const waiting = cells.filter(({ expected }) => /^(waits|may wait)$/.test(expected));
  let waits;
  const end = await begin(site);
  scene.isFailing = true;
  try {
    // The other cells run behind these writes, and must not wait for them.
    waits = waiting.map(({ run }) => run());
    for (const cell of cells) if (!waiting.includes(cell)) await cell.run();
    if (problem === undefined) assert.equal(await site.problem("storage"), undefined);
    else await until("the problem", async () => problem.test(await site.problem("storage")));
    assertCells(cells);
  } finally {
    scene.isFailing = false;
    await end();
  }
  await Promise.all(waits);
  assertCells(waiting, "works");

  if (!scene.isFull) await site.makeRoom();
  const again = await prepared(scene, column);
  for (const { run } of again) await run();
  assertCells(again, "works");
  for (const client of scene.unanswered) await assert.rejects(client.next(), ConnectionEnded);
  await until("the end of the problem", async () => !problem?.test(await site.problem("storage")));
}

async function fill(site: FullSite) {
  await site.fill();
  return () => site.makeRoom();
}

Deno.test("I18 S430 the table of storage states: slow", async () => {
  using card = new WornCard();
  const storage = { command: card.command, options: {} };
  await runColumn("Slow", storage, () => card.turn("stalled"));
});

Deno.test("I18 S430 the table of storage states: at max_bytes", () =>
  runColumn(
    "At `max_bytes`",
    { options: { providerKeys: "max_bytes: 4MiB", limits: "max_message_size: 1MiB" } },
    fill,
    /% full/,
  ));

Deno.test("I18 S430 the table of storage states: disk full", async () => {
  await using disk = await SmallDisk.mount("32m");
  await runColumn("Disk full", { disk, options: {} }, fill, /fails to write/);
});

for (const acknowledge of ["committed", "synced"]) {
  Deno.test(`I18 S430 D8.21 the table of storage states: read-only, ${acknowledge}`, async () => {
    using card = new WornCard();
    const storage = { command: card.command, options: { acknowledge } };
    await runColumn(
      "Read-only",
      storage,
      () => card.turn("read-only"),
      /fails to write|be flushed/,
    );
  });
}

Deno.test("I18 S430 the table of storage states: locked", () =>
  runColumn("Locked by another program", { options: {} }, ({ database }) => {
    const other = openDatabase(database);
    other.exec("BEGIN IMMEDIATE");
    return () => other.close();
  }, /another program holds its write lock/));
