/** Storage on real mounts, each in a mount namespace of its own. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

/** The command line of a broker that sees `path` as a mount. */
function mounted(path: string, mode: "ro" | "rw"): string[] {
  const script = `mount --bind -o ${mode} "$0" "$0" && exec "$@"`;
  const root = Deno.uid() === 0 ? [] : ["--map-root-user"];
  return ["unshare", ...root, "--mount", "sh", "-c", script, path, executable()];
}

Deno.test("M6 a database file that is a mount of its own is warned of, and its folder is not", async () => {
  await using broker = await BrokerProcess.start(
    configurationText,
    undefined,
    (at) => mounted(at, "rw"),
  );
  await broker.stop();
  assert.deepEqual(broker.lines.filter((line) => line.includes("a database file")), []);
  broker.command = mounted(broker.database, "rw");
  await broker.startAgain();
  await broker.line(/level=WARN .*a database file is a mount of its own/);
});

for (
  const [provider, end] of [["sqlite", "stop"], ["sqlite", "kill"], ["memory", "stop"]] as const
) {
  Deno.test(`M7 a backup on a read-only medium is checked and moved: ${provider} after a ${end}`, async () => {
    await using broker = await BrokerProcess.start((place) => {
      const snapshotDir = `${place.directory}/data`;
      Deno.mkdirSync(snapshotDir);
      return configurationText({ ...place, database: `${snapshotDir}/b.db` }, {
        provider,
        snapshotDir,
        channels: "log: {type: append}",
      });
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
