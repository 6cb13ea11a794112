/** What a start makes of the notes that an earlier run has left, or lost. */
import { DatabaseSync } from "node:sqlite";
import { ALERT_NOTES } from "../../src/storage/notes/rows.ts";
import { AlertSite } from "./site.ts";

const HOT = { table: "plant", value: "temp", above: 30 };

Deno.test("a start publishes stored changes in their order, and resolves an alert without a note", async () => {
  await using site = await AlertSite.start({ rules: { hot: HOT } });
  await site.publish(["plant/a", { temp: 40 }]);
  await site.expect("hot/plant/a firing 40");
  const [alert] = await site.told();
  await site.broker.stop();
  {
    using database = new DatabaseSync(site.broker.database);
    const insert = database.prepare(
      `INSERT INTO latest_values (channel, topic, offset, message_id, timestamp, retain, qos, payload)
      VALUES (?1, ?2, (SELECT next FROM channels WHERE name = ?1), '', 0, 0, 0, CAST(? AS BLOB))`,
    );
    // Neither the topics nor the offsets have the order of the numbers.
    for (const [value, state] of [[10, "resolved"], [9, "firing"]]) {
      const change = { ...alert, topic: "plant/b", state, value };
      insert.run(ALERT_NOTES, `change/${value}`, JSON.stringify(change));
      database.prepare("UPDATE channels SET next = next + 1 WHERE name = ?").run(ALERT_NOTES);
    }
  }
  await site.broker.startAgain();
  await site.expect("hot/plant/b firing 9", "hot/plant/b resolved 10");

  await site.broker.stop();
  {
    using database = new DatabaseSync(site.broker.database);
    database.prepare("DELETE FROM latest_values WHERE channel = ?").run(ALERT_NOTES);
    database.exec("DELETE FROM plant");
  }
  await site.broker.startAgain();
  await site.expect("hot/plant/a resolved null");
});
