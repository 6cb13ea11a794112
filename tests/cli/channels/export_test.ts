import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { BrokerProcess, executable } from "../../support/broker_process.ts";
import { left, published, subscribed, taken } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { HOUR, jsonLines, NOW, numbered, parsed, siteOn } from "./site.ts";

const FIXTURES = fileURLToPath(new URL("../../../fixtures/stored/", import.meta.url));

Deno.test("beside a running broker, an export is what the HTTP route answers", async () => {
  using site = siteOn("sqlite");
  const port = freePort();
  const text = site.text({
    channels: "log: {type: append}",
    broker: `http: {listen: {tcp: {address: 127.0.0.1:${port}}}}`,
  });
  const broker = await BrokerProcess.start(() => text, site.place);
  try {
    using client = await WireClient.connected(broker.port);
    const properties = { contentType: "text/x", userProperties: [["k", "1"], ["k", "2"]] as const };
    for (let n = 1; n <= 6; n++) await published(client, `log/${n % 3}`, `\0${n}`, { properties });
    const route = async (query: string) =>
      await (await fetch(`http://127.0.0.1:${port}/v1/channels/log/records?${query}`)).json();
    const { next } = await route("limit=2");
    for (const query of ["from=0", `from=${next}`, "from=1h&to=5&filter=log/1&filter=%2B/2"]) {
      const flags = [...new URLSearchParams(query)].flatMap((
        [name, value],
      ) => [`--${name}`, value]);
      const { records } = await route(query);
      assert.ok(records.length > 2);
      assert.deepEqual(parsed(await site.exports("log", ...flags)), records);
    }
    for (
      const [flags, says] of [
        [["--channel", "log", "--from", "99"], /beyond the end.*has the offsets 1 to 6/],
        [["--channel", "log", "--from", "2-00000000"], /cursor belongs to other records/],
        [["--channel", "log", "--to", "noon"], /--to must be an offset/],
        [["--channel", "$saguin/retained"], /has no channel \$saguin\/retained; it has log\n/],
      ] as const
    ) {
      const { code, stderr } = await outcomeOf(["--export", site.source, ...flags]);
      assert.equal(code, 1);
      assert.match(stderr, says);
    }

    using reader = await WireClient.connected(broker.port, {
      clientId: "meter\u202e",
      cleanStart: false,
      properties: { sessionExpiry: 600 },
    });
    await subscribed(reader, "log/#");
    await taken(reader);
    await taken(reader);
    await left(reader);
    await until("the position", async () => (await site.lists())[0].readers[0]?.position === 3);
    assert.match(
      (await outcomeOf(["--channels", site.source])).stdout,
      /^log \(append\): 6 records, 282 bytes, offsets 1 to 6, 20.* to 20.*\n {2}session meter\\u202e: position 3, 4 behind\n$/,
    );
  } finally {
    await broker.kill();
  }
});

Deno.test("an empty export says that older records may lie behind newer ones", async () => {
  using site = siteOn("sqlite");
  await site.imports(
    "log",
    jsonLines(numbered(4, (n) => ({ time: NOW - (n < 3 ? 1 : 30) * HOUR }))),
  );
  const { code, stdout, stderr } = await outcomeOf(
    ["--export", site.source, "--channel", "log", "--from", "40h", "--to", "20h"],
  );
  assert.deepEqual([code, stdout], [0, ""]);
  assert.match(stderr, /offset 1 is already later than that range; .* only by their offsets/);
});

