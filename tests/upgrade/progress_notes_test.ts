/** The notes `progress/#`, which stood in for a column that PostgreSQL had refused. */
import assert from "node:assert/strict";
import { userTopicOf } from "../../src/storage/notes/broker_kinds.ts";
import { change } from "../storage/salvage/support.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { CENTURY, query } from "./contents.ts";
import { LAST, succeeds, unpacked } from "./files.ts";

const ENDS_AT = 4_000_000_000_000;

/** The reader of these files is in the middle of a replay. They are as a migration would leave them. */
function withNote(note: string) {
  const place = unpacked("unfinished-stopped", LAST.folder);
  change(
    place.database,
    `UPDATE positions SET filter_progress = NULL;
     REPLACE INTO channels VALUES ('$saguin/readers', 'latest', 1000, 1, 0);
     INSERT INTO latest_values (channel, topic, offset, message_id, timestamp, payload, retain, qos)
     VALUES ('$saguin/readers', 'progress/log/${userTopicOf("mqtt:reader")}', 999, '', 0,
       CAST('${note}' AS BLOB), 1, 1)`,
  );
  return place;
}

function site(provider: string, channels: string) {
  return (place) =>
    configurationText(place, {
      provider,
      channels,
      snapshotDir: `${place.directory}/snapshots`,
      limits: `max_session_expiry: ${CENTURY}s`,
    });
}

for (const provider of ["sqlite", "memory"]) {
  for (const [state, channel] of [["configured", "log"], ["not configured", "events"]]) {
    Deno.test(`a note moves into its position in a channel that is ${state} (${provider})`, async () => {
      const place = withNote(JSON.stringify({ beginnings: [{ offset: 7, endsAt: ENDS_AT }] }));
      const snapshots = `${place.directory}/snapshots`;
      if (provider === "memory") await succeeds("--sqlite-to-snapshots", place.database, snapshots);
      const configuration = site(provider, `${channel}: {type: append}`);
      await using broker = await BrokerProcess.start(configuration, place);
      assert.equal((await broker.stop()).code, 0);
      const path = provider === "memory" ? `${place.directory}/back.db` : place.database;
      if (provider === "memory") await succeeds("--snapshots-to-sqlite", snapshots, path);
      const [progress] = query(
        path,
        "SELECT offset || ' ' || filter_progress FROM positions " +
          "WHERE channel = 'log' AND reader = 'mqtt:reader'",
      );
      assert.ok(`${progress}`.includes(`[[${7 - parseInt(progress)},${ENDS_AT}]]`), `${progress}`);
      assert.deepEqual(
        query(path, "SELECT 1 FROM latest_values WHERE topic GLOB 'progress/*'"),
        [],
      );
    });
  }
}

Deno.test("a garbled note still says that records may have been sent out of order", async () => {
  const configuration = site("sqlite", "log: {type: append}");
  await using broker = await BrokerProcess.start(configuration, withNote("{"));
  await broker.stop();
  const readers = "SELECT reader FROM positions WHERE filter_progress IS NOT NULL";
  assert.deepEqual(query(broker.database, readers), ["mqtt:reader"]);
});
