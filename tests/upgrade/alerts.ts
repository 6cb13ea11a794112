/**
 * Alerts in every state, a changed rollup and an import. As a program, this file lets a release
 * store them, which takes the minute that the broker's own alerts wait:
 *
 *     SAGUIN_BIN=EXECUTABLE deno run -A tests/upgrade/alerts.ts fixtures/stored/schema-22-169433f4
 */
import assert from "node:assert/strict";
import { gunzipSync, gzipSync } from "node:zlib";
import { AlertSite } from "../alerts/site.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump } from "../interop/postgresql/support/stored.ts";
import { runToEnd } from "../support/broker_process.ts";
import { sleep, until } from "../support/wait.ts";
import { type Kind, KINDS, query, RELEASES } from "./contents.ts";

export const RELEASES_WITH_ALERTS = RELEASES.slice(4);

const BRIDGE = "broker/bridge/up";
const HISTORY = "time,topic,n,m\n2026-03-01T14:00:00Z,meter/a,30,300\n";

const RULES = {
  warm: { table: "plant", by: "id", value: "temp", above: -12 },
  // This period does not end while the files lie in the repository.
  leak: { table: "plant", value: "leak", equals: 1, for: "36500d" },
  silent: { table: "zigbee", silent_for: "2s" },
};

const meters = (values: string[]) => ({
  filter: "meter/#",
  table: "meters",
  columns: { n: "INTEGER", m: "INTEGER", old: "INTEGER" },
  rollups: [{ table: "meters_daily", every: "1d", values }],
});

interface StoredAt {
  /** The folder in fixtures/stored whose files the broker starts with. */
  readonly folder?: string;
  readonly server?: PostgresServer;
}

function start(kind: Kind, peer: ScriptedPeer, values: string[], { folder, server }: StoredAt) {
  peer.open = false;
  return AlertSite.start(
    { broker: true, rules: RULES },
    {
      url: server?.url,
      edit(document, directory) {
        const topics = [{ direction: "in", filter: "far/#", topic: "far/$#" }];
        const address = `tcp://127.0.0.1:${peer.port}`;
        document.bridges = {
          up: { peer: address, client_id: "up", retry_min: "100ms", retry_max: "200ms", topics },
        };
        document.ingest.routes.push(meters(values));
        if (kind === "snapshots") {
          // A memory provider has no tables, and so only the broker's own alerts.
          document.broker.storage.providers.store = { type: "memory", snapshot_dir: directory };
          delete document.ingest;
          delete document.alerts.rules;
        }
        if (folder === undefined) return;
        const from = `${import.meta.dirname}/../../fixtures/stored/${folder}/alerts-${kind}`;
        for (const { name } of Deno.readDirSync(from)) {
          const bytes = gunzipSync(Deno.readFileSync(`${from}/${name}`));
          Deno.writeFileSync(`${directory}/${name.replace(/\.gz$/, "")}`, bytes, { mode: 0o600 });
        }
      },
    },
  );
}

function becomes(site: AlertSite, alert: string, state: string, patienceMs?: number) {
  const has = async () => (await site.retained())[alert] === state;
  return until(`${alert} to be ${state}`, has, patienceMs, 200);
}

async function importHistory({ broker }: AlertSite): Promise<void> {
  assert.equal((await broker.stop()).code, 0);
  const file = `${broker.directory}/history.csv`;
  Deno.writeTextFileSync(file, HISTORY);
  const flags = ["--table", "meters", "--config", `${broker.directory}/saguin.yaml`];
  const { code, stdout, stderr } = await runToEnd(["--import", file, ...flags]);
  assert.equal(code, 0, stdout + stderr);
  await broker.startAgain();
}

function rolledUp(
  site: AlertSite,
  server: PostgresServer | undefined,
  value: string,
  expected: number,
) {
  const sql = `SELECT sum(${value}_sum) FROM meters_daily`;
  return until(`the sum ${expected} of ${value}`, async () => {
    const [sum] = (await server?.sql("saguin", sql))?.[0] ?? query(site.broker.database, sql);
    return Number(sum) === expected;
  });
}