Deno.test("S405 an export names damaged records, leaves them out and fails", async () => {
  using site = siteOn("sqlite");
  await site.imports("log", jsonLines(numbered(9)));
  const database = openDatabase(site.source);
  database.exec("UPDATE records SET payload = x'00' WHERE offset = 3");
  database.exec("DELETE FROM records WHERE offset IN (5, 6)");
  database.exec("UPDATE records SET headers = '[', checksum = NULL WHERE offset = 8");
  database.close();
  const { code, stdout, stderr } = await outcomeOf(["--export", site.source, "--channel", "log"]);
  assert.equal(code, 1);
  assert.deepEqual(parsed(stdout).map(({ offset }) => offset), [1, 2, 4, 7, 9]);
  assert.match(
    stderr,
    /offset 3 .* checksum\n.*offset 5 to 6\n.*offset 8 .* damaged\n.*incomplete/,
  );

  using memory = siteOn("memory");
  await memory.imports("log", jsonLines(numbered(9)));
  const bytes = Deno.readFileSync(`${memory.source}/log.snapshot`);
  bytes[bytes.length >> 1] ^= 1;
  Deno.writeFileSync(`${memory.source}/log.snapshot`, bytes);
  const damaged = await outcomeOf(["--export", memory.source, "--channel", "log"]);
  assert.deepEqual([damaged.code, damaged.stdout], [1, ""]);
  assert.match(damaged.stderr, /log.snapshot is damaged/);
});

Deno.test("S405 a slow pipe holds no transaction, hears of retention, and may close", async () => {
  using site = siteOn("sqlite");
  await site.imports("log", jsonLines(numbered(6_000, () => ({ payload: "x".repeat(500) }))));
  const waiting = async () => {
    const args = ["--export", site.source, "--channel", "log"];
    const child = new Deno.Command(executable(), { args, stdout: "piped", stderr: "piped" })
      .spawn();
    const reader = child.stdout.getReader();
    await reader.read();
    reader.releaseLock();
    return child;
  };
  const closed = await waiting();
  await closed.stdout.cancel();
  assert.equal(await new Response(closed.stderr).text(), "");
  assert.equal((await closed.status).code, 0);

  const slow = await waiting();
  const database = openDatabase(site.source, { timeout: 10_000 });
  database.exec(
    "DELETE FROM records WHERE offset < 5000; UPDATE channels SET floor = 5000 WHERE name = 'log'",
  );
  assert.equal(database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get()!.busy, 0);
  database.close();
  assert.match(
    (await Array.fromAsync(slow.stdout, (bytes) => new TextDecoder().decode(bytes))).join(""),
    /\{"offset":6000,.*\n$/,
  );
  assert.match(
    await new Response(slow.stderr).text(),
    /retention has deleted .* to 4999 meanwhile/,
  );
  assert.equal((await slow.status).code, 1);
});

Deno.test("the files of every release are listed and exported, and stay as they are", async () => {
  using site = siteOn("sqlite");
  for (const { name: release } of Deno.readDirSync(FIXTURES)) {
    for (const kind of ["stopped", "killed", "snapshots"]) {
      const [from, folder] = [
        `${FIXTURES}${release}/${kind}`,
        `${site.place.directory}/${release}-${kind}`,
      ];
      Deno.mkdirSync(folder);
      for (const { name } of Deno.readDirSync(from)) {
        Deno.writeFileSync(
          `${folder}/${name.slice(0, -3)}`,
          gunzipSync(Deno.readFileSync(`${from}/${name}`)),
        );
      }
      const files = () =>
        [...Deno.readDirSync(folder)].map(({ name }) =>
          `${name} ${Deno.statSync(`${folder}/${name}`).mtime!.getTime()}`
        ).sort();
      const before = files();
      const source = kind === "snapshots" ? folder : `${folder}/broker.db`;
      const { channels } = JSON.parse((await outcomeOf(["--channels", source, "--json"])).stdout);
      assert.ok(channels.find(({ name }: { name: string }) => name === "log").records > 2_000);
      for (const { name, records } of channels) {
        const { code, stdout, stderr } = await outcomeOf(["--export", source, "--channel", name]);
        assert.equal(code, 0, stderr);
        assert.equal(parsed(stdout).length, records, `${name} in ${folder}`);
      }
      assert.deepEqual(files(), before);
    }
  }
});
