/** Where operators put a broker's files, and how they start and stop it. */
import assert from "node:assert/strict";
import { readArguments } from "../../src/cli/arguments.ts";
import { replaceFile } from "../../src/platform/files.ts";
import {
  channelFile,
  MANIFEST_FILE,
  temporaryFile,
} from "../../src/storage/snapshot/files/file_names.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  type Place,
  runToEnd,
  temporaryPlace,
} from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { openDatabase } from "../support/database.ts";

const LOG = "log: {type: append}";
const onDisk = (place: Place) => configurationText(place, { channels: LOG });
const inMemory = (channels: string) => (place: Place) =>
  configurationText(place, { provider: "memory", snapshotDir: place.directory, channels });

async function store(broker: BrokerProcess): Promise<void> {
  using client = await WireClient.connected(broker.port);
  await published(client, "log/a", "kept");
}

async function assertKept(broker: BrokerProcess): Promise<void> {
  using client = await WireClient.connected(broker.port);
  await subscribed(client, "log/#");
  await taken(client, "log/a", "kept");
}

Deno.test("further signals while snapshots are written lose nothing, and are told how far the stop is", async () => {
  await using broker = await BrokerProcess.start(inMemory(`${LOG}\nslow: {type: append}`));
  await store(broker);
  // The broker cannot open this file before somebody reads it, so the stop stands still there.
  const fifo = `${broker.directory}/${temporaryFile(channelFile("slow"))}`;
  await new Deno.Command("mkfifo", { args: [fifo] }).output();
  broker.signal("SIGTERM");
  await until(
    "the manifest",
    () => [...Deno.readDirSync(broker.directory)].some(({ name }) => name === MANIFEST_FILE),
  );
  broker.signal("SIGINT");
  await broker.line(
    /the stop goes on.* step="writing snapshots" provider=store written=\d+ stores=6/,
  );
  await new Deno.Command("cat", { args: [fifo] }).output();
  await broker.ended;
  await broker.line(/the broker has stopped/);
  await broker.startAgain();
  await assertKept(broker);
});

Deno.test("M4 a database behind a link is served, and is locked under both names", async () => {
  await using broker = await BrokerProcess.start(onDisk);
  await store(broker);
  await broker.stop();
  const real = `${broker.directory}/real.db`;
  Deno.renameSync(broker.database, real);
  Deno.symlinkSync("real.db", broker.database);
  await broker.startAgain();
  await assertKept(broker);
  await assert.rejects(
    BrokerProcess.start((place) => onDisk({ ...place, database: real })),
    /held by another broker/,
  );
  const moved = await runToEnd(["--sqlite-to-snapshots", broker.database, `${broker.directory}/s`]);
  assert.match(moved.stderr, /held by another broker/);
});

Deno.test("missing folders are named by a check and made by a start", async () => {
  const place = temporaryPlace();
  const at = place.directory;
  // A socket's path has about a hundred bytes at most.
  const short = Deno.makeTempDirSync();
  const text = configurationText(
    { ...place, database: `${at}/a/data/b.db` },
    {
      broker: `pid_file: ${at}/pid/p\noperations: {listen: {unix: {path: ${short}/run/o}}}`,
      channels: "kept: {type: append, storage: kept}",
    },
  ).replace("providers:", `providers:\n      kept: {type: memory, snapshot_dir: ${at}/snap}`);
  Deno.writeTextFileSync(`${at}/c.yaml`, text);
  const { code, stderr } = await runToEnd(["--check-config", `${at}/c.yaml`]);
  const folders = [`${at}/pid`, `${short}/run`, `${at}/snap`, `${at}/a/data`];
  assert.deepEqual([code, stderr.match(/(?<=needs the folder )[^,]+/g)], [0, folders]);
  assert.equal([...Deno.readDirSync(at)].length, 1, "a check makes nothing");
  await using _broker = await BrokerProcess.start(() => text, place);
  const open = 0o755 & ~Deno.umask();
  assert.deepEqual(folders.map((each) => Deno.statSync(each).mode! & 0o777), [
    open,
    open,
    0o700,
    0o700,
  ]);
  Deno.removeSync(short, { recursive: true });
});

