/** Salvages randomly damaged databases, beside `.dump` and `.recover` of the sqlite3 program. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import type { SalvageReport } from "../../src/storage/damage/salvage/report.ts";
import { enlarge, salvaged, stored } from "../storage/salvage/support.ts";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { Contents, query } from "../upgrade/contents.ts";

const SEED = Number(Deno.env.get("SAGUIN_SEED") ?? 56);
const STARTED_EVERY = 6;
const DERIVED = /^(channels|sqlite_.*|saguin_(segments|parts)|lost_and_found.*)$/;
const PLACEHOLDER = "bridge IS '$lost'";

const inSession = "client IN (SELECT client FROM sessions)";
const inQueue = "queue_id IN (SELECT id FROM amqp_queue)";
const hasFan = "EXISTS (SELECT 1 FROM amqp_exchange)";
/** A row is no sound item without what it belongs to. */
const NEEDS: Record<string, string> = {
  saguin_subscriptions: inSession,
  session_inflight: inSession,
  positions: "channel <> '$saguin/broadcast' OR substr(reader, 6) IN (SELECT client FROM sessions)",
  held_publishes: "channel IN (SELECT name FROM channels)",
  share_groups: "name IN (SELECT filter FROM saguin_subscriptions)",
  share_returned: "share_group IN (SELECT name FROM share_groups)",
  amqp_msg: `${inQueue} AND (body_id IS NULL OR body_id IN (SELECT id FROM saguin_amqp_body))`,
  saguin_amqp_body: "id IN (SELECT body_id FROM amqp_msg)",
  amqp_bind: `${inQueue} AND (exchange <> 'fan' OR ${hasFan})`,
  saguin_amqp_exchange_bind: hasFan,
  visits: `site IN (SELECT name FROM "my sites")`,
};

/** Returns each row as a text that begins with its table. */
function items(path: string, where: Record<string, string> = {}): Set<string> {
  using database = new DatabaseSync(path);
  const column = (sql: string) => database.prepare(sql).all().map((row) => `${row.name}`);
  const tables = column("SELECT name FROM sqlite_schema WHERE type = 'table'");
  return new Set(
    tables.filter((table) => !DERIVED.test(table)).flatMap((table) => {
      // A salvage adds these columns to the tables of an older schema.
      const cells = column(`SELECT name FROM pragma_table_info('${table}')`)
        .filter((name) => !/checksum|offset_copy|filter_progress/.test(name))
        .map((name) => `typeof("${name}") || hex("${name}")`);
      return column(
        `SELECT concat_ws('|', '${table.replace("_salvaged", "")}', ${cells}) AS name ` +
          `FROM "${table}" WHERE ${where[table] ?? true}`,
      );
    }),
  );
}

/** Returns the rows that a command of sqlite3 gives back unchanged, with what they belong to. */
function readBySqlite3(
  command: string,
  path: string,
  original: string,
  truth: Set<string>,
): Set<string> {
  const into = `${path}${command}`;
  const script = `rm -f "$3"; cp "$1" "$1.copy"; sqlite3 "$1.copy" "$2" |
    sed 's/^ROLLBACK;/COMMIT;/' | sqlite3 -cmd 'PRAGMA synchronous=OFF' "$3"; rm "$1".copy*`;
  new Deno.Command("sh", { args: ["-c", script, "sh", path, command, into] }).outputSync();
  using database = new DatabaseSync(into, { enableForeignKeyConstraints: false });
  database.exec("PRAGMA synchronous=OFF");
  for (
    const sql of query(
      original,
      "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'",
    )
  ) {
    database.exec(`${sql}`.replace("TABLE", "TABLE IF NOT EXISTS"));
  }
  database.function("is_true", (item) => Number(truth.has(`${item}`)));
  database.exec(
    "DELETE FROM saguin_amqp_body WHERE NOT " +
      "is_true('saguin_amqp_body|integer' || hex(id) || '|blob' || hex(body))",
  );
  for (const [table, needs] of Object.entries(NEEDS)) {
    database.exec(`DELETE FROM ${table} WHERE (${needs}) IS NOT true`);
  }
  return items(into).intersection(truth);
}

/** The tree is drawn first, so that small tables and the schema are hit as often as large ones. */
const DAMAGE = fc.record({
  how: fc.constantFrom("zeros", "zeros", "zeros", "noise", "noise", "ones", "cut"),
  tree: fc.option(fc.nat(), { freq: 2 }),
  page: fc.nat(),
  length: fc.constantFrom(1, 1, 1, 2, 12),
});

