/** A broker whose working directory is deleted or moved while it runs. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { BACKUP_WORKER } from "../../src/storage/backup/names.ts";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { serverCases } from "../support/certificate_cases.ts";
import { published } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { ShellBroker, typed } from "../support/shell_broker.ts";
import { recordingServer } from "../support/tls_server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("M47 the broker outlives its working directory, and relative paths keep their meaning", async () => {
  const { directory, port } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const write = (name: string, text: string) =>
    Deno.writeTextFileSync(`${directory}/${name}`, text);
  const configure = (level: string) =>
    write(
      "etc/saguin.yaml",
      `broker: {log_level: ${level}, pid_file: pid}\nchannels: [!include more.yaml]\n`,
    );
  for (const folder of ["unpacked", "etc"]) Deno.mkdirSync(`${directory}/${folder}`);
  configure("info");
  write("etc/more.yaml", "events: {type: append}\n");
  write("secret", "first");
  const http = freePort();
  await using broker = await ShellBroker.start(
    `${executable()} -c ../etc/saguin.yaml --ready-file ../ready`,
    {
      cwd: `${directory}/unpacked`,
      env: {
        SAGUIN_MQTT_PORT: `${port}`,
        SAGUIN_HTTP_PORT: `${http}`,
        SAGUIN_DATA: "../data",
        SAGUIN_USER: "anna",
        SAGUIN_PASSWORD_FILE: "../secret",
      },
    },
  );
  Deno.removeSync(`${directory}/unpacked`);

  configure("debug");
  write("secret", "second");
  broker.signal("SIGHUP");
  await broker.prints(/reloaded/);
  assert.match(broker.output, /msg="reloaded;.* file=\.\.\/etc\/saguin\.yaml$/m);
  await broker.prints(/msg="log level" from=info to=debug/);
  using client = await WireClient.connected(port, { userName: "anna", password: "second" });

  // A checkpoint needs a new thread.
  const size = () => Deno.statSync(`${directory}/data/saguin.db`).size;
  await until(
    "a checkpoint",
    async () => {
      await published(client, "events/camera", "x".repeat(250_000));
      return size() > 1_000_000;
    },
    60_000,
    1,
  );
  const headers = { authorization: `Basic ${btoa("anna:second")}` };
  const me = await (await fetch(`http://127.0.0.1:${http}/v1/operations/me`, { headers })).json();
  assert.equal(me.files.configuration, `${directory}/etc/saguin.yaml`);

  assert.deepEqual(["ready", "etc/pid"].map((name) => existsSync(`${directory}/${name}`)), [
    true,
    true,
  ]);
  assert.equal(await broker.end(), 0);
  assert.deepEqual(["ready", "etc/pid"].map((name) => existsSync(`${directory}/${name}`)), [
    false,
    false,
  ]);
  assert.doesNotMatch(broker.output, /level=ERROR|waits for a restart/);
});

Deno.test("M47 relative paths follow a working directory that is moved", async () => {
  const { directory, port } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const configure = (folder: string, level: string) =>
    Deno.writeTextFileSync(`${directory}/${folder}/saguin.yaml`, `broker: {log_level: ${level}}\n`);
  for (const folder of ["first", "other"]) Deno.mkdirSync(`${directory}/${folder}`);
  configure("first", "info");
  await using broker = await ShellBroker.start(
    `${executable()} -c saguin.yaml --ready-file ready`,
    {
      cwd: `${directory}/first`,
      env: {
        SAGUIN_MQTT_PORT: `${port}`,
        SAGUIN_HTTP_PORT: `${freePort()}`,
        SAGUIN_DATA: `${directory}/data`,
      },
    },
  );
  Deno.renameSync(`${directory}/first`, `${directory}/other/second`);
  // A new folder under the old name is not the broker's.
  Deno.mkdirSync(`${directory}/first`);
  configure("first", "warn");
  configure("other/second", "debug");

  broker.signal("SIGHUP");
  await broker.prints(/msg="log level"/);
  assert.match(broker.output, /msg="log level" from=info to=debug/);
  assert.ok(existsSync(`${directory}/other/second/ready`));
  assert.equal(await broker.end(), 0);
  assert.ok(!existsSync(`${directory}/other/second/ready`));
});

Deno.test("M47 the runtime finds a relative NODE_EXTRA_CA_CERTS", async () => {
  const { directory, port } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const [{ presented, trusted }] = serverCases().filter(({ refused, host }) => !refused && !host);
  await using server = await recordingServer(presented, { postgresql: true });
  Deno.writeTextFileSync(`${directory}/roots.pem`, trusted);
  const url = `postgresql://saguin@localhost:${server.port}/plant?sslmode=verify-full`;
  Deno.writeTextFileSync(
    `${directory}/saguin.yaml`,
    `broker: {storage: {providers: {disk: {type: postgresql, url: "${url}"}}}}\n`,
  );
  // The portable executable hides NODE_* from the runtime, so this always runs from source.
  const fromSource = fileURLToPath(new URL("../../bin/saguin", import.meta.url));
  // The server refuses every login that it hears, and so the start.
  const { output } = await typed(`${fromSource} -c saguin.yaml`, {
    cwd: directory,
    env: {
      SAGUIN_MQTT_PORT: `${port}`,
      SAGUIN_HTTP_PORT: `${freePort()}`,
      NODE_EXTRA_CA_CERTS: "roots.pem",
    },
  });
  assert.ok(server.heard.some((text) => text.includes("saguin")), output);
});

Deno.test("M47 a thread starts in a working directory that was deleted a moment before", async () => {
  const directory = Deno.makeTempDirSync();
  const script = `
    Deno.removeSync(Deno.cwd());
    const thread = new Worker("${new URL("../../worker.ts", import.meta.url)}", {
      type: "module",
      name: "${BACKUP_WORKER}",
    });
    thread.onmessage = () => Deno.exit(0);
    // Any answer will do, here that the database is missing.
    const flag = new Int32Array(new SharedArrayBuffer(4));
    const [database, target] = ["${directory}/a.db", "${directory}/b.db"];
    thread.postMessage({ database, target, cancelled: flag, collect: flag });`;
  const config = fileURLToPath(new URL("../../deno.json", import.meta.url));
  const { code, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--config", config, script],
    cwd: directory,
  }).output();
  assert.equal(code, 0, new TextDecoder().decode(stderr));
});

Deno.test("M47 a relative TMPDIR follows the working directory, and outlasts it", async () => {
  const directory = Deno.realPathSync(Deno.makeTempDirSync());
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  Deno.mkdirSync(`${directory}/first/run`, { recursive: true });
  Deno.mkdirSync(`${directory}/first/tmp`);
  const platform = new URL("../../src/platform", import.meta.url);
  const script = `
    import { rememberStartFolder } from "${platform}/start_folder.ts";
    import { temporaryFolder } from "${platform}/temporary_folder.ts";
    rememberStartFolder();
    console.log(temporaryFolder());
    Deno.renameSync("${directory}/first", "${directory}/second");
    console.log(temporaryFolder());
    Deno.removeSync("${directory}/second/run");
    console.log(temporaryFolder());`;
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-config", script],
    cwd: `${directory}/first/run`,
    env: { TMPDIR: "../tmp" },
    stderr: "inherit",
  }).output();
  assert.deepEqual(
    new TextDecoder().decode(stdout).trim().split("\n"),
    ["first", "second", "second"].map((name) => `${directory}/${name}/tmp`),
  );
});
