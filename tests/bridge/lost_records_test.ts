/** What a gateway and a centre note of each other, and what they do when one of them loses data. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { ProgressStore } from "../../src/broker/peers/progress_store.ts";
import { emptyNote } from "../../src/broker/peers/received_progress.ts";
import { storeRows } from "../../src/storage/notes/rows.ts";
import { LAST_SALVAGE, LAST_SALVAGE_TOPIC } from "../../src/storage/notes/bridge_kinds.ts";
import { NoteStore } from "../../src/storage/notes/store.ts";
import {
  InProcessServer,
  MINUTE,
  rulesOf,
  SECOND,
  type Sent,
  type ServerOptions,
} from "../support/server.ts";
import { until } from "../support/wait.ts";

const CHANNELS = "log: {type: append}\nstate: {type: latest}";
const OUT = { direction: "out", filter: "log/#", topic: "log/$#" };
const SENT_NOTE =
  "FROM latest_values WHERE channel = '$saguin/bridges' AND topic GLOB '*/log/sent'";
const RECEIVED_NOTE = "FROM latest_values WHERE channel = '$bridge/progress'";

const numbers = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, n) => `${from + n}`);

async function pair(topics: object[], ofCentre: ServerOptions = {}) {
  const centre = await InProcessServer.start({ channels: CHANNELS, ...ofCentre });
  const up = { peer: `tcp://127.0.0.1:${centre.port}`, client_id: "gateway", topics };
  const gateway = await InProcessServer.start({
    channels: CHANNELS,
    more: `bridges: ${JSON.stringify({ up })}`,
  });
  /** Returns the bridge's report once it has nothing left to send. */
  const caughtUp = () =>
    until("the bridge to catch up", async () => {
      const [report] = (await gateway.answer("bridges")).bridges;
      if (report.state !== "connected" || report.in_flight > 0) return false;
      if (!report.healing && report.lag_records === 0) return report;
      // The clock moves only while no record waits for its answer, so that none times out.
      gateway.time.passAtOnce(100);
    });
  await caughtUp();
  return {
    centre,
    gateway,
    caughtUp,
    async send(from: number, to: number) {
      await gateway.publish(...numbers(from, to).map((n): Sent => [`log/${+n % 3}`, n]));
      await caughtUp();
    },
    /** Stops both brokers for `work`, and starts them again. */
    async whileStopped(work: () => void) {
      await gateway.stop();
      await centre.stop();
      work();
      await centre.start();
      await gateway.start();
    },
    backUp: () => void centre.sql(`VACUUM INTO '${centre.place.directory}/backup'`),
    restore: () => Deno.copyFileSync(`${centre.place.directory}/backup`, centre.place.database),
    /** Records of different topics may overtake each other. */
    atCentre: () => centre.payloads("log").sort((a, b) => +a - +b),
    async [Symbol.asyncDispose]() {
      await gateway[Symbol.asyncDispose]();
      await centre[Symbol.asyncDispose]();
    },
  };
}

