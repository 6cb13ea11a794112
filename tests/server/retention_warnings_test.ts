/** What the check and a reload say before lower limits delete a channel's messages. */
import assert from "node:assert/strict";
import { START } from "../broker/rig.ts";
import { command } from "../support/same_thread.ts";
import { DAY, InProcessServer } from "../support/server.ts";
import { until } from "../support/wait.ts";

const limits = (period: string, bytes: string) => ({
  broker: `retained: {retention_period: ${period}}`,
  channels: `log: {type: append, retention_period: ${period}}
sized: {type: append, retention_bytes: ${bytes}}
empty: {type: append, retention_period: ${period}, retention_bytes: ${bytes}}
state: {type: latest, retention_period: ${period}}
cleared: {type: latest, retention_period: ${period}, deletion_retention_period: none}
jobs: {type: queue, job_expires_after: ${period}}
failed: {type: queue, job_expires_after: 1d, dlq_retention_period: ${period}}
lately: {type: queue, job_expires_after: 9d, dlq_retention_period: ${period}}`,
});

const LOST = [
  "broker.retained.retention_period 30m deletes retained messages",
  "dlq_retention_period 30m deletes dead letters of channel failed",
  "job_expires_after 30m makes dead letters of jobs of channel jobs",
  "retention_bytes 2KiB deletes records of channel sized",
  "retention_period 30m deletes records of channel log",
  "retention_period 30m deletes values of channel state",
];

const firstClauses = (warnings: string[]) => warnings.map((each) => each.split(",")[0]).sort();

for (const [provider, delayDeletions] of [["sqlite", undefined], ["memory", false]] as const) {
  Deno.test(`the check and a reload name each channel that loses messages (${provider})`, async () => {
    await using server = new InProcessServer({
      provider,
      delayDeletions,
      ...limits("30d", "2MiB"),
    });
    server.configure({ snapshotDir: server.place.directory });
    // The check reads the real clock.
    server.time.begin(Date.now() - 10 * DAY - START);
    await server.start();
    for (const name of ["log", "state", "cleared", "jobs", "failed", "lately", "ordinary"]) {
      await server.publish([`${name}/a`, "1", { retain: true }]);
    }
    await server.publish(["cleared/a", ""], ...Array(4).fill(["sized/a", "x".repeat(1024)]));
    for (const queue of ["failed", "lately"]) {
      await server.restart(5 * DAY);
      await until(
        "a dead letter",
        () => server.broker.routes.channel(`${queue}__dlq`)!.store.next() > 1,
      );
    }
    await server.restart();
    const warned = async (period: string, bytes: string) => {
      server.configure(limits(period, bytes));
      const { code, stderr } = await command("--check-config", server.file, "--strict");
      assert.equal(code, 0);
      server.log.lines.length = 0;
      assert.ok(await server.reload({}));
      const logged = server.log.lines.filter(({ msg }) => /takes messages out/.test(msg));
      const said = [...stderr.split("\n"), ...logged.map(({ fields }) => `${fields.how}`)];
      for (const line of said.filter((each) => /to keep them/.test(each))) {
        assert.equal(
          /waits for up to a day/.test(line),
          delayDeletions !== false && !/jobs/.test(line),
          line,
        );
      }
      return {
        check: firstClauses(stderr.match(/(?<=warning: ).*to keep them.*/g) ?? []),
        reload: firstClauses(logged.map(({ fields }) => `${fields.how}`)),
      };
    };
    assert.deepEqual(await warned("20d", "1MiB"), { check: [], reload: [] });
    assert.deepEqual(await warned("30m", "2KiB"), { check: LOST, reload: LOST });
  });
}

Deno.test("a reload that shortens the period of a latest channel reads none of its payloads", async () => {
  await using server = await InProcessServer.start({ ...limits("30d", "2MiB") });
  await server.publish(["state/a", "1"]);
  await server.restart(10 * DAY);
  server.broker.routes.channel("state")!.store.scan = () => assert.fail("the values were read");
  assert.ok(await server.reload(limits("1d", "2MiB")));
  assert.ok(server.log.lines.some(({ fields }) => /values of channel state/.test(fields?.how)));
});
