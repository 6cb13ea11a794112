import assert from "node:assert/strict";
import { loadConfiguration } from "../../../src/config/load.ts";
import { hasEarlierData } from "../../../src/server/upgrade_notes/earlier_data.ts";
import type { UpgradeSite } from "../../../src/server/upgrade_notes/note.ts";
import { upgradeReport } from "../../../src/server/upgrade_notes/report.ts";
import { FORMAT_VERSION, VERSION_AT } from "../../../src/storage/snapshot/encoding/format.ts";
import { openDatabase } from "../../../src/storage/sqlite/file/open_database.ts";
import { SCHEMA_VERSION } from "../../../src/storage/sqlite/workers/schema/schema.ts";
import { type Place, temporaryPlace } from "../../support/broker_process.ts";
import { LAST, unpacked } from "../../upgrade/files.ts";
import { checkedNotes, earlierPlace, notesIn } from "./site.ts";

function isEarlier({ directory }: Place, provider: string): Promise<boolean> {
  const file = `${directory}/saguin.yaml`;
  Deno.writeTextFileSync(file, `broker: {storage: {default: a, providers: {a: ${provider}}}}\n`);
  const loading = loadConfiguration(file);
  assert.ok("configuration" in loading, JSON.stringify(loading));
  return hasEarlierData(loading);
}

const inSqlite = (place: Place) => isEarlier(place, `{type: sqlite, file_path: ${place.database}}`);
const inSnapshots = (place: Place) =>
  isEarlier(place, `{type: memory, snapshot_dir: ${place.directory}}`);

Deno.test("a database of 0.9.0 is earlier data until it is upgraded, also while it is being written", async () => {
  assert.equal(await inSqlite(temporaryPlace()), false);
  assert.equal(await inSqlite(unpacked("killed", LAST.folder)), true);
  const place = earlierPlace();
  assert.equal(await inSqlite(place), true);
  using broker = openDatabase(place.database);
  broker.exec("BEGIN IMMEDIATE");
  assert.equal(await inSqlite(place), true);
  broker.exec(`PRAGMA user_version=${SCHEMA_VERSION}; COMMIT`);
  assert.equal(await inSqlite(place), false);
});

Deno.test("snapshots of 0.9.0 are earlier data until one is rewritten, and so is a lock without any", async () => {
  const place = unpacked("snapshots", LAST.folder);
  assert.equal(await inSnapshots(place), true);
  const file = `${place.directory}/saguin.sessions`;
  const bytes = Deno.readFileSync(file);
  new DataView(bytes.buffer).setUint32(VERSION_AT, FORMAT_VERSION, true);
  Deno.writeFileSync(file, bytes);
  assert.equal(await inSnapshots(place), false);
  const first = temporaryPlace();
  assert.equal(await inSnapshots(first), false);
  Deno.writeTextFileSync(`${first.directory}/saguin.lock`, "");
  assert.equal(await inSnapshots(first), true);
});

Deno.test("a kind of note that cannot be worked out says so, and hides no other", async () => {
  const site = {} as UpgradeSite;
  assert.equal(await upgradeReport(site, [() => []]), "");
  const report = await upgradeReport(site, [
    () => Promise.reject(new Error("no access")),
    () => [{ loss: "Eve\x1b cannot read", how: "write", line: "a:\n  b: c" }],
  ]);
  const [unknown, note] = notesIn(report);
  assert.match(unknown.loss, /cannot tell: no access/);
  assert.equal(note.line, "a:\n  b: c");
  assert.ok(!report.includes("\x1b"));
});

Deno.test("notes alone pass the check, and a check that fails prints them too", async () => {
  const { directory, database } = earlierPlace();
  const file = `${directory}/saguin.yaml`;
  for (const [more, code] of [["", 0], ["operations: {password_file: missing},", 1]] as const) {
    Deno.writeTextFileSync(
      file,
      `broker: {${more} mqtt: {listen: {tcp: {address: ":1883"}}},
        storage: {default: a, providers: {a: {type: sqlite, file_path: ${database}}}}}\n`,
    );
    const checked = await checkedNotes(file);
    assert.equal(checked.code, code, checked.stderr);
    assert.ok(checked.notes.some(({ line }) => line === "allow_anonymous: true"), checked.stderr);
  }
});

Deno.test("the notes do not wait again for a silent server, and say that they lack its data", async () => {
  const { directory, database } = earlierPlace();
  const server = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const connections = Array.fromAsync(server);
  try {
    const file = `${directory}/saguin.yaml`;
    const url = `postgresql://a@127.0.0.1:${server.addr.port}/b?connect_timeout=0`;
    Deno.writeTextFileSync(
      file,
      `broker: {auth: {users: {storage: b}}, storage: {default: a, providers: {
        a: {type: sqlite, file_path: ${database}}, b: {type: postgresql, url: "${url}"}}}}\n`,
    );
    const { code, stderr } = await checkedNotes(file);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /cannot tell: no server of provider b answers/);
  } finally {
    server.close();
    for (const connection of await connections) connection.close();
  }
  assert.equal((await connections).length, 2);
});