function expectReported(report: SalvageReport, lost: Set<string>, path: string): void {
  const said = JSON.stringify(report);
  for (const [table, channel] of Array.from(lost, (item) => item.split("|", 2))) {
    // A body is counted with its messages.
    if (table === "saguin_amqp_body" && said.includes("amqp_msg")) continue;
    const name = Buffer.from(channel.slice("text".length), "hex").toString();
    if (table === "latest_values" && name === "$saguin/users") {
      assert.ok(report.rights.includes("users"), said);
    }
    const mentions = [
      `"table":"${table}"`,
      `table ${table}:`,
      `table ${table},`,
      `"channel":"${name}"`,
      "list of tables",
    ];
    assert.ok(mentions.some((text) => said.includes(text)), `${table} in ${said}`);
  }
  const named = report.lostRecords.find(({ channel }) => channel === "log")?.offsets ?? [];
  assert.deepEqual(
    named.flatMap(([first, last]) => Array.from({ length: last - first + 1 }, (_, i) => first + i)),
    query(path, `SELECT offset FROM records WHERE channel = 'log' AND ${PLACEHOLDER} ORDER BY 1`),
  );
}

async function expectStart(path: string): Promise<void> {
  assert.equal((await runToEnd(["--check-storage", path])).code, 0);
  const place = temporaryPlace();
  Deno.copyFileSync(path, place.database);
  const { configuration } = new Contents("stopped", { schema: 22 });
  await using broker = await BrokerProcess.start(configuration, place);
  using client = await WireClient.connected(broker.port);
  for (const topic of ["log/a", "state/a", "jobs/a", "meter/a"]) {
    await published(client, topic, "{}");
  }
  assert.equal((await broker.stop()).code, 0);
}

Deno.test("a salvage invents nothing, names its losses, and has all that .dump reads", async () => {
  using site = stored();
  enlarge(site.damaged);
  const original = `${site.directory}/original.db`;
  Deno.copyFileSync(site.damaged, original);
  const truth = items(original);
  const [pageSize] = query(original, "PRAGMA page_size") as number[];
  const trees = query(
    original,
    "SELECT json_group_array(pageno) FROM dbstat WHERE pageno > 1 GROUP BY name",
  )
    .map((pages): number[] => JSON.parse(`${pages}`));
  const sums = { runs: 0, salvaged: 0, dumped: 0, recovered: 0, both: 0, lostAndFound: 0 };
  const damages = fc.array(DAMAGE, { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.asyncProperty(damages, async (damages) => {
      const bytes = Deno.readFileSync(original);
      let end = bytes.length;
      for (const { how, tree, page, length } of damages) {
        const pages = tree === null || how === "cut" ? undefined : trees[tree % trees.length];
        const number = pages?.[page % pages.length] ?? 2 + page % (bytes.length / pageSize - 1);
        const part = bytes.subarray((number - 1) * pageSize).subarray(0, length * pageSize);
        if (how === "cut") end = Math.min(end, part.byteOffset);
        else if (how !== "noise") part.fill(how === "ones" ? 0xff : 0);
        else {
          part.set(
            createHash("shake128", { outputLength: part.length }).update(`${page}`).digest(),
          );
        }
      }
      Deno.writeFileSync(site.damaged, bytes.subarray(0, end));
      const [dumped, recovered] = [".dump", ".recover"]
        .map((command) => readBySqlite3(command, site.damaged, original, truth));
      sums.dumped += dumped.size;
      sums.recovered += recovered.size;
      // These rows have no table, and include deleted ones.
      const unplaced = (sql: string) => query(`${site.damaged}.recover`, sql).length;
      if (unplaced("PRAGMA table_info(lost_and_found)") > 0) {
        sums.lostAndFound += unplaced("SELECT 1 FROM lost_and_found WHERE id IS NOT NULL");
      }
      const report = await salvaged(site).catch((error) => {
        if (dumped.size > 0 || !/nothing can be read/.test(error.message)) throw error;
      });
      assert.ok(Buffer.from(bytes.subarray(0, end)).equals(Deno.readFileSync(site.damaged)));
      if (report === undefined) return;
      const kept = items(site.database).intersection(truth);
      const claimed = items(site.database, {
        records: `NOT ${PLACEHOLDER}`,
        // A session that has lost a position gets one at the floor.
        positions: "offset <> (SELECT floor FROM channels WHERE name = channel)",
      });
      const few = (set: Set<string>) => [...set].slice(0, 3).map((item) => item.slice(0, 200));
      assert.deepEqual(
        { invented: few(claimed.difference(truth)), missed: few(dumped.difference(kept)) },
        { invented: [], missed: [] },
      );
      expectReported(report, truth.difference(kept), site.database);
      sums.salvaged += kept.size;
      sums.both += kept.intersection(recovered).size;
      if (sums.runs++ % STARTED_EVERY === 0) await expectStart(site.database);
    }),
    { seed: SEED, numRuns: 12 * CAMPAIGN, unbiased: true, endOnFailure: true },
  );
  assert.ok(sums.dumped > 0, "sqlite3 has read nothing");
  // Debian builds sqlite3 without SQLITE_ENABLE_DBPAGE_VTAB, which .recover needs.
  const share = sums.recovered === 0
    ? "the .recover of this sqlite3 does not work"
    : `${(100 * sums.both / sums.recovered).toFixed(1)}% of what .recover puts back into tables`;
  console.log(share, sums);
});
