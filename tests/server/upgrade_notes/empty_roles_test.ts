/** What becomes of the run-time users that the last release stored without an ACL file. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { hasHistory, LAST_RELEASE, releasedCommand } from "../../support/releases.ts";
import { WireClient } from "../../support/wire.ts";
import { command } from "../../cli/checked.ts";
import { checkedNotes } from "./site.ts";

Deno.test("only users who were given roles: [] lose their rights, and the note's line keeps them", {
  ignore: !hasHistory(),
}, async () => {
  const page = `127.0.0.1:${freePort()}`;
  await using broker = await BrokerProcess.start(
    (place) => {
      const operators = `${place.directory}/operators`;
      Deno.writeTextFileSync(operators, `ada:${cheapHash("secret")}:/v1/users\n`, { mode: 0o600 });
      const keys = { listen: { tcp: { address: page } }, actions: true, password_file: operators };
      return configurationText(place, {
        broker: `auth: {users: {}}\noperations: ${JSON.stringify(keys)}`,
      });
    },
    undefined,
    () => releasedCommand(LAST_RELEASE),
    () => fetch(`http://${page}/health`).then((it) => it.text()).then(() => true, () => false),
  );
  const post = async (verb: string, body: object) => {
    const response = await fetch(`http://${page}/v1/users/${verb}`, {
      method: "POST",
      headers: { ...basic("ada", "secret"), "content-type": "application/json" },
      body: JSON.stringify(body),
    });
    assert.ok(response.ok);
    return await response.json();
  };
  const mayPublish = async (userName: string) => {
    using client = await WireClient.connected(broker.port, { userName, password: "secret" });
    await client.publish({ topic: "door", payload: "open", qos: 1 });
    return (await client.expect("puback")).reasonCode < 0x80;
  };
  const notes = async () =>
    (await checkedNotes(broker.configurationPath)).notes.filter(({ loss }) => /roles/.test(loss));

  await post("add", { name: "plain", password: "secret" });
  assert.deepEqual(await notes(), []);
  for (const name of ["it's", "tablet"]) await post("add", { name, password: "secret", roles: [] });
  const [{ loss, line }] = await notes();
  assert.match(loss, /applies to "it's", "tablet"/);
  const args = ["-c", line.split("\n")[0].replace("OPERATOR", "ada:secret --noproxy '*' -fs")];
  assert.ok((await new Deno.Command("sh", { args }).output()).success);
  assert.match((await notes())[0].loss, /applies to "tablet"/);

  broker.command = undefined;
  await broker.restart("stop");
  assert.deepEqual(await Array.fromAsync(["plain", "it's", "tablet"], mayPublish), [
    true,
    true,
    false,
  ]);
  const listed = await command(["--acl", broker.configurationPath, "tablet"]);
  assert.match(listed.stdout, /no roles, so nothing is granted/);
  assert.deepEqual((await post("change", { name: "tablet", password: "secret" })).roles, []);

  await post("change", { name: "tablet", roles: null });
  await post("change", { name: "plain", roles: [] });
  await post("add", { name: "new", password: "secret", roles: [] });
  for (let starts = 0; starts < 2; starts++) {
    if (starts > 0) await broker.restart("kill");
    assert.deepEqual(await Array.fromAsync(["tablet", "plain", "new"], mayPublish), [
      true,
      false,
      false,
    ]);
  }
});