Deno.test("what a killed process of the same id left beside a file is no obstacle", () => {
  const path = `${temporaryPlace().directory}/pid`;
  Deno.writeTextFileSync(`${path}.${Deno.pid}.tmp`, "a longer leftover");
  replaceFile(path, Uint8Array.of(1));
  assert.deepEqual(Deno.readFileSync(path), Uint8Array.of(1));
});

Deno.test("a channel that was left out for one run is back without an alarm", async () => {
  await using broker = await BrokerProcess.start(inMemory(LOG));
  await store(broker);
  for (const channels of ["other: {type: append}", LOG]) {
    await broker.stop();
    broker.configure(inMemory(channels));
    await broker.startAgain();
  }
  await assertKept(broker);
  await broker.line(/level=INFO .*not configured in the last run.* channels=log/);
  assert.deepEqual(broker.lines.filter((line) => line.includes("is lost")), []);
  assert.match((await runToEnd(["--check-storage", broker.directory])).stderr, /was left out/);
});

Deno.test("channels that keep nothing are named, though sessions are kept", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "log: {type: append, storage: ram}" })
      .replace("providers:", "providers:\n      ram: {type: memory, snapshot_dir: none}")
  );
  await broker.line(/level=WARN .*all channels are emptied at a stop.* names=log/);
});

Deno.test("a position past its channel's end is told, and its reader misses nothing new", async () => {
  await using broker = await BrokerProcess.start(onDisk);
  const connect = () =>
    WireClient.connected(broker.port, { level: 4, clientId: "r", cleanStart: false });
  using before = await connect();
  await subscribed(before, "log/#");
  await left(before);
  await broker.stop();
  {
    using database = openDatabase(broker.database);
    database.exec("UPDATE positions SET offset = 50 WHERE channel = 'log'");
  }
  await broker.startAgain();
  await broker.line(/level=WARN .*past the end.* channel=log reader=mqtt:r position=50 end=1/);
  await store(broker);
  using after = await connect();
  await taken(after, "log/a", "kept");
});

Deno.test("a switch may stand between a command and its file", () => {
  assert.deepEqual(readArguments(["--check-config", "--output", "f"]), {
    kind: "check-config",
    file: "f",
    output: true,
  });
  assert.deepEqual(
    readArguments(["-route", "-json", "f", "t"]),
    readArguments(["--route", "f", "t", "--json"]),
  );
});

const UNIT = Deno.readTextFileSync(
  new URL("../../packaging/systemd/saguin.service", import.meta.url),
);
const setting = (key: string) => new RegExp(`^${key}=(.*)`, "m").exec(UNIT)?.[1] ?? "";

Deno.test("the unit's reload right after its start does not end the broker", async () => {
  await using broker = await BrokerProcess.start(onDisk);
  await broker.stop();
  const here = (key: string) => setting(key).replaceAll("/run/saguin", broker.directory);
  broker.command = [executable(), ...here("ExecStart").split(" ").slice(3)];
  broker.launch();
  await new Deno.Command("sh", {
    args: ["-c", here("ExecReload").replaceAll("$$", "$")],
    env: { MAINPID: String(broker.pid) },
  }).output();
  await broker.line(/msg="reloaded/);
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
});

Deno.test("the unit starts after the time is set, and may write where the examples do", () => {
  assert.ok(setting("After").split(" ").includes("time-set.target"));
  const writable = [
    `/run/${setting("RuntimeDirectory")}/`,
    `/var/lib/${setting("StateDirectory")}/`,
  ];
  const fixtures = new URL("../../fixtures/", import.meta.url);
  const paths = [...Deno.readDirSync(fixtures)].filter(({ name }) => name.endsWith(".yaml"))
    .flatMap(({ name }) =>
      Deno.readTextFileSync(new URL(name, fixtures)).match(
        /(?<= (path|file_path|snapshot_dir|pid_file): )(?!.*for a trial)\/\S+/g,
      ) ?? []
    );
  assert.ok(paths.length > 0);
  assert.deepEqual(paths.filter((path) => !writable.some((each) => path.startsWith(each))), []);
});
