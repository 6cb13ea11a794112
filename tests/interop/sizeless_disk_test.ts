/** Some network and FUSE file systems report zero blocks. A ramfs does so too. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { gunzipSync } from "node:zlib";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { ask } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";

const read = (path: string) => Deno.readFileSync(new URL(`../../${path}`, import.meta.url));

function run(disk: SmallDisk, program: string, ...words: string[]): string {
  const [first, ...rest] = disk.command(program);
  return execFileSync(first, [...rest, ...words], { encoding: "utf8" });
}

async function sizelessDisk(): Promise<SmallDisk> {
  const disk = await SmallDisk.mount("4k");
  run(disk, "mount", "-t", "ramfs", "ramfs", disk.path);
  return disk;
}

function brokerOn(disk: SmallDisk, broker?: string): Promise<BrokerProcess> {
  return BrokerProcess.start(
    (place) => configurationText({ ...place, database: `${disk.path}/broker.db` }, { broker }),
    undefined,
    () => disk.command(),
  );
}

Deno.test("the setup backs up to a disk without a size before an upgrade", async () => {
  await using disk = await sizelessDisk();
  await using broker = await brokerOn(disk);
  const step = ["--setup-step", "backup", "--config", broker.configurationPath];
  const [, copy] = /^backup \S+(before-upgrade\S+)$/m.exec(run(disk, executable(), ...step));
  assert.ok(disk.sizeOf(copy) > 0);
});

Deno.test("an old schema is upgraded on a disk without a size", async () => {
  await using disk = await sizelessDisk();
  const old = gunzipSync(read("fixtures/stored/schema-20/stopped/broker.db.gz"));
  Deno.writeFileSync(disk.outside("broker.db"), old);
  await using broker = await brokerOn(disk);
  await broker.line(/storage is being upgraded/);
});

Deno.test("a temporary file is written on a disk without a size", async () => {
  await using disk = await sizelessDisk();
  const source = import.meta.resolve("../../src/platform/temporary_file.ts");
  const code = `const { TemporaryFile } = await import("${source}");
    const file = await TemporaryFile.create("${disk.path}");
    await file.append(Uint8Array.of(4, 2));
    console.log((await file.read(0, 2)).join(""));`;
  assert.equal(run(disk, Deno.execPath(), "eval", "--no-config", code), "42\n");
});

Deno.test("the page shows no free space of a disk without a size, and no problem", async () => {
  await using disk = await sizelessDisk();
  const port = freePort();
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(
        { ...place, database: `${disk.path}/broker.db` },
        {
          broker: `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
          otherProviders: () => `usual: {type: sqlite, file_path: ${place.database}}`,
          channels: "events: {type: append, filter: events/#, storage: usual}",
        },
      ),
    undefined,
    () => disk.command(),
  );
  await broker.line(/is running/);
  const get = async (path: string) => (await ask({ hostname: "127.0.0.1", port }, path)).body;
  const free = async (name: string) =>
    JSON.parse(await get("/v1/operations/overview/providers")).rows
      .find(({ provider }) => provider === name).disk_free;
  await until("a measurement", async () => await free("usual") > 0);
  assert.equal(await free("store"), undefined);
  assert.doesNotMatch(await get("/v1/operations/overview"), /The disk of storage store/);
});

Deno.test("the launcher's script finds room short only on a disk that has a size", () => {
  const script = new TextDecoder().decode(read("packaging/launcher/launcher.sh"));
  const [definition] = /^room_is_short\(\)[^]*?^}/m.exec(script);
  const isShort = (figures: string) => {
    const args = ["-c", `df() { echo "none  ${figures} /a"; }\n${definition}\nroom_is_short /a 16`];
    return new Deno.Command("sh", { args }).outputSync().success;
  };
  // GNU's df writes the first line for such a disk, and BusyBox's the second.
  const lines = ["0  0  0  -", "0  0  0  0%", "90000  90000  0  100%", "90000  0  90000  0%"];
  assert.deepEqual(lines.map(isShort), [false, false, true, false]);
});