Deno.test("the note of what a gateway has sent", async (context) => {
  await using sites = await pair([{ ...OUT, resend_lost: true }]);
  const { gateway } = sites;
  const rule = rulesOf(context);
  const restartedAfter = async (...statements: string[]) => {
    await gateway.stop();
    for (const statement of statements) gateway.sql(statement);
    await gateway.start();
  };

  await rule("it follows the records, and an idle bridge does not write it", async () => {
    const notes = gateway.broker.providers.get("store")!.latest("$saguin/bridges");
    let writes = 0;
    const rewrite = notes.rewrite!.bind(notes);
    notes.rewrite = (...args) => {
      writes++;
      return rewrite(...args);
    };
    for (const last of [5, 10]) {
      await sites.send(last - 4, last);
      await until(`the note of ${last} records`, async () => {
        await gateway.time.pass(SECOND);
        return gateway.sql(`SELECT CAST(payload AS TEXT) ->> 'top' ${SENT_NOTE}`)[0] === last + 1;
      });
    }
    assert.ok(writes > 0);

    writes = 0;
    await gateway.time.pass(10 * SECOND);
    assert.equal(writes, 0);
  });

  await rule("D18.32 a restart is no loss", async () => {
    await restartedAfter();
    assert.equal((await sites.caughtUp()).sent, 0);
    assert.deepEqual(await gateway.problems("bridge"), []);
  });

  await rule(
    "D18.53 without it and its position, a rule sends only what the centre lacks",
    async () => {
      await restartedAfter("DELETE FROM positions", `DELETE ${SENT_NOTE}`);
      await sites.send(11, 12);
      assert.equal((await sites.caughtUp()).sent, 2);
      assert.deepEqual(sites.atCentre(), numbers(1, 12));
    },
  );

  await rule("a garbled one is a warning for 15 minutes, and nothing is sent again", async () => {
    await restartedAfter(
      "UPDATE latest_values SET payload = x'7b', checksum = NULL " +
        `WHERE rowid IN (SELECT rowid ${SENT_NOTE})`,
    );
    assert.equal((await sites.caughtUp()).sent, 0);
    const isShown = async () =>
      /lost its note of what the peer has/.test(`${await gateway.problems("bridge")}`);
    await gateway.time.leap(14 * MINUTE);
    assert.ok(await isShown());
    await gateway.time.leap(2 * MINUTE);
    assert.ok(!await isShown());
  });
});

Deno.test("with resend_lost, a restored database gets exactly what it lacks, and the centre's other one nothing", async () => {
  await using sites = await pair([{ ...OUT, resend_lost: true }], {
    otherProviders: ({ directory }) => `rows: {type: sqlite, file_path: ${directory}/rows.db}`,
    ingest: 'storage: rows\nroutes: [{filter: "log/#", table: t}]',
  });
  await sites.send(1, 10);
  sites.backUp();
  await sites.send(11, 30);
  await sites.whileStopped(sites.restore);
  assert.equal((await sites.caughtUp()).sent, 20);
  assert.deepEqual(sites.atCentre(), numbers(1, 30));
  assert.equal((await sites.centre.answer("ingest/t")).returned, 30);
});

Deno.test("with resend_lost: false, a problem names the seek, which sends only the lost records", async () => {
  await using sites = await pair([{ ...OUT, resend_lost: false }]);
  const { gateway } = sites;
  await sites.send(1, 10);
  sites.backUp();
  await sites.send(11, 20);
  await sites.whileStopped(sites.restore);
  await sites.send(21, 25);
  assert.deepEqual(sites.atCentre(), [...numbers(1, 10), ...numbers(21, 25)]);
  const [problem] = await gateway.problems("bridge");
  assert.match(problem, /^critical: The peer of bridge up has lost acknowledged records of log/);
  assert.match(problem, /Remove resend_lost: false from the rule, or run/);

  assert.equal(await gateway.act("seek-bridge", JSON.parse(problem.match(/{.*}/)![0])), 200);
  assert.equal((await sites.caughtUp()).sent, 5 + 10);
  assert.deepEqual(sites.atCentre(), numbers(1, 25));
});

Deno.test("an empty centre gets all records and values again, and wipes no value", async () => {
  await using sites = await pair([
    { ...OUT, resend_lost: true },
    { direction: "both", filter: "state/#" },
  ]);
  const { gateway, centre } = sites;
  const VALUES =
    "SELECT CAST(payload AS TEXT) FROM latest_values WHERE channel = 'state' ORDER BY 1";
  const bothHaveAll = () =>
    until("both values at both ends", async () => {
      await sites.caughtUp();
      return [gateway, centre].every((server) => `${server.sql(VALUES)}` === "north,south");
    });
  await sites.send(1, 5);
  await gateway.publish(["state/a", "north"]);
  await centre.publish(["state/b", "south"]);
  await bothHaveAll();

  await sites.whileStopped(() => rmSync(centre.place.database));
  await bothHaveAll();
  assert.deepEqual(sites.atCentre(), numbers(1, 5));
});

