import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { siteOn } from "../cli/channels/site.ts";
import { outcomeOf } from "../support/in_process.ts";
import { sleep, until } from "../support/wait.ts";

const ROWS = 3_500;

Deno.test("An import commits all its rows while a flush stalls, and only its summary waits", async () => {
  using site = siteOn("sqlite");
  site.configure("log: {type: append}", {
    ingest: "routes: [{filter: rooms/+, table: rooms, columns: {value: REAL}}]",
  });
  const { directory, database } = site.place;
  const importing = (from: number, count: number) => {
    const lines = Array.from({ length: count }, (_, n) => `${1.7e9 + from + n},rooms/a,${n}\n`);
    const file = `${directory}/${from}.csv`;
    Deno.writeTextFileSync(file, `time,topic,value\n${lines.join("")}`);
    return outcomeOf([
      "--import",
      file,
      "--table",
      "rooms",
      "--config",
      `${directory}/saguin.yaml`,
    ]);
  };
  assert.equal((await importing(0, 1)).code, 0);
  const newRows = () => {
    using reader = new DatabaseSync(database, { readOnly: true, timeout: 10_000 });
    return Number(reader.prepare("SELECT count(*) - 1 AS n FROM rooms").get()!.n);
  };

  const stall = Promise.withResolvers<void>();
  const { syncData } = Deno.FsFile.prototype;
  Deno.FsFile.prototype.syncData = async function () {
    if (newRows() > 0) await stall.promise;
    await syncData.call(this);
  };
  const outcome = importing(1, ROWS);
  try {
    await until("all rows", () => newRows() === ROWS);
    assert.equal(await Promise.race([outcome, sleep(500)]), undefined);
  } finally {
    stall.resolve();
    Deno.FsFile.prototype.syncData = syncData;
    await outcome;
  }
  assert.equal((await outcome).code, 0);
});
