import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import {
  BrokerProcess,
  configurationText,
  executable,
  temporaryPlace,
} from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("the broker and the commands for storage work behind links", async () => {
  const place = temporaryPlace();
  const [data, disk] = ["data", "disk"].map((name) => `${place.directory}/${name}`);
  Deno.mkdirSync(disk);
  Deno.symlinkSync("disk", data);
  const database = `${data}/broker.db`;
  const options = {
    channels: "log: {type: append}",
    ingest: "routes: [{filter: log/#, table: readings}]",
    providerKeys: `backup_dir: ${data}/backups\nbackup_interval: 1s`,
  };
  const text = () => configurationText({ ...place, database }, options);
  await using broker = await BrokerProcess.start(text, place);
  const saguin = (...args) =>
    execFileSync(executable(), args, {
      encoding: "utf8",
      stdio: "pipe",
      env: { ...Deno.env.toObject(), TMPDIR: data },
    });
  using client = await WireClient.connected(broker.port);
  await published(client, "log/a", "21.5");
  await broker.line(/made a backup.*\/data\/backups\//);
  saguin("--backup", database, `${data}/copy.db`);
  assert.throws(() => saguin("--restore", `${data}/copy.db`, database), /data\/broker\.db/);
  await broker.restart("kill");
  await broker.stop();
  assert.deepEqual(broker.lines.filter((line) => /\/disk\/|unable to open/.test(line)), []);
  saguin("--check-config", broker.configurationPath, "--strict");

  Deno.symlinkSync(`${data}/restored.db`, `${data}/link.db`);
  saguin("--restore", `${data}/copy.db`, `${data}/link.db`);
  assert.ok(existsSync(`${disk}/restored.db`));
  saguin("--check-storage", `${data}/link.db`);
  saguin("--salvage", `${data}/link.db`, `${data}/salvaged.db`);
  saguin("--sqlite-to-snapshots", `${data}/salvaged.db`, `${data}/snapshots`);
  saguin("--snapshots-to-sqlite", `${data}/snapshots`, `${data}/moved.db`);
  assert.match(saguin("--export", `${data}/moved.db`, "--channel", "log"), /21\.5/);
});
