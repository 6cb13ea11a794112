/** The executable without a configuration file, and `--health`. */
import assert from "node:assert/strict";
import { readArguments } from "../../src/cli/arguments.ts";
import { FLAGS, helpText, isCommand } from "../../src/cli/flags.ts";
import { configurationText, temporaryPlace } from "../support/broker_process.ts";
import { published, subscribed } from "../support/clients.ts";
import { FirstHour } from "../support/first_hour.ts";
import { listening } from "../support/listening.ts";
import { freePort } from "../support/ports.ts";
import { linkExecutable, ShellBroker, typed } from "../support/shell_broker.ts";
import { WireClient } from "../support/wire.ts";

function folder() {
  const place = temporaryPlace();
  linkExecutable(place.directory);
  return {
    ...place,
    [Symbol.dispose]: () => Deno.removeSync(place.directory, { recursive: true }),
  };
}

Deno.test("without a file, the broker keeps sessions over a kill and a reload, with the login of its variables", async () => {
  using place = folder();
  const page = freePort();
  Deno.writeTextFileSync(`${place.directory}/secret`, "hunter2\n");
  const env = { SAGUIN_HTTP_PORT: `${page}`, SAGUIN_USER: "anna", SAGUIN_PASSWORD_FILE: "secret" };
  const shell = { cwd: place.directory, env };
  const command = `./saguin -p ${place.port} --data kept`;
  const anna = {
    userName: "anna",
    password: "hunter2",
    clientId: "a",
    level: 4,
    cleanStart: false,
  };

  await using first = await ShellBroker.start(command, shell);
  assert.ok(first.output.includes(`127.0.0.1:${place.port} (this machine only, login required)`));
  assert.ok(first.output.includes(`http://127.0.0.1:${page}/`));
  assert.ok(first.output.includes(`${place.directory}/kept/saguin.db`));
  {
    using client = await WireClient.connected(place.port, anna);
    await client.publish({ topic: "t", payload: "kept", qos: 1, packetId: 1, retain: true });
    await client.expectPuback(1);
  }
  await first.end("SIGKILL");

  await using second = await ShellBroker.start(command, shell);
  assert.match(first.output, /New +there was no database at \S+kept\/saguin.db yet/);
  assert.doesNotMatch(second.output, /no database/);
  assert.match(second.output, /Recovered +1 session, 0 queued messages, 1 retained message\n/);
  const get = (login, path = "/v1/operations/config") =>
    fetch(`http://127.0.0.1:${page}${path}`, {
      headers: login ? { authorization: `Basic ${btoa(login)}` } : {},
    })
      .then(async (response) => `${response.status} ${await response.text()}`);
  assert.match(await get("anna:wrong"), /^401/);
  assert.match(await get("anna:hunter2"), /^200 (?![^]*hunter2)/);
  assert.doesNotMatch(second.output, /token=/);
  assert.match(await get(undefined, "/"), /^401/);
  assert.match(await get("anna:wrong", "/"), /^401/);
  assert.match(await get(undefined), /^401/);

  Deno.writeTextFileSync(`${place.directory}/secret`, "changed");
  second.signal("SIGHUP");
  await second.prints(/msg="log level"/);
  assert.doesNotMatch(second.output, /level=ERROR|waits for a restart|hunter2/);
  using refused = await WireClient.open(place.port, 4);
  await refused.connect(anna);
  assert.notEqual((await refused.expect("connack")).reasonCode, 0);
  using _ = await WireClient.connected(place.port, { ...anna, password: "changed" });
  assert.deepEqual(await typed("./saguin --health", shell), { code: 0, output: "ok\n" });
});

Deno.test("another port is advised if the port is taken, and not if the machine lacks the address", async () => {
  using place = folder();
  using _ = Deno.listen({ hostname: "127.0.0.1", port: place.port });
  const start = (address) =>
    typed(`./saguin -p ${place.port}`, {
      cwd: place.directory,
      env: { SAGUIN_BIND: address, SAGUIN_USER: "anna", SAGUIN_PASSWORD: "hunter2" },
    });
  const [taken, absent] = await Promise.all([start("127.0.0.1"), start("192.0.2.1")]);
  assert.deepEqual([taken.code, absent.code], [1, 1]);
  assert.match(taken.output, /-p PORT chooses another port/);
  assert.match(absent.output, /cannot listen on 192\.0\.2\.1:.*does not have that address/);
  assert.doesNotMatch(absent.output, /another port/);
});

