/** What a salvage says of those who needed the lost records. */
import assert from "node:assert/strict";
import { describeNeeds } from "../../../src/storage/damage/salvage/report.ts";
import { answerSalvage, type SalvageNews } from "../../../src/storage/damage/recovery/worker.ts";
import { addLastColumns } from "../../../src/storage/sqlite/tables/appended_columns.ts";
import { positionChecksum } from "../../../src/storage/sqlite/checksums/positions.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { openDatabase, zeroPage } from "../../support/database.ts";
import { change, salvaged, type Site, stored, upTo } from "./support.ts";

const PASSED = "already delivered to or passed by every known reader";
const BRIDGE = "bridge:up log/# site/$#";
const HELD = `held/up/log/${"a".repeat(22)}`;

/** The channel `log` has lost the 20 records from 101 to 110 and from 201 to 210. */
function damaged(...statements: string[]): Site {
  const site = stored();
  change(
    site.damaged,
    [
      "DELETE FROM records WHERE channel = 'log' AND offset > 100 AND offset < 300 " +
      "AND (offset - 1) % 100 < 10",
      "DELETE FROM positions WHERE channel = 'log'",
      ...statements,
    ].join(";"),
  );
  return site;
}

const position = (reader: string, offset: number, beyond = "NULL") =>
  "INSERT INTO positions (channel, reader, offset, expiry, last_seen, beyond) " +
  `VALUES ('log', '${reader}', ${offset}, 0, 1, ${beyond})`;

const note = (
  topic: string,
  value: object | string,
) => `CREATE TEMP TABLE copy AS SELECT * FROM latest_values WHERE channel = 'state' LIMIT 1;
  UPDATE copy SET channel = '$saguin/bridges', topic = '${topic}', offset = 900,
    payload = CAST('${JSON.stringify(value)}' AS BLOB);
  INSERT INTO latest_values SELECT * FROM copy`;

const inFlight = (packet: number, offset: number, state: string) =>
  `INSERT INTO session_inflight SELECT min(client), ${packet}, ${offset}, 2, '${state}', ` +
  "'$channel/log/$share/crew/log/#' FROM sessions";

async function needsOf(site: Site): Promise<string> {
  const [line, ...more] = describeNeeds(await salvaged(site));
  assert.deepEqual(more, []);
  return line.replace("of the records missing from log, ", "");
}

Deno.test("S366 a salvage tells the lost records that were needed from those that were passed", async () => {
  const held = {
    topic: "log/no",
    offset: 206,
    last: 208,
    accepted: [],
    records: 2,
    publishedMs: 1,
  };
  const loss = { ranges: [[1, 500]], owed: {}, until: 500, held: {}, end: 500 };
  const sent = { id: "a".repeat(16), peer: "", sent: [], top: 0, versions: [] };
  const stream = { ...sent, highest: 0, deleted: 0, loss };
  const unknown = (count: number) =>
    `for ${count} the salvage cannot tell who needed them, because`;
  const refused = "bridge up had a refused topic waiting among them";
  const cases: [string[], string][] = [
    [
      [position(BRIDGE, 211), position("group:$start", 1)],
      `none was still needed, and 20 were ${PASSED}`,
    ],
    [[position(BRIDGE, 210)], `1 was still needed by bridge up (1), and 19 were ${PASSED}`],
    [
      [position(BRIDGE, 205), position("mqtt:desk", 109, "'1 98'"), position("group:g/log/#", 900)],
      `7 were still needed by bridge up (6) and client desk (4), and 13 were ${PASSED}`,
    ],
    [
      [position("group:crew/log/#", 900), inFlight(71, 103, "sent"), inFlight(72, 104, "received")],
      `1 was still needed by group $share/crew/log/# (1), and 19 were ${PASSED}`,
    ],
    [[position(BRIDGE, 900), note(HELD, held)], `15 were ${PASSED}, and ${unknown(5)} ${refused}`],
    [[position(BRIDGE, 900), note(HELD, "garbled")], `${unknown(20)} ${refused}`],
    [
      [position(BRIDGE, 900), note(`${encodeURIComponent(BRIDGE)}/log/sent`, stream)],
      `${unknown(20)} the peer of bridge up has lost records`,
    ],
    [[], `${unknown(20)} no reader has a stored position`],
  ];
  for (const [statements, expected] of cases) {
    using site = damaged(...statements);
    assert.equal(await needsOf(site), expected);
  }
});

Deno.test("S366 a lost or garbled position makes no record count as delivered", async () => {
  using lost = damaged(position(BRIDGE, 900));
  zeroPage(lost.damaged, "positions");
  assert.match(await needsOf(lost), /^for 20 the salvage cannot tell.*positions .* are lost too$/);

  using raised = damaged(position(BRIDGE, 205 + 1024));
  {
    using database = openDatabase(raised.damaged);
    database.exec("BEGIN");
    addLastColumns(database, { positions: ["checksum INTEGER", "offset_copy INTEGER"] });
    database.exec("COMMIT");
  }
  const checksum = positionChecksum(205, 1n, null);
  change(
    raised.damaged,
    `UPDATE positions SET offset_copy = 205, checksum = ${checksum} WHERE channel = 'log'`,
  );
  assert.match(await needsOf(raised), /^6 were still needed by bridge up/);
});

Deno.test("S366 the alert names five readers, and its list of losses and --salvage name all", async () => {
  using site = damaged(
    `${upTo(7)} INSERT INTO positions SELECT 'log', 'mqtt:c' || i, 200 + i, 0, 1, NULL FROM n`,
  );
  const news: SalvageNews[] = [];
  const request = { path: site.damaged, target: site.database, rights: [], resets: false };
  await answerSalvage(request, (each) => news.push(each));
  const loss = "channel log: lost 20 records, offsets 101-110, 201-210";
  const needs = (readers: number, more = "") =>
    "of the records missing from log, 10 were still needed by " +
    Array.from({ length: readers }, (_, n) => `client c${n + 1} (${10 - n})`).join(" and ") +
    `${more}, and 10 were ${PASSED}`;
  assert.deepEqual(news.at(-1), { lost: `${loss}; ${needs(5, " and 2 others")}` });
  assert.equal(Deno.readTextFileSync(`${site.directory}/lost.txt`), `${loss}\n${needs(7)}\n`);
  const { stdout } = await runToEnd(["--salvage", site.damaged, `${site.database}2`]);
  assert.deepEqual(stdout.split("\n").toSpliced(1, 1), [loss, needs(7), ""]);
});
