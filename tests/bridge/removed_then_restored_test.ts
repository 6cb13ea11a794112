import assert from "node:assert/strict";
import { InProcessServer, SECOND, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { BadLink } from "./peers.ts";
import { numbered, rule, to } from "./sites.ts";

Deno.test("a restored centre has not lost the records that retention took before they were sent", async () => {
  await using centre = await InProcessServer.start({ channels: "log: {type: append}" });
  using link = new BadLink(centre);
  const up = to(link, [rule("out", "log/#", { resend_lost: true })], { receive_maximum: 8 });
  await using gateway = await InProcessServer.start({
    channels: "log: {type: append, retention_bytes: 16KiB}",
    more: `bridges: ${JSON.stringify({ up })}`,
  });
  const report = async () => (await gateway.answer("bridges")).bridges[0];
  const stored = (server: InProcessServer) =>
    server.sql("SELECT 1 FROM records WHERE channel = 'log'").length;
  const delivered = (count: number) =>
    until(`${count} records at the centre`, async () => {
      const { in_flight, lag_records } = await report();
      if (in_flight === 0) gateway.time.passAtOnce(20);
      return lag_records === 0 && stored(centre) === count;
    });
  await gateway.publish(["log/a", "first"]);
  await delivered(1);

  link.open = false;
  link.cut();
  await until("the end of the link", async () => !(await report()).connected);
  await gateway.publish(...numbered(11, String).map((n): Sent => ["log/a", n]));
  await gateway.publish(["log/a", "x".repeat(20_000)]);
  await gateway.time.leap(SECOND);
  await until("retention", () => stored(gateway) === 0);
  link.open = true;
  await gateway.publish(["log/a", "in the backup"]);
  await delivered(2);

  const { database } = centre.place;
  centre.sql(`VACUUM INTO '${database}.backup'`);
  await gateway.publish(["log/a", "after the backup"]);
  await delivered(3);
  await centre.stop();
  Deno.copyFileSync(`${database}.backup`, database);
  await centre.start();
  await delivered(3);
  assert.equal((await report()).unsent.retention, 12);
  const losses = gateway.log.lines.filter(({ msg }) => msg.includes("peer of a bridge has lost"));
  assert.deepEqual(losses.map(({ fields }) => fields?.from), [15]);
});
