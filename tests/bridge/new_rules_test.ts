/** Which values from before a rule a saguin gets. */
import assert from "node:assert/strict";
import { HOUR, InProcessServer } from "../support/server.ts";
import { bridgeTo, caughtUp } from "./linked.ts";
import { rule } from "./sites.ts";

const channels = "state: {type: latest}\njobs: {type: queue}";
const RETAIN = { retain: true };

async function withValues() {
  const centre = await InProcessServer.start({ channels });
  const gateway = await InProcessServer.start({ channels: "state: {type: latest}" });
  await gateway.publish(["kept/a", "1", RETAIN], ["kept/b/c", "2", RETAIN], ["state/a", "3"]);
  for (const { time } of [centre, gateway]) time.passAtOnce(HOUR);
  return {
    centre,
    gateway,
    /** Restarts the gateway with this bridge, and returns the values that the centre then has. */
    async valuesWith(bridge: string) {
      gateway.configure({ more: bridge });
      await gateway.restart();
      await caughtUp(gateway, centre);
      return centre.sql(
        "SELECT topic || '=' || CAST(payload AS TEXT) FROM latest_values " +
          "WHERE topic GLOB 'kept/*' OR topic GLOB 'state/*' OR topic GLOB 'moved/*' ORDER BY 1",
      );
    },
    async [Symbol.asyncDispose]() {
      await gateway[Symbol.asyncDispose]();
      await centre[Symbol.asyncDispose]();
    },
  };
}

Deno.test("D18.92 a new rule sends the values of which the peer has no newer ones, and makes no job", async () => {
  await using sites = await withValues();
  const { centre, gateway } = sites;
  await centre.publish(["kept/a", "newer", RETAIN], ["kept/old", "older", RETAIN]);
  for (const { time } of [centre, gateway]) time.passAtOnce(1_000);
  await gateway.publish(["jobs/a", "4", RETAIN], ["kept/old", "5", RETAIN]);
  gateway.time.passAtOnce(100);
  const rules = [
    rule("out", "kept/#", { keep: "none" }),
    rule("out", "state/#"),
    rule("out", "jobs/#"),
  ];
  assert.deepEqual(
    await sites.valuesWith(bridgeTo(centre, rules)),
    ["kept/a=newer", "kept/b/c=2", "kept/old=5", "state/a=3"],
  );
  assert.deepEqual(centre.sql("SELECT count(*) FROM queue_items"), [0]);
});

Deno.test("D18.92 an older rule stays old under another name, and is new only where it is widened", async () => {
  await using sites = await withValues();
  const { centre, valuesWith } = sites;
  const old = [rule("out", "kept/+", { topic: "kept/$1" })];
  assert.deepEqual(await valuesWith(bridgeTo(centre, old, { send_existing_values: false })), []);
  assert.deepEqual(await valuesWith(bridgeTo(centre, old)), []);
  assert.deepEqual(await valuesWith(bridgeTo(centre, old, {}, "renamed")), []);
  const moved = [rule("out", "kept/+", { topic: "moved/$1" })];
  assert.deepEqual(await valuesWith(bridgeTo(centre, moved, {}, "renamed")), []);
  const wide = [rule("out", "kept/#")];
  assert.deepEqual(await valuesWith(bridgeTo(centre, wide, {}, "renamed")), ["kept/b/c=2"]);
});

Deno.test("D18.92 a rule stays new until its bridge has reached a peer", async () => {
  await using sites = await withValues();
  const rules = [rule("out", "state/#")];
  await sites.centre.stop();
  await sites.gateway.reload({ more: bridgeTo(sites.centre, rules, {}, "mistyped") });
  await sites.gateway.stop();
  await sites.centre.start();
  assert.deepEqual(await sites.valuesWith(bridgeTo(sites.centre, rules)), ["state/a=3"]);
});
