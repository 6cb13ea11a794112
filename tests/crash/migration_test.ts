/** Migrations by the executable: between brokers that run. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import {
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
  temporaryPlace,
} from "../support/broker_process.ts";
import { CHANNELS, checkChannels, checkSessions, live, said } from "./household.ts";

type Kind = "memory" | "sqlite";

function configuration(kind: Kind, at?: string): (place: Place) => string {
  return (place) =>
    configurationText(
      { ...place, database: at ?? place.database },
      {
        provider: kind,
        channels: CHANNELS,
        ...(kind === "memory" && { snapshotDir: at ?? `${place.directory}/snapshots` }),
      },
    );
}

async function withPlace(use: (place: Place) => Promise<void>): Promise<void> {
  const place = temporaryPlace();
  try {
    await use(place);
  } finally {
    // A broker that ran there has removed it.
    if (existsSync(place.directory)) await Deno.remove(place.directory, { recursive: true });
  }
}

/** Runs a migration to its end, which has to be a good one. */
async function migrated(flag: string, from: string, into: string): Promise<void> {
  const { code, stderr } = await runToEnd([flag, from, into]);
  assert.equal(code, 0, stderr);
}

for (const kind of ["memory", "sqlite"] as const) {
  Deno.test(`what a broker on ${kind} kept goes on in the other provider, and back again`, () =>
    withPlace(async (place) => {
      const [there, back] = kind === "memory"
        ? ["--snapshots-to-sqlite", "--sqlite-to-snapshots"]
        : ["--sqlite-to-snapshots", "--snapshots-to-sqlite"];
      const other = kind === "memory" ? "sqlite" : "memory";
      Deno.mkdirSync(`${place.directory}/snapshots`);
      const source = kind === "memory" ? `${place.directory}/snapshots` : place.database;
      const [moved, returned] = [`${place.directory}/moved`, `${place.directory}/returned`];
      await using broker = await BrokerProcess.start(configuration(kind), place);
      await live(broker.port);
      // The broker has to be stopped.
      const running = await runToEnd([there, source, moved]);
      assert.equal(running.code, 1);
      assert.match(running.stderr, /^saguin: \S+: lock \S+ is held by another broker\n$/);
      await broker.stop();
      await migrated(there, source, moved);
      await migrated(back, moved, returned);
      for (const [at, how] of [[moved, other], [returned, kind]] as const) {
        broker.configure(configuration(how, at));
        const from = broker.lines.length;
        await broker.startAgain();
        await checkSessions(broker.port);
        await checkChannels(broker.port);
        assert.deepEqual(said(broker, from), []);
        await broker.stop();
      }
      // The source has stayed what it was, sessions included.
      broker.configure(configuration(kind));
      await broker.startAgain();
      await checkSessions(broker.port);
      await checkChannels(broker.port);
    }));
}

Deno.test("Z2 a directory copied after a kill starts elsewhere, lock files and all", () =>
  withPlace(async (place) => {
    const kept = `${place.directory}/kept`;
    Deno.mkdirSync(kept);
    const both = (at: string): (place: Place) => string => (place) =>
      configurationText(
        { ...place, database: `${at}/broker.db` },
        { channels: CHANNELS.replace("type: latest", "type: latest\n  storage: ram") },
      ).replace(
        "      store:\n",
        `      ram: {type: memory, snapshot_dir: ${at}}\n      store:\n`,
      );
    await using broker = await BrokerProcess.start(both(kept), place);
    await live(broker.port);
    await broker.stop();
    await broker.startAgain();
    await broker.kill();
    const copy = `${place.directory}/copy`;
    Deno.mkdirSync(copy);
    for (const { name } of Deno.readDirSync(kept)) {
      Deno.copyFileSync(`${kept}/${name}`, `${copy}/${name}`);
    }
    const names = [...Deno.readDirSync(copy)].map(({ name }) => name);
    assert.ok(names.includes("saguin.lock") && names.includes("broker.db.lock"), names.join(" "));
    broker.configure(both(copy));
    await broker.startAgain();
    await checkSessions(broker.port);
    await checkChannels(broker.port);
  }));
