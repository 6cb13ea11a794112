import assert from "node:assert/strict";
import { House } from "../../support/house.ts";
import { PLANT } from "../support.ts";

Deno.test("without an ACL file a client has the verbs of a channel that a reload adds", async () => {
  await using house = await House.open({ provider: "memory" });
  const { access } = house.broker;
  const { name } = PLANT.channels.find(({ type }) => type === "append")!;
  assert.deepEqual(access.rules("", "c").verbs(name), []);
  access.setChannels(PLANT);
  assert.ok(access.rules("", "c").verbs(name).includes("read"));
});
