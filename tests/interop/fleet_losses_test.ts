/** What the office hears when a gateway with the manual's file loses records. */
import assert from "node:assert/strict";
import { DAY, MINUTE, SECOND, type Sent } from "../support/server.ts";
import { manualFleet } from "./manual_fleet.ts";

type Fleet = Awaited<ReturnType<typeof manualFleet>>;

const many = (length: number, topic = "readings/boiler", payload = "21") =>
  Array.from({ length }, (): Sent => [topic, payload]);

const losses = ({ alerts }: Fleet) =>
  alerts.filter(({ topic }) => topic === "sites/gw-north/alerts/broker/bridge_loss/centre");

async function hears(fleet: Fleet, words: RegExp): Promise<void> {
  await fleet.catchUp();
  await fleet.runUntil(`${words}`, () => words.test(losses(fleet).at(-1)?.text ?? ""));
  assert.deepEqual([...new Set(losses(fleet).map(({ state }) => state))], ["firing"]);
}

Deno.test("D18.73 the office hears of a loss to retention after a restart, and of its end an hour later", async () => {
  await using fleet = await manualFleet();
  const { gateway } = fleet;
  await fleet.cut();
  await gateway.publish(...many(100));
  await gateway.restart(20 * DAY);
  // After such a gap, retention waits for a day.
  await gateway.time.leap(DAY);
  await fleet.runUntil("the alert", () => JSON.stringify(gateway.log).includes("bridge_loss"));
  await gateway.restart(40 * MINUTE);
  await hears(fleet, /gw-north reports: .*: (up to )?100 records to a channel's retention\.$/);
  await gateway.restart(20 * MINUTE);
  await fleet.runUntil("the resolution", () => losses(fleet).at(-1)!.state === "resolved");
  assert.equal(losses(fleet).length, 2);
});

Deno.test("D18.73 the office hears of a full buffer", async () => {
  await using fleet = await manualFleet();
  const { gateway } = fleet;
  await fleet.cut();
  await gateway.publish(...many(20, "sites/gw-north/replies/1", "x".repeat(1_000_000)));
  const kept = () => gateway.sql("SELECT 1 FROM records WHERE topic LIKE '%/replies/1'").length;
  await fleet.runUntil("the overflow", () => kept() === 16);
  await gateway.restart();
  await hears(fleet, /: (up to )?4 records to a full buffer/);
});

Deno.test("D18.73 the office hears of damaged records", async () => {
  await using fleet = await manualFleet();
  const { gateway } = fleet;
  await fleet.cut();
  await gateway.publish(...many(10));
  await gateway.stop();
  gateway.sql(
    "UPDATE records SET payload = x'0000' WHERE channel = 'readings' AND offset IN (4, 5, 9)",
  );
  await gateway.start();
  await hears(fleet, /: 3 records to damaged storage\.$/);
});

Deno.test("D18.73 the office hears of a record that the centre can never take", async () => {
  await using fleet = await manualFleet("limits: {max_message_size: 16KiB}");
  await fleet.gateway.publish(["readings/camera", "x".repeat(500_000)]);
  await hears(fleet, /: 1 record to the peer's refusal/);
});

Deno.test("D18.73 the office hears nothing of short outages, restarts and the retention of sent records", async () => {
  await using fleet = await manualFleet();
  const { gateway, centre } = fleet;
  const reply = "sites/gw-north/replies/1";
  for (const restarts of [false, true]) {
    await fleet.cut();
    await gateway.publish(
      ...many(50),
      [reply, "done"],
      [reply, "late", {
        properties: { messageExpiry: 5 },
      }],
    );
    await (restarts ? gateway.restart(10 * MINUTE) : gateway.time.leap(10 * MINUTE));
    await fleet.catchUp();
  }
  // One long gap would make retention wait.
  for (let n = 0; n < 3; n++) await gateway.restart(5 * DAY);
  await fleet.catchUp();
  await gateway.time.pass(10 * SECOND);
  await fleet.catchUp();
  assert.equal(centre.payloads("readings").filter((each) => each === "21").length, 100);
  assert.deepEqual(fleet.alerts, []);
});
