/**
 * Lets a release store the files that every later one must open. Run it before a schema or a format changes:
 *
 *     deno run -A tests/upgrade/make_fixtures.ts EXECUTABLE fixtures/stored/schema-21
 *
 * The folder is named after the release's SQLite schema. It also gets a dump of PostgreSQL, for which a
 * server has to be installed.
 *
 * With a number of records in place of the folder, it keeps nothing: it opens files of that size with the
 * broker of this clone, looks for everything in them, and prints how long the starts took.
 */
import { gzipSync } from "node:zlib";
import { processorSeconds } from "../../bench/support/measure.ts";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump, storedIn } from "../interop/postgresql/support/stored.ts";
import { BrokerProcess, temporaryPlace } from "../support/broker_process.ts";
import { Contents, KINDS, RELEASES } from "./contents.ts";

const [release, target] = Deno.args;
if (target === undefined) throw new Error("usage: make_fixtures.ts EXECUTABLE FOLDER|RECORDS");
const records = /^\d+00$/.test(target) ? Number(target) : undefined;
const schema = Number(/schema-(\d+)/.exec(target)?.[1] ?? RELEASES[0].schema);

async function timedStart(broker: BrokerProcess): Promise<string> {
  const began = performance.now();
  await broker.startAgain();
  return `${((performance.now() - began) / 1000).toFixed(1)} s (processor ${
    processorSeconds(broker.pid)
  } s)`;
}

for (const kind of KINDS) {
  const contents = new Contents(kind, { records, schema });
  await using broker = await BrokerProcess.start(
    contents.configuration,
    temporaryPlace(),
    () => [release],
  );
  await contents.store(broker);
  if (records !== undefined) {
    broker.command = undefined;
    const first = await timedStart(broker);
    await contents.find(broker);
    await broker.stop();
    console.log(`${kind}: complete; first start ${first}, second ${await timedStart(broker)}`);
    continue;
  }
  Deno.mkdirSync(`${target}/${kind}`, { recursive: true });
  for (const { name } of Deno.readDirSync(broker.directory)) {
    if (/(\.yaml|\.passwd|\.lock.*|-shm)$/.test(name)) continue;
    const bytes = Deno.readFileSync(`${broker.directory}/${name}`);
    Deno.writeFileSync(`${target}/${kind}/${name}.gz`, gzipSync(bytes, { level: 9 }));
  }
}

// The first release had no PostgreSQL provider.
if (schema > RELEASES[0].schema) {
  await using server = await PostgresServer.start();
  const contents = new Contents("killed", { schema, postgresql: storedIn(server) });
  await using broker = await BrokerProcess.start(
    contents.configuration,
    temporaryPlace(),
    () => [release],
  );
  await contents.store(broker);
  Deno.writeFileSync(`${target}/postgresql.sql.gz`, gzipSync(await dump(server), { level: 9 }));
}
