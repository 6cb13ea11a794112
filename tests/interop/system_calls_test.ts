/**
 * What only a power cut or a race would show, read off the order of a broker's system calls: a file is on
 * the disk before it has its name, a name before anything leans on it, a socket private from its birth.
 */
import assert from "node:assert/strict";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  executable,
  type Place,
} from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const CALLS = "fsync,fdatasync,?rename,renameat,renameat2,umask,bind";
const LOG = "log: {type: append, filter: log/#}";

function traced(config: (place: Place) => BrokerOptions): Promise<BrokerProcess> {
  return BrokerProcess.start(
    (place) => configurationText(place, config(place)),
    undefined,
    // With -D the broker stays the child, and gets the test's signals.
    (
      directory,
    ) => ["strace", "-Dfy", "-e", `trace=${CALLS}`, "-o", `${directory}/calls`, executable()],
  );
}

/** The calls so far, one a line, with "." for the broker's directory. */
function calls({ directory }: BrokerProcess): string {
  return Deno.readTextFileSync(`${directory}/calls`).replaceAll(directory, ".");
}

/** How many worker threads the broker has. */
function workers({ pid }: BrokerProcess): number {
  const { stdout } = new Deno.Command("sh", { args: ["-c", `cat /proc/${pid}/task/*/comm`] })
    .outputSync();
  return new Set(new TextDecoder().decode(stdout).match(/^worker-\d+/gm)).size;
}

/** `name` came into `directory` by a rename, with the file synced before it and the directory after. */
function assertReplacedDurably(seen: string, directory: string, name: string): void {
  const renamed = new RegExp(`rename[^"]*"([^"]+)".*"${directory}/${name}"`).exec(seen);
  assert.ok(renamed !== null, seen);
  assert.match(seen.slice(0, renamed.index), new RegExp(`fsync\\(\\d+<${renamed[1]}>`));
  assert.match(seen.slice(renamed.index), new RegExp(`fsync\\(\\d+<${directory}>`));
}

Deno.test("the pid file and a snapshot are synced before they get their names, their folders after", async () => {
  await using broker = await traced(({ directory }) => {
    for (const folder of ["pid", "snapshots"]) Deno.mkdirSync(`${directory}/${folder}`);
    return {
      provider: "memory",
      snapshotDir: `${directory}/snapshots`,
      broker: `pid_file: ${directory}/pid/saguin.pid`,
      channels: LOG,
    };
  });
  using client = await WireClient.connected(broker.port);
  await published(client, "log/a", "1");
  await broker.stop();
  assertReplacedDurably(calls(broker), "./pid", "saguin.pid");
  assertReplacedDurably(calls(broker), "./snapshots", '[^"]+');
});

Deno.test("a checkpoint syncs the database file, under load and at the stop", async () => {
  await using broker = await traced(() => ({ channels: LOG }));
  const file = broker.database.replace(broker.directory, ".");
  const syncs = () => calls(broker).split(`<${file}>`).length;
  using client = await WireClient.connected(broker.port);
  const atStart = syncs();
  // SQLite syncs only after a copy that has caught up, so the load ends when the checkpointer starts.
  for (let i = 0, before = workers(broker); workers(broker) === before; i++) {
    assert.ok(i < 40, "no checkpointer was started");
    await published(client, "log/a", "x".repeat(900_000));
  }
  await until("the checkpointer's sync", () => syncs() > atStart);
  await broker.stop();

  await broker.startAgain();
  using again = await WireClient.connected(broker.port);
  await published(again, "log/a", "1");
  const beforeStop = syncs();
  await broker.stop();
  assert.ok(syncs() > beforeStop, "the log was removed and the file not synced");
});

Deno.test("a Unix socket is bound under a private mask, and the mask is put back", async () => {
  await using broker = await traced(({ directory, port }) => ({
    listen: `tcp: {address: "127.0.0.1:${port}"}\nunix: {path: ${directory}/s}`,
  }));
  const [before, after] = calls(broker).split('sun_path="./s"').map((part) =>
    [...part.matchAll(/umask\((\d+)/g)].map(([, mask]) => parseInt(mask, 8))
  );
  assert.equal(before.at(-1), 0o177);
  assert.equal(after.at(-1), Deno.umask());
});
