/** Kills of the broker and of the database under load. */
import assert from "node:assert/strict";
import { DurableReader } from "../../crash/durable_reader.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { sleep, until } from "../../support/wait.ts";
import { health, Load, member, serving } from "./support/plant.ts";
import { PostgresServer, urlOf, versions } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const KILLS = 5 * CAMPAIGN;
const LONGEST_LOAD_MS = 500;

/** Only the lock can make these takeovers quick. */
const KEYS = "lease: 2m\nwait_for_database: 1m";

const POSITION = `SELECT coalesce(max("offset"), 1) FROM positions WHERE channel = 'crash'`;
const WAITING =
  "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'saguin'";

for (const version of versions(CAMPAIGN)) {
  Deno.test(`Q2 Q5 a standby takes over after each of ${KILLS} kills with all that was acknowledged, on ${version}`, async () => {
    const random = seeded("takeovers");
    await using server = await PostgresServer.start(version);
    await using one = await member({ url: server.url, providerKeys: KEYS });
    await serving(one);
    await using two = await member({ url: server.url, providerKeys: KEYS });
    const [load, reader] = [new Load(), new DurableReader("archive", "crash/#")];
    await reader.connect(one.port, false);
    const times: number[] = [];
    let position = 1;
    for (
      let [owner, standby] = [one, two];
      times.length < KILLS;
      [owner, standby] = [standby, owner]
    ) {
      if (!standby.running) await standby.startAgain();
      reader.read(position, "all");
      await load.begin(owner, random.pick([1, 8, 64]));
      await sleep(random.below(LONGEST_LOAD_MS));
      const killed = performance.now();
      await owner.kill();
      await Promise.all([load.end(), reader.done()]);
      reader.close();
      await serving(standby);
      await reader.connect(standby.port, true);
      times.push(Math.round(performance.now() - killed));
      [[position]] = await server.sql("saguin", POSITION);
      assert.ok(
        position <= reader.lowestUnacknowledged,
        "the reader is resumed past what it acknowledged",
      );
    }
    times.sort((a, b) => a - b);
    console.log(
      `from the kill to the first CONNACK: median ${times[KILLS >> 1]} ms, longest ${
        times.at(-1)
      } ms`,
    );
    const records = await load.check(server, "saguin");
    reader.read(position, "all", records.length);
    await reader.done();
    reader.close();
    assert.deepEqual(records.map((_, i) => reader.delivered.get(i + 1)?.sequence), records);
  });

  Deno.test(`the broker follows a promoted replica, and its clients lose nothing, on ${version}`, async () => {
    const random = seeded("failovers");
    await using primary = await PostgresServer.start(version);
    await using replica = await primary.replica();
    await assert.rejects(openProvider(replica), /it is a read-only replica/);
    await primary.set("synchronous_standby_names", "*");
    const parts = {
      url: `${urlOf(replica, primary)}?target_session_attrs=read-write`,
      providerKeys: KEYS,
    };
    await using broker = await member(parts);
    await serving(broker);
    await using standby = await member(parts);
    const [load, reader] = [new Load(), new DurableReader("archive", "crash/#")];
    await reader.connect(broker.port, false);
    reader.read(1, "all");
    await load.begin(broker, 16);
    // A replica on loopback is hardly ever behind, so the kill alone would not show that commits wait for it.
    await primary.set("synchronous_standby_names", "absent");
    await until(
      "a commit to wait for the replica",
      async () => (await primary.sql("public", WAITING)).length > 0,
    );
    await primary.set("synchronous_standby_names", "*");
    await load.flowing();
    await sleep(random.below(LONGEST_LOAD_MS));
    const killed = performance.now();
    await primary.kill();
    await standby.line(/cannot be used/);
    await replica.sql("public", "SELECT pg_promote()");
    await load.flowing();
    console.log(
      `from the kill of the primary to the next acknowledgements: ${
        Math.round(performance.now() - killed)
      } ms`,
    );
    await load.end();
    const records = await load.check(replica, "saguin");
    await until("the reader to have all", () => reader.delivered.size >= records.length);
    reader.halt();
    await reader.done();
    reader.close();
    assert.deepEqual([...reader.delivered.values()].map(({ sequence }) => sequence), records);
    assert.equal(await health(standby), "503 standby");
  });
}
