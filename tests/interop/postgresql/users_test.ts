import assert from "node:assert/strict";
import { UserSite } from "../../auth/users/site.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { health } from "./support/plant.ts";
import { PASSWORD, serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("G3.10 users move into PostgreSQL and back, and a standby takes over with the latest ones", async () => {
  await using old = await UserSite.open();
  for (const name of ["AA:BB:CC:00:11:22", "removed", "disabled"]) await old.add(name, "sensor");
  await old.broker.stop();
  const schema = server.schema();
  const passwordFile = `${old.broker.directory}/password`;
  Deno.writeTextFileSync(passwordFile, PASSWORD);
  const moved = await runToEnd([
    ...["--sqlite-to-postgresql", old.broker.database, server.url.replace(`:${PASSWORD}`, "")],
    ...["--schema", schema, "--password-file", passwordFile],
  ]);
  assert.equal(moved.code, 0, moved.stderr);

  const options = { url: server.url, providerKeys: `schema: ${schema}`, broker: "standby: true" };
  const serves = async (site: UserSite) => await health(site) === "200 ok";
  await using one = await UserSite.open(options, serves);
  await using two = await UserSite.open(
    options,
    async (site) => await health(site) === "503 standby",
  );
  await one.add("Zoë 100%/\\", "panel");
  await one.post("remove", "removed");
  await one.post("disable", "disabled");
  const { rows } = (await one.ask("/v1/users")).body;
  const explained = await runToEnd(["--acl", two.broker.configurationPath, "Zoë 100%/\\"]);
  assert.match(explained.stdout, /panel +topic/, explained.stderr);
  await one.broker.kill();
  await until("the standby to serve", () => serves(two), 60_000);
  assert.deepEqual((await two.ask("/v1/users")).body.rows, rows);
  const names = ["AA:BB:CC:00:11:22", "Zoë 100%/\\", "removed", "disabled"];
  assert.deepEqual(await Promise.all(names.map((name) => two.code(name))), [0, 0, 0x86, 0x86]);
  await two.broker.stop();
  assert.deepEqual(await findingsIn(server, schema), []);

  const file = `${old.broker.directory}/back.db`;
  const commands = [
    ["--postgresql-to-sqlite", server.url, file, "--schema", schema],
    ["--restore", file, old.broker.database],
  ];
  for (const command of commands) {
    const { code, stdout, stderr } = await runToEnd(command);
    assert.equal(code, 0, stdout + stderr);
  }
  await old.broker.startAgain();
  assert.deepEqual((await old.ask("/v1/users")).body.rows, rows);
  assert.deepEqual(await Promise.all(names.map((name) => old.code(name))), [0, 0, 0x86, 0x86]);
});

Deno.test("PostgreSQL at its max_bytes still locks a user out", async () => {
  await using site = await UserSite.open({
    url: server.url,
    providerKeys: `schema: ${server.schema()}\nmax_bytes: 64KiB`,
    limits: "max_message_size: 8KiB\nmax_header_bytes: 8KiB",
  });
  await site.fill();
  assert.deepEqual(await site.lockOutSome(), await site.names("filter=nnnn+disabled"));
});
