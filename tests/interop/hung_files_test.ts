/** Opening a file on which another process holds a lease hangs, as it does on a dead mount. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const HOLD = `import fcntl, os, signal, sys
signal.signal(signal.SIGIO, lambda *_: print("opened", flush=True))
fcntl.fcntl(os.open(sys.argv[1], os.O_RDWR), fcntl.F_SETLEASE, fcntl.F_WRLCK)
print("held", flush=True)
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

Deno.test("M42 clients and the stop go on while a reload waits for a file", async () => {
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
  broker.configure((place) =>
    `${text(place)}bridges:
  up:
    peer: tcp://127.0.0.1:${place.port}
    client_id: a
    user: a
    password_file: ${secret}
    topics: [{direction: out, filter: "up/#", topic: "down/$#"}]
`
  );
  await using file = await hung(secret);
  broker.signal("SIGHUP");
  await file.opened();
  await published(client, "log/1", "x");
  await broker.line(/nothing was reloaded.*secret does not answer/, 30_000);
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
});
