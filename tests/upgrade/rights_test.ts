import assert from "node:assert/strict";
import { userTopicOf } from "../../src/storage/notes/broker_kinds.ts";
import { change, upTo } from "../storage/salvage/support.ts";
import { BrokerProcess, runToEnd } from "../support/broker_process.ts";
import { query } from "./contents.ts";
import { LAST } from "./files.ts";
import { findRights, placeWithRights, RELEASES_WITH_RIGHTS, rightsSite } from "./rights.ts";

for (const { commit, folder } of RELEASES_WITH_RIGHTS) {
  Deno.test(`F6 the run-time users of release ${commit} keep their rights`, async () => {
    await using broker = await BrokerProcess.start(rightsSite(), placeWithRights(folder));
    await findRights(broker);
  });
}

const KEY = `$saguin/users${userTopicOf("barred")}`;
const INDEX = "sqlite_autoindex_latest_values_1";

/** A text in the pages of a table or an index, and the same with one changed byte. */
const CHANGES = {
  "its role": ["latest_values", '["zone1"]', '["zone2"]'],
  "its client id": ["latest_values", '"press-1"', '"press-2"'],
  "the store in its key": [INDEX, KEY, KEY.replace("users", "usexs")],
  "the topic in its key": [INDEX, KEY, `${KEY.slice(0, -1)}!`],
  "the store in its row": ["latest_values", KEY, KEY.replace("users", "usexs")],
  "the topic in its row": ["latest_values", KEY, `${KEY.slice(0, -1)}!`],
};

function garble(path: string, [name, sound, garbled]: string[]): void {
  const [size] = query(path, "PRAGMA page_size") as number[];
  const pages = query(path, `SELECT pageno FROM dbstat WHERE name = '${name}'`);
  const bytes = Deno.readFileSync(path);
  const found = new TextDecoder("latin1").decode(bytes).matchAll(RegExp.escape(sound))
    .filter(({ index }) => pages.includes(Math.floor(index / size) + 1)).toArray();
  assert.ok(found.length > 0);
  for (const { index } of found) bytes.set(new TextEncoder().encode(garbled), index);
  Deno.writeFileSync(path, bytes);
}

for (const [part, garbling] of Object.entries(CHANGES)) {
  Deno.test(`a user of an earlier release with a changed byte in ${part} gains no right`, async () => {
    const place = placeWithRights(LAST.folder);
    const { database, directory } = place;
    // A start has SQLite check only small tables.
    change(
      database,
      `INSERT INTO channels VALUES ('state', 'latest', 301, 1, 0);
       ${upTo(300)} INSERT INTO latest_values
         (channel, topic, offset, message_id, timestamp, payload, retain, qos)
       SELECT 'state', 'state/' || i, i, '', 0, zeroblob(4000), 1, 1 FROM n`,
    );
    await using broker = await BrokerProcess.start(rightsSite(), place);
    assert.equal((await broker.stop()).code, 0);
    garble(database, garbling);

    const checked = await runToEnd(["--check-storage", database]);
    assert.equal(checked.code, 1, checked.stdout);
    const salvaged = await runToEnd(["--salvage", database, `${directory}/salvaged.db`]);
    const users = "SELECT count(*) FROM latest_values WHERE channel = '$saguin/users'";
    const [kept] = query(`${directory}/salvaged.db`, users);
    // A sound row outlives its garbled index.
    if (garbling[0] === INDEX) assert.equal(kept, 2);
    else {
      assert.ok(kept < 2);
      assert.match(salvaged.stdout + salvaged.stderr, /run-time users/);
    }

    if (part.endsWith("row")) {
      // A read takes the key from the index, so the user is whole.
      await broker.startAgain();
      return await findRights(broker);
    }
    if (garbling[0] !== INDEX) {
      const backup = await runToEnd(["--backup", database, `${directory}/backup.db`]);
      assert.match(backup.stdout + backup.stderr, /has a garbled note in \$saguin\/users/);
    }
    if (part !== "the store in its key") {
      const strict = await runToEnd(["--check-config", `${directory}/saguin.yaml`, "--strict"]);
      assert.match(strict.stdout + strict.stderr, /holds a damaged user/);
    }
    const refusal = await broker.startAgain().catch(String);
    if (refusal !== undefined) return assert.match(refusal, /damaged user|run-time users/);
    assert.equal(garbling[0], INDEX);
    await broker.line(/the key of a value is garbled/);
    await findRights(broker);
  });
}
