/**
 * `--check-storage` and `--backup` on a database with channels, tables and rollups.
 *
 * - `peers`: their processor and wall time beside SQLite's own check and copy.
 * - `salvage`: the time and peak memory of `--salvage` with three zeroed pages, beside `--backup`.
 * - `busy`: what a backup costs a publisher of 1,000 messages a second. It fails if a publish is
 *   refused, if the copy lacks an acknowledged message, or if a killed backup leaves a file under
 *   the backup's name.
 *
 *     deno run -A bench/backup.ts --megabytes 2000 --only peers
 */
import assert from "node:assert/strict";
import { existsSync, rmSync, statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { parseArgs } from "node:util";
import { BrokerProcess, executable, runToEnd } from "../tests/support/broker_process.ts";
import { zeroPage } from "../tests/support/database.ts";
import { query } from "../tests/upgrade/contents.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { percentile } from "./support/amqp_load.ts";
import {
  alternating,
  median,
  peakMemoryOf,
  processorSecondsWithChildren,
  table,
  whole,
} from "./support/measure.ts";
import { fillSite, siteConfiguration } from "./support/site_database.ts";

const { values } = parseArgs({
  options: {
    megabytes: { type: "string" },
    only: { type: "string", default: "peers,busy,salvage" },
    rounds: { type: "string", default: "1" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(
    "bench/backup.ts [--megabytes 1000] [--only peers,busy,salvage] [--rounds 1] [--smoke]",
  );
  Deno.exit(0);
}
const megabytes = Number(values.megabytes ?? (values.smoke ? 5 : 1_000));

const HOUR_MS = 3_600_000;

await using broker = await BrokerProcess.start(siteConfiguration);
await broker.stop();
fillSite(broker.database, megabytes);
const copy = `${broker.directory}/copy.db`;
if (values.only.includes("peers")) await besidePeers();
if (values.only.includes("busy")) await besideBusyBroker();
if (values.only.includes("salvage")) await salvageBesideBackup();

async function salvageBesideBackup(): Promise<void> {
  if (values.only.includes("busy")) await broker.stop();
  const run = async (flag: string) => {
    rmSync(copy, { force: true });
    const began = performance.now();
    const child = new Deno.Command(executable(), { args: [flag, broker.database, copy] }).spawn();
    const peak = await peakMemoryOf(child);
    assert.ok((await child.status).success, `${flag} failed`);
    return [flag, ((performance.now() - began) / 1_000).toFixed(1), whole(peak / 2 ** 20)];
  };
  const backup = await run("--backup");
  const largest = "SELECT name FROM dbstat WHERE aggregate = 1 ORDER BY pgsize DESC LIMIT 3";
  for (const name of query(broker.database, largest)) zeroPage(broker.database, `${name}`);
  const size = `${whole(statSync(broker.database).size / 1e6)} MB`;
  console.log(table([size, "Wall, s", "Peak memory, MiB"], [backup, await run("--salvage")]));
}

async function besidePeers(): Promise<void> {
  const sqlite = (sql: string) => () => {
    using database = new DatabaseSync(broker.database);
    for (const row of database.prepare(sql).all()) assert.equal(row.integrity_check, "ok");
  };
  const saguin = (...args: string[]) => async () => {
    const { code, stdout, stderr } = await runToEnd(args, HOUR_MS);
    assert.ok(code === 0 && !stderr.includes("note:"), stdout + stderr);
  };
  const runs = await alternating(Number(values.rounds), [
    sqlite("PRAGMA integrity_check"),
    saguin("--check-storage", broker.database),
    sqlite(`VACUUM INTO '${copy.replaceAll("'", "''")}'`),
    saguin("--backup", broker.database, copy),
  ], async (run) => {
    const [processor, wall] = [processorSecondsWithChildren(), performance.now()];
    await run();
    const spent = [processorSecondsWithChildren() - processor, (performance.now() - wall) / 1_000];
    if (existsSync(copy)) Deno.removeSync(copy);
    return spent;
  });
  const [integrity, check, vacuum, backup] = runs.map((own) =>
    [0, 1].map((i) => median(own.map((spent) => spent[i])))
  );
  const both = vacuum.map((seconds, i) => seconds + integrity[i]);
  const row = (name: string, own: number[], peerName: string, peer: number[]) => [
    `${name} beside ${peerName}`,
    ...own.flatMap((seconds, i) => [seconds, peer[i], seconds / peer[i]].map((n) => n.toFixed(2))),
  ];
  const size = `${whole(statSync(broker.database).size / 1e6)} MB`;
  console.log(
    table(
      [size, "Processor, s", "Peer", "Ratio", "Wall, s", "Peer", "Ratio"],
      [
        row("--check-storage", check, "integrity_check", integrity),
        row("--backup", backup, "VACUUM INTO and integrity_check", both),
        row("--backup", backup, "VACUUM INTO alone", vacuum),
      ],
    ),
  );
}

async function besideBusyBroker(): Promise<void> {
  await broker.startAgain();
  using client = await WireClient.connected(broker.port, { keepAlive: 0 });
  const sentAt: number[] = [];
  const waits: number[] = [];
  let publishing = true;
  const publisher = (async () => {
    for (const began = performance.now(); publishing; await sleep(1)) {
      while (sentAt.length < performance.now() - began) {
        const packetId = sentAt.push(performance.now()) % 60_000 + 1;
        await client.publish({ topic: "log/live", payload: "x".repeat(100), qos: 1, packetId });
      }
    }
    await client.pingreq();
  })();
  const answers = (async () => {
    for (let ended = false; !ended || waits.length < sentAt.length;) {
      const answer = await client.next();
      if (answer.type === "pingresp") ended = true;
      else {
        assert.ok(answer.type === "puback" && answer.reasonCode < 0x80, "a publish was refused");
        waits.push(performance.now() - sentAt[waits.length]);
      }
    }
  })();

  const killed = new Deno.Command(executable(), { args: ["--backup", broker.database, copy] })
    .spawn();
  const written = () => statSync(`${copy}.partial`, { throwIfNoEntry: false })?.size;
  while (!written() && !existsSync(copy)) await sleep(1);
  killed.kill("SIGKILL");
  await killed.status;
  // On a loaded machine a small backup can finish before the signal arrives. It must then be whole.
  if (existsSync(copy)) {
    assert.equal((await runToEnd(["--check-storage", copy])).code, 0, "a kill left a bad backup");
    Deno.removeSync(copy);
  }

  const before = waits.length;
  const began = performance.now();
  const outcome = await runToEnd(["--backup", broker.database, copy], HOUR_MS);
  const seconds = (performance.now() - began) / 1_000;
  publishing = false;
  await Promise.all([publisher, answers]);
  assert.equal(outcome.code, 0, outcome.stderr);
  using database = new DatabaseSync(copy, { readOnly: true });
  const { n } = database.prepare("SELECT count(*) AS n FROM records WHERE channel = 'log'").get()!;
  assert.ok(Number(n) >= before, "the copy lacks acknowledged messages");

  const during = waits.slice(before);
  console.log(table(
    ["Backup, MB", "Seconds", "Publishes meanwhile", "PUBACK p99, ms", "Longest, ms"],
    [[
      whole(Deno.statSync(copy).size / 1e6),
      seconds.toFixed(1),
      whole(during.length),
      percentile(during, 0.99).toFixed(1),
      during.reduce((a, b) => Math.max(a, b), 0).toFixed(1),
    ]],
  ));
}