async function storeReadings(site: AlertSite, server?: PostgresServer): Promise<void> {
  await site.publish(["meter/a", { n: 10, m: 100, old: 1 }]);
  await importHistory(site);
  await rolledUp(site, server, "n", 40);
  site.document.ingest.routes.splice(-1, 1, meters(["n", "m"]));
  await site.reload();
  await rolledUp(site, server, "m", 400);
  await site.publish(
    ["plant/a", { id: "f1", temp: -8 }],
    ["plant/retired", { id: "f2", temp: 20 }],
    ["plant/pending", { leak: 1 }],
    ["zigbee/quiet", {}],
    ["zigbee/retired", {}],
  );
  await becomes(site, "silent/zigbee/retired", "firing");
  for (const device of [{ topic: "zigbee/retired" }, { topic: "plant/retired", by: "f2" }]) {
    const request = { method: "POST", body: JSON.stringify(device) };
    const { status, body } = await site.request("../actions/dismiss-device", request);
    assert.equal(status, 200, body);
  }
}

async function store(kind: Kind, target: string, server?: PostgresServer): Promise<void> {
  using peer = new ScriptedPeer();
  await using site = await start(kind, peer, ["n", "old"], { server });
  if (kind !== "snapshots") await storeReadings(site, server);
  await becomes(site, BRIDGE, "firing", 120_000);
  await sleep(1_000);
  await site.broker[kind === "killed" ? "kill" : "stop"]();
  if (server !== undefined) {
    return Deno.writeFileSync(`${target}/alerts.sql.gz`, gzipSync(await dump(server)));
  }
  Deno.mkdirSync(`${target}/alerts-${kind}`, { recursive: true });
  for (const { name } of Deno.readDirSync(site.broker.directory)) {
    if (!/\.(db|db-wal|snapshot|manifest|sessions|broadcast)$/.test(name)) continue;
    const bytes = Deno.readFileSync(`${site.broker.directory}/${name}`);
    Deno.writeFileSync(`${target}/alerts-${kind}/${name}.gz`, gzipSync(bytes, { level: 9 }));
  }
}

/** Fails unless each stored alert goes on where it was, and the rollup and the import are whole. */
export async function findAlerts(kind: Kind, at: StoredAt): Promise<void> {
  using peer = new ScriptedPeer();
  await using site = await start(kind, peer, ["n", "m"], at);
  const ofRules = kind === "snapshots" ? [] : ["silent/zigbee/quiet", "warm/plant/a/f1"];
  const firing = Object.entries(await site.retained()).filter(([, state]) => state === "firing");
  assert.deepEqual(firing.map(([alert]) => alert).sort(), [BRIDGE, ...ofRules]);
  if (kind !== "snapshots") await findReadings(site, at.server);
  assert.equal((await site.retained())[BRIDGE], "firing");
  peer.open = true;
  await becomes(site, BRIDGE, "resolved");
  assert.equal((await site.broker.stop()).code, 0);
  const path = kind === "snapshots" ? site.broker.directory : site.broker.database;
  const { code, stdout, stderr } = await runToEnd(["--check-storage", at.server?.url ?? path]);
  assert.equal(code, 0, stdout + stderr);
}

async function findReadings(site: AlertSite, server?: PostgresServer): Promise<void> {
  // The release has finished this file, so it adds nothing.
  await importHistory(site);
  await site.publish(
    ["meter/a", { n: 2, m: 20 }],
    ["plant/a", { id: "f1", temp: -7 }],
    ["plant/a", { id: "f1", temp: -20 }],
    ["plant/pending", { leak: 0 }],
    ["zigbee/quiet", {}],
  );
  // When the quiet device fires anew, the dismissed one has been silent for a whole period too.
  const states = await until(
    "the second silence",
    async () => {
      const told: Record<string, string[]> = {};
      for (const { on, state } of await site.told()) told[on] = [...told[on] ?? [], state];
      return told["silent/zigbee/quiet"].length >= 3 && told;
    },
    undefined,
    100,
  );
  assert.deepEqual(states, {
    [BRIDGE]: ["firing"],
    "warm/plant/a/f1": ["firing", "resolved"],
    "warm/plant/retired/f2": ["firing", "resolved"],
    "silent/zigbee/quiet": ["firing", "resolved", "firing"],
    "silent/zigbee/retired": ["firing", "resolved"],
  });
  await rolledUp(site, server, "n", 42);
  await rolledUp(site, server, "m", 420);
  await rolledUp(site, server, "old", 1);
}

if (import.meta.main) {
  const [target] = Deno.args;
  await using server = await PostgresServer.start();
  await Promise.all([...KINDS.map((kind) => store(kind, target)), store("killed", target, server)]);
}
