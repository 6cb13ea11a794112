/** A broker whose working directory is deleted while it runs. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { ShellBroker } from "../support/shell_broker.ts";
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
  assert.match(broker.output, /msg="reloaded;.* file=\.\.\/etc\/saguin\.yaml /);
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
