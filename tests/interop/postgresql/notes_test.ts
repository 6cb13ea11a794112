/** A garbled note in PostgreSQL. */
import assert from "node:assert/strict";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { BridgeSite, publish, rule, to } from "../../bridge/sites.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { PASSWORD, serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("S350 S352 S355 the check finds a garbled note, and the bridge sends its values again", async () => {
  const [schema, password] = [server.schema(), `${server.folder}/password`];
  Deno.writeTextFileSync(password, PASSWORD);
  const url = server.url.replace(`:${PASSWORD}`, "");
  const check = () =>
    outcomeOf(["--check-storage", url, "--schema", schema, "--password-file", password]);
  using peer = new ScriptedPeer();
  peer.onPublish = () => undefined;
  await using gateway = await BridgeSite.start({
    url: server.url,
    providerKeys: `schema: ${schema}`,
    bridges: { up: to(peer, [rule("out", "state/#"), rule("out", "log/#")]) },
  });
  await publish(gateway, "state/a=1");
  await gateway.broker.stop();
  assert.equal((await check()).code, 0);

  await server.sql(
    schema,
    "UPDATE latest_values SET payload = set_byte(payload, 0, 35) WHERE channel = '$saguin/bridges'",
  );
  const { code, stdout } = await check();
  assert.equal(code, 1);
  assert.match(stdout, /has a garbled note in \$saguin\/bridges/);

  peer.onPublish = () => 0;
  peer.packets.length = 0;
  await gateway.broker.startAgain();
  await gateway.said(/a stored note is garbled/);
  await peer.upTo(["state/a=1"]);
});
