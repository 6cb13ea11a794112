/** Opening a file on which another process holds a lease hangs, as it does on a dead mount. */
import assert from "node:assert/strict";
import { AmqpClient } from "../amqp/support/client.ts";
import { headOf } from "../http/gateway.ts";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { pinged, published } from "../support/clients.ts";
import { SECRET, write } from "../support/guarded.ts";
import { RawHttp } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const HOLD = `import fcntl, os, signal, sys
signal.signal(signal.SIGIO, lambda *_: os.write(1, b"opened"))
fcntl.fcntl(os.open(sys.argv[1], os.O_RDWR), fcntl.F_SETLEASE, fcntl.F_WRLCK)
os.write(1, b"held")
sys.stdin.read()`;

async function hung(path: string) {
  const args = ["-c", HOLD, path];
  const child = new Deno.Command("python3", { args, stdin: "piped", stdout: "piped" }).spawn();
  const said = child.stdout.getReader();
  const next = async () =>
    assert.ok(!(await within("the holder of the lease", said.read(), 30_000)).done);
  await next();
  return {
    opened: next,
    async [Symbol.asyncDispose]() {
      await child.stdin.close();
      await child.status;
      await said.cancel();
    },
  };
}

Deno.test("clients, logins and the stop go on while a reload waits for a file", async () => {
  const text = (place) => configurationText(place, { channels: "log: {type: append}" });
  await using broker = await BrokerProcess.start(text);
  using client = await WireClient.connected(broker.port);
  {
    await using file = await hung(broker.configurationPath);
    broker.signal("SIGHUP");
    await file.opened();
    await published(client, "log/1", "x");
  }
  await broker.line(/msg="?reloaded/);

  const secret = `${broker.directory}/secret`;
  Deno.writeTextFileSync(secret, "word\n");
  broker.configure((place) => `${text(place)}bridges:
  up:
    peer: tcp://127.0.0.1:${place.port}
    client_id: a
    user: a
    password_file: ${secret}
    topics: [{direction: out, filter: "up/#", topic: "down/$#"}]
`);
  await using file = await hung(secret);
  broker.signal("SIGHUP");
  await file.opened();
  await published(client, "log/1", "x");
  using _late = await WireClient.connected(broker.port, { clientId: "late" });
  assert.ok(!broker.lines.some((line) => line.includes("nothing was reloaded")));
  await broker.line(/nothing was reloaded.*secret does not answer/, 30_000);
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
});

Deno.test("every kind of login right after SIGHUP sees the reloaded files", async () => {
  const [amqpPort, httpPort, operationsPort, tlsPort] = Array.from({ length: 4 }, () => freePort());
  const hostname = "127.0.0.1";
  const writeFiles = (place: Place, users: string[], authority: Certified) => {
    write(place, { users });
    Deno.copyFileSync(`${place.directory}/passwords`, `${place.directory}/operators`);
    const { cert, key } = authority.issue({ dns: ["localhost"] });
    Deno.writeTextFileSync(`${place.directory}/cert`, cert);
    Deno.writeTextFileSync(`${place.directory}/key`, key);
  };
  await using broker = await BrokerProcess.start((place) => {
    writeFiles(place, ["old"], Certified.authority("old"));
    const at = (port: number) => `listen: {tcp: {address: "${hostname}:${port}"}}`;
    return configurationText(place, {
      mqtt: "password_file: passwords",
      listen: `tcp:
  - {name: plain, address: "${hostname}:${place.port}"}
  - {name: tls, address: "${hostname}:${tlsPort}", tls: {cert_file: cert, key_file: key}}`,
      broker: `amqp: {${at(amqpPort)}}
http: {${at(httpPort)}}
operations: {password_file: operators, ${at(operationsPort)}}`,
    });
  });
  await broker.line(/the broker is running/);
  using old = await WireClient.connected(broker.port, { userName: "old", password: SECRET });
  using mqtt = await WireClient.open(broker.port);
  using amqp = await AmqpClient.open(amqpPort);
  using http = await RawHttp.open({ hostname, port: httpPort });
  using operations = await RawHttp.open({ hostname, port: operationsPort });
  const get = async (over: RawHttp, target: string) => {
    await over.write(headOf("GET", target, { user: "new" }));
    assert.notEqual((await over.answer()).status, 401, target);
  };
  const authority = Certified.authority("new");
  const shakeHands = async () => {
    const socket = await Deno.connect({ hostname, port: tlsPort });
    using tls = await Deno.startTls(socket, { hostname: "localhost", caCerts: [authority.cert] });
    await tls.handshake();
  };
  writeFiles(broker.place, ["old", "new"], authority);

  let logins: Promise<PromiseSettledResult<unknown>[]>;
  {
    await using file = await hung(broker.configurationPath);
    broker.signal("SIGHUP");
    await file.opened();
    await mqtt.connect({ clientId: "new", userName: "new", password: SECRET });
    logins = Promise.allSettled([
      mqtt.expectConnack(),
      amqp.handshake({ user: "new", password: SECRET }),
      get(http, "/v1/topics/a"),
      get(operations, "/v1/operations/memory"),
      shakeHands(),
    ]);
    // The logins reach the broker during these round trips.
    for (let trips = 0; trips < 5; trips++) await pinged(old);
  }
  assert.deepEqual((await logins).filter(({ status }) => status === "rejected"), []);
});
