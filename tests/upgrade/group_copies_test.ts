/**
 * The database beside this file is of schema 20, where groups were served copies. Its channel holds
 * "before", from before the group; "done", acknowledged; "in flight", sent to the member; and "owed 1" and
 * "owed 2", published while the member was away.
 */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { durable, nothingMore, published, takenAll } from "../support/clients.ts";
import { House, text } from "../support/house.ts";

Deno.test("a group that was served copies gets those, then the channel from its end, and nothing twice", async () => {
  await using house = await House.open({
    channels: "log:\n  type: append",
    limits: "max_session_expiry: 36500d",
  });
  await house.stop();
  const stored = Deno.readFileSync(new URL("./group_copies.db.gz", import.meta.url));
  Deno.writeFileSync(house.database, gunzipSync(stored));
  await house.restart();
  using writer = await house.client({ clientId: "writer" });
  await published(writer, "log/x", "new");
  await using killed = await house.killed();
  using member = (await durable(killed, "member")).client;
  assert.deepEqual((await takenAll(member, 4)).map(text), ["in flight", "owed 1", "owed 2", "new"]);
  await nothingMore(member);
});
