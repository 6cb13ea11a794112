/** The part of the sweep that every push runs. */
import assert from "node:assert/strict";
import { canFailReads } from "../../support/bad_disk.ts";
import { sweep } from "./sweep.ts";

/** This gateway keeps AMQP's data, so it does not start empty. The passing errors hit SQLite's own reads. */
const EXPECTED = {
  "db1:lasting (EIO)": "refuses for a stated reason",
  "db1:passing (EIO in read 3)": "nothing lost",
  "wal1:lasting (EIO)": "loss reported",
  "wal1:passing (EIO in read 3)": "nothing lost",
};

Deno.test("S365 an error in the first block of a database or its log is damage only if it lasts", {
  ignore: !canFailReads,
}, async () => {
  const results = await sweep(1, (all) => all.filter(({ name }) => name in EXPECTED));
  assert.deepEqual(
    Object.fromEntries(results.map(({ name, outcome }) => [name, outcome])),
    EXPECTED,
  );
});