Deno.test("D18.53 a centre's note without a witness proves nothing", async () => {
  await using sites = await pair([{ ...OUT, resend_lost: true }]);
  const { gateway, centre } = sites;
  await sites.send(1, 5);
  await sites.whileStopped(() => {
    gateway.sql("DELETE FROM positions");
    gateway.sql(`DELETE ${SENT_NOTE}`);
    centre.sql(
      "UPDATE latest_values SET checksum = NULL, " +
        "payload = CAST(json_remove(CAST(payload AS TEXT), '$.witness') AS BLOB) " +
        `WHERE rowid IN (SELECT rowid ${RECEIVED_NOTE})`,
    );
  });
  await sites.send(6, 7);
  assert.equal((await sites.caughtUp()).sent, 7);
  assert.deepEqual([...new Set(sites.atCentre())], numbers(1, 7));

  // From here on the bridge notices a loss again.
  sites.backUp();
  await sites.send(8, 9);
  await sites.whileStopped(sites.restore);
  await sites.caughtUp();
  assert.deepEqual([...new Set(sites.atCentre())], numbers(1, 9));
});

Deno.test("D18.55 the problem of a salvaged centre ends when it is restored from a backup", async () => {
  await using sites = await pair([{ ...OUT, resend_lost: true }]);
  const { gateway, centre } = sites;
  const isShown = async () =>
    /has lost records in a salvage/.test(`${await gateway.problems("bridge")}`);
  await sites.send(1, 5);
  sites.backUp();
  await sites.send(6, 10);
  await new NoteStore(centre.broker.providers.get("store")!, LAST_SALVAGE)
    .write(LAST_SALVAGE_TOPIC, { id: "first", lostRecords: true });
  await sites.whileStopped(() => {});
  assert.equal((await sites.caughtUp()).sent, 0);
  assert.ok(await isShown());

  await sites.whileStopped(sites.restore);
  await sites.caughtUp();
  assert.deepEqual(sites.atCentre(), numbers(1, 10));
  assert.ok(!await isShown());
});

Deno.test("D18.33 a record that the centre has stored ahead of its note is refilled too", async () => {
  await using sites = await pair([{ ...OUT, resend_lost: true }]);
  const { gateway, centre } = sites;
  await sites.send(1, 3);
  sites.backUp();
  const [atBackup] = centre.sql(`SELECT CAST(payload AS TEXT) ->> 'version' ${RECEIVED_NOTE}`);

  // The two records wait for the centre, and so arrive together. Its database refuses the second.
  await centre.stop();
  centre.sql(
    "CREATE TRIGGER refusal BEFORE INSERT ON records WHEN CAST(NEW.payload AS TEXT) = '5' " +
      "BEGIN SELECT RAISE(ABORT, 'refused'); END",
  );
  await gateway.publish(["log/1", "4"], ["log/2", "5"]);
  await gateway.stop();
  await centre.start();
  await gateway.start();
  await until("the gateway to hear of a newer note than the backup's", async () => {
    await gateway.time.pass(200);
    const [heard] = gateway.sql(`SELECT CAST(payload AS TEXT) ->> '$.versions[0][1]' ${SENT_NOTE}`);
    return Number(heard) > Number(atBackup);
  });
  assert.deepEqual(sites.atCentre(), numbers(1, 4));

  await sites.whileStopped(sites.restore);
  await sites.caughtUp();
  assert.deepEqual(sites.atCentre(), numbers(1, 5));
});

Deno.test("a centre keeps the notes that a sender asks for, and its 256 newest unused ones", async () => {
  await using centre = await InProcessServer.start();
  const store = new ProgressStore(centre.broker.providers.get("store")!);
  const notes = await store.open();
  const topics = ["south/1", ...numbers(1, 260).map((id) => `north/${id}`)];
  await storeRows(store.provider, topics.map((topic) => notes.row(topic, emptyNote("store"))));

  await store.notesOf("north", ["1"]);
  assert.deepEqual(
    centre.sql(`SELECT topic ${RECEIVED_NOTE} ORDER BY offset`),
    ["south/1", "north/1", ...numbers(5, 260).map((id) => `north/${id}`)],
  );
});
