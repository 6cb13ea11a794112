/** A kill or a full disk during a save of the page leaves the old file or the new one. */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { basic } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { SmallDisk } from "../support/small_disk.ts";

async function siteWith(editsFile, command?) {
  const port = freePort();
  const broker = await BrokerProcess.start(
    (place) => {
      Deno.mkdirSync(`${place.directory}/page`, { recursive: true });
      Deno.writeTextFileSync(`${place.directory}/operators`, `ada:${cheapHash("secret")}:all\n`);
      return configurationText(place, {
        broker: `operations: {actions: true, password_file: operators, edits_file: ${editsFile}, ` +
          `listen: {tcp: {address: 127.0.0.1:${port}}}}`,
      });
    },
    undefined,
    command,
  );
  const ask = async (request) => {
    const headers = { "content-type": "application/json", ...basic("ada", "secret") };
    const url = `http://127.0.0.1:${port}/v1/operations/edits`;
    return await (await fetch(url, { headers, ...request })).json();
  };
  return Object.assign(broker, {
    save: (table) =>
      ask({
        method: "POST",
        body: JSON.stringify({ change: "add-route", route: { filter: `${table}/#`, table } }),
      }),
    tables: async () => (await ask({})).tables.map(({ table }) => table),
  });
}

Deno.test("a save is answered after its write, sync, rename and sync, and survives a kill at each", async () => {
  await using site = await siteWith("page/edits.yaml");
  const folder = `${site.directory}/page`;
  await site.save("old");
  await site.kill();
  for (
    const [calls, path] of [
      ["write", `${folder}/edits.yaml.tmp`],
      ["fsync", `${folder}/edits.yaml.tmp`],
      ["?rename,renameat,renameat2", `${folder}/edits.yaml.tmp`],
      ["fsync", folder],
    ]
  ) {
    const kill = ["-P", path, "-e", `trace=${calls}`, "-e", `inject=${calls}:signal=KILL`];
    site.command = ["strace", "-Df", "-o", "/dev/null", ...kill, executable()];
    await site.startAgain();
    assert.deepEqual(await site.tables(), ["old"]);
    await assert.rejects(site.save("new"), TypeError, `answered without ${calls} of ${path}`);
    assert.equal((await site.ended).signal, "SIGKILL");
  }
  site.command = undefined;
  await site.startAgain();
  assert.deepEqual(await site.tables(), ["old", "new"]);
  assert.deepEqual([...Deno.readDirSync(folder)].map(({ name }) => name), ["edits.yaml"]);
});

Deno.test("a save on a full disk is refused, and works once there is room", async () => {
  await using disk = await SmallDisk.mount("1m");
  await using site = await siteWith(`${disk.path}/edits.yaml`, () => disk.command());
  await site.save("old");
  disk.fillOnce();
  assert.match((await site.save("new")).reason, /edits.yaml cannot be written: No space left/);
  assert.deepEqual(await site.tables(), ["old"]);
  await site.kill();
  await site.startAgain();
  assert.deepEqual(await site.tables(), ["old"]);
  disk.empty();
  await site.save("new");
  assert.deepEqual(await site.tables(), ["old", "new"]);
});
