import assert from "node:assert/strict";
import type { Installed } from "../../mosquitto/installed.ts";
import { tcpConnection } from "../../mqtt/listeners/clients.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

/** The server to compare with. SAGUIN_MOSQUITTO names another version than Debian's. */
const PROGRAM = Deno.env.get("SAGUIN_MOSQUITTO") ?? "/usr/sbin/mosquitto";

/** Starts mosquitto. It stops at the end of its scope, and writes its database then. */
export async function mosquitto(installed: Installed, file = "mosquitto.conf", port = 1883) {
  // It reads no byte order mark, and as root it would change to an account that cannot enter here.
  installed.rewrite(/^(mosquitto.conf|acl|passwd)$/, (text) => text.replace("\ufeff", ""));
  installed.write("started", `${installed.read(file)}\nuser root\nset_tcp_nodelay true\n`);
  const child = new Deno.Command(PROGRAM, {
    args: ["-c", "started"],
    cwd: installed.directory,
    stdout: "null",
    stderr: "null",
  }).spawn();
  let ended = false;
  const status = child.status.then(() => ended = true);
  await until("mosquitto to answer", async () => {
    assert.ok(!ended, "mosquitto does not start");
    using probe = await tcpConnection(installed.port(port)).then(WireClient.over, () => undefined);
    await probe?.connect({ clientId: "probe" });
    return await probe?.expect("connack");
  });
  return {
    async [Symbol.asyncDispose]() {
      child.kill();
      await status;
    },
  };
}
