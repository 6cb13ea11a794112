/** Storage on real mounts, each in a mount namespace of its own. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { WireClient } from "../support/wire.ts";

/** The command line of a broker that sees `path` as a mount. */
function mounted(path: string, mode: "ro" | "rw"): string[] {
  const script = `mount --bind -o ${mode} "$0" "$0" && exec "$@"`;
  const root = Deno.uid() === 0 ? [] : ["--map-root-user"];
  return ["unshare", ...root, "--mount", "sh", "-c", script, path, executable()];
}

Deno.test("a database file that is a mount of its own is refused, and its folder is not", async () => {
  await using broker = await BrokerProcess.start(
    configurationText,
    undefined,
    (at) => mounted(at, "rw"),
  );
  await broker.stop();
  assert.deepEqual(broker.lines.filter((line) => line.includes("database file")), []);
  const before = Deno.readFileSync(broker.database);
  const [program, ...args] = mounted(broker.database, "rw");
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args: [...args, "-c", `${broker.directory}/saguin.yaml`],
    signal: AbortSignal.timeout(60_000),
  }).output();
  const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assert.match(`${code} ${said}`, /^1 .*only the database file is mounted.*mount its folder/s);
  assert.deepEqual(Deno.readFileSync(broker.database), before);
});

for (
  const [provider, end] of [["sqlite", "stop"], ["sqlite", "kill"], ["memory", "stop"]] as const
) {
  Deno.test(`a backup on a read-only medium is checked and moved: ${provider} after a ${end}`, async () => {
    await using broker = await BrokerProcess.start((place) => {
      const snapshotDir = `${place.directory}/data`;
      Deno.mkdirSync(snapshotDir);
      return configurationText(
        { ...place, database: `${snapshotDir}/b.db` },
        { provider, snapshotDir, channels: "log: {type: append}" },
      );
    });
    const data = `${broker.directory}/data`;
    const run = async (...args: string[]) => {
      const [program, ...before] = mounted(data, "ro");
      const { code, stdout, stderr } = await new Deno.Command(program, {
        args: [...before, ...args],
      }).output();
      return `${code} ${new TextDecoder().decode(stdout)}${new TextDecoder().decode(stderr)}`;
    };
    const [flag, from] = provider === "sqlite"
      ? ["--sqlite-to-snapshots", `${data}/b.db`]
      : ["--snapshots-to-sqlite", data];
    const into = `${broker.directory}/moved`;
    using client = await WireClient.connected(broker.port);
    await published(client, "log/a", "x");
    assert.match(await run(flag, from, into), /^1 .*held by another broker/);
    await broker[end]();
    if (end === "kill") { for (const suffix of ["-shm", ".lock"]) Deno.removeSync(from + suffix); }
    assert.match(await run("--check-storage", from), /^0 .*: ok.* 1 entry/);
    assert.match(await run(flag, from, into), /^0 /);
    assert.match(await run("--check-storage", into), /^0 .*: ok.* 1 entry/);
  });
}

Deno.test("--passwd adds and deletes a user in a file that is a mount of its own", async () => {
  const file = Deno.makeTempFileSync();
  const passwd = async (...args: string[]) => {
    const [program, ...before] = mounted(file, "rw");
    const command = new Deno.Command(program, { args: [...before, "--passwd", ...args] });
    assert.equal((await command.output()).code, 0);
    return Deno.readTextFileSync(file);
  };
  try {
    Deno.writeTextFileSync(file, "# users\n");
    assert.match(await passwd("add", file, "ann", "secret"), /^# users\nann:\S+\n$/);
    await passwd("add", file, "bob", "secret");
    assert.match(await passwd("delete", file, "ann"), /^# users\nbob:\S+\n$/);
  } finally {
    Deno.removeSync(file);
  }
});

Deno.test("a host name binds each of its addresses that this machine has", async () => {
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        listen: `tcp: {address: "gateway:${place.port}", allow_anonymous: true}`,
      }),
    undefined,
    (directory) => {
      // 192.0.2.1 is reserved for documentation, so no machine has that address.
      const addresses = ["192.0.2.1", "127.0.0.2", "127.0.0.1"];
      Deno.writeTextFileSync(`${directory}/hosts`, addresses.map((a) => `${a} gateway\n`).join(""));
      const script = 'mount --bind "$0" /etc/hosts && exec "$@"';
      const namespace = ["unshare", "--map-root-user", "--mount"];
      return [...namespace, "sh", "-c", script, `${directory}/hosts`, executable()];
    },
  );
  for (const host of ["127.0.0.1", "127.0.0.2"]) {
    using client = await WireClient.open(broker.port, 5, host);
    await client.connect();
    await client.expectConnack();
  }
  await broker.line(/level=WARN .*cannot listen on a further address.* address=192.0.2.1:/);
  assert.equal((await broker.stop()).code, 0);
});

Deno.test("a disk that is full, or fills up during a backup, is left without a file", async () => {
  await using disk = await SmallDisk.mount("24m");
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "log: {type: append}" })
  );
  using client = await WireClient.connected(broker.port);
  for (let n = 0; n < 36; n++) await published(client, "log/a", "x".repeat(500_000));
  const target = `${disk.path}/copy.db`;
  const inside = async (...words: string[]) => {
    const [program, ...before] = disk.command(words[0]);
    const { stdout, stderr } = await new Deno.Command(program, {
      args: [...before, ...words.slice(1)],
    }).output();
    return new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  };
  const fillsUp = `
    import { backUp } from "${import.meta.resolve("../../src/storage/backup/copy.ts")}";
    const copied = (bytes) =>
      bytes > 0 || Deno.writeFileSync("${disk.path}/other", new Uint8Array(12e6));
    await backUp("${broker.database}", "${target}", { copied, checking() {} });`;
  assert.match(await inside(Deno.execPath(), "eval", fillsUp), /disk is full/);
  assert.match(await inside(executable(), "--backup", broker.database, target), /is too full/);
  assert.equal(await inside("ls", disk.path), "other\n");
});