Deno.test("--health is 0 for a broker and a standby without an operations listener, and 1 for none", async () => {
  using place = folder();
  const shell = { cwd: place.directory };
  const standby = configurationText({ ...place, port: freePort() }, { broker: "standby: true" });
  Deno.writeTextFileSync(`${place.directory}/a.yaml`, configurationText(place));
  Deno.writeTextFileSync(`${place.directory}/b.yaml`, standby);
  await using active = await ShellBroker.start("./saguin -c a.yaml", shell, /is running/);
  await using waiting = await ShellBroker.start("./saguin -c b.yaml", shell, /stands by/);
  const ofStandby = { ...shell, env: { SAGUIN_CONFIG: "b.yaml" } };
  assert.deepEqual(
    await Promise.all([
      typed("./saguin --health a.yaml", shell),
      typed("./saguin --health", ofStandby),
    ]),
    [{ code: 0, output: "ok\n" }, { code: 0, output: "standby\n" }],
  );
  assert.equal(await active.end(), 0);
  await waiting.prints(/is running/);
  const pid = Number(/pid=(\d+)/.exec(waiting.output)[1]);
  assert.match(listening(pid).join(), /^tcp 127\.0\.0\.1:\d+$/);
  const [stopped, serving] = await Promise.all(
    ["a", "b"].map((name) => typed(`./saguin --health -c ${name}.yaml`, shell)),
  );
  assert.deepEqual([stopped.code, serving], [1, { code: 0, output: "ok\n" }]);
  assert.match(stopped.output, /a.yaml is not healthy: no answer/);
});

Deno.test("each command has a help with examples that are valid command lines", () => {
  for (const { name } of FLAGS.filter((flag) => isCommand(flag) && flag.name !== "help")) {
    assert.deepEqual(readArguments([`--${name}`, "--help"]), { kind: "help", command: name });
    const examples = helpText(name).match(/(?<=^ {2}saguin)[^|\n]*/gm) ?? [];
    assert.notEqual(examples.length, 0, `--${name} has no example in src/cli/examples.ts`);
    for (const example of examples) {
      assert.equal(readArguments(example.split(" ").filter(Boolean)).refusal, undefined, example);
    }
  }
  assert.equal(readArguments(["--passwd", "add", "f", "u", "--help"]).password, "--help");
  assert.match(readArguments(["-p"]).refusal, /--port has no value/);
});

Deno.test("a check without a file's name warns of the saguin.yaml that it does not read", async () => {
  await using hour = new FirstHour();
  const command = "env SAGUIN_BROKER__LOG_LEVEL=warn ./saguin --check-config";
  assert.doesNotMatch(await hour.type(command), /saguin.yaml is not read/);
  hour.write("saguin.yaml", "channels: {log: {type: apend}}\n");
  assert.match(
    await hour.type(command),
    /^warning: saguin.yaml is not read; to check it, write --check-config saguin.yaml$/m,
  );
  assert.doesNotMatch(await hour.type(`${command} saguin.yaml`, 1), /is not read/);
});

Deno.test("the banner counts a shared subscription's backlog among the recovered messages", async () => {
  using place = folder();
  const shell = { cwd: place.directory, env: { SAGUIN_HTTP_PORT: `${freePort()}` } };
  const command = `./saguin -p ${place.port} --data kept`;
  await using first = await ShellBroker.start(command, shell);
  const properties = { sessionExpiry: 3_600 };
  using worker = await WireClient.connected(place.port, { clientId: "worker", properties });
  await subscribed(worker, "$share/g/t", 1);
  await worker.disconnect();
  using writer = await WireClient.connected(place.port, { clientId: "writer" });
  for (const payload of ["a", "b", "c"]) await published(writer, "t", payload);
  await first.end("SIGKILL");

  await using second = await ShellBroker.start(command, shell);
  assert.match(second.output, /Recovered +1 session, 3 queued messages,/);
});
