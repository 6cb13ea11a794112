import assert from "node:assert/strict";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { pinged } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { reloaded, reloadScenario } from "./reload_scenario.ts";

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`a reload adds to a broker on ${provider}`, (t) => reloadScenario(t, { provider }));
}

Deno.test("a first password file closes its listeners, and no others", async () => {
  const [open, amqp] = [freePort(), freePort()];
  const file = (guarded: boolean) => (place: Place) => {
    const users = guarded ? `, password_file: ${place.directory}/users` : "";
    return configurationText(place, {
      listen: `tcp:\n- {name: guarded, address: "127.0.0.1:${place.port}"${users}}\n` +
        `- {name: open, address: "127.0.0.1:${open}"}`,
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqp}"${users}}}}`,
    });
  };
  await using broker = await BrokerProcess.start(file(false));
  using anonymous = await WireClient.connected(broker.port);
  using elsewhere = await WireClient.connected(open);
  using guest = await AmqpClient.connected(amqp);
  assert.match(await reloaded(broker, file(true)), /nothing was reloaded/);
  await pinged(anonymous);

  Deno.writeTextFileSync(`${broker.directory}/users`, `ann:${cheapHash("secret")}\n`);
  assert.doesNotMatch(await reloaded(broker, file(true)), /waits for a restart/);
  await anonymous.expectClose(0x87);
  await guest.expectClose(320);
  await pinged(elsewhere);
  using ann = await WireClient.connected(broker.port, { userName: "ann", password: "secret" });

  assert.match(await reloaded(broker, file(false)), /waits for a restart/);
  await pinged(ann);
  using late = await WireClient.open(broker.port);
  await late.connect();
  await late.expectConnack(0x86);
});

Deno.test("a first password file closes AMQP too, and a reload opens nothing early", async () => {
  const [closed, amqp] = [freePort(), freePort()];
  const file = (mqtt: object, listener: object, anonymousAmqp: boolean) => (place: Place) => {
    const users = `${place.directory}/users`;
    Deno.writeTextFileSync(users, `ann:${cheapHash("secret")}\n`);
    Deno.writeTextFileSync(`${place.directory}/acl.yaml`, "roles: {}\nusers: {}\n");
    const tcp = [
      { name: "open", address: `127.0.0.1:${place.port}` },
      { name: "closed", address: `127.0.0.1:${closed}`, password_file: users, ...listener },
    ];
    const anonymous = anonymousAmqp ? { allow_anonymous: true } : {};
    return JSON.stringify({
      broker: {
        mqtt: { ...mqtt, listen: { tcp } },
        amqp: { listen: { tcp: { address: `127.0.0.1:${amqp}`, ...anonymous } } },
        operations: { listen: { tcp: { address: "127.0.0.1:0" } } },
      },
    });
  };
  await using broker = await BrokerProcess.start(file({}, {}, true));
  using guest = await AmqpClient.connected(amqp);

  // The ACL file has no roles for anonymous clients, so no part of this reload may apply.
  const limited = { password_file: "users", acl_file: "acl.yaml" };
  const opened = file(limited, { allow_anonymous: true }, true);
  assert.match(await reloaded(broker, opened), /nothing was reloaded/);
  using early = await WireClient.open(closed);
  await early.connect();
  await early.expectConnack(0x86);

  assert.match(await reloaded(broker, () => ""), /nothing was reloaded/);

  const guarded = file({ password_file: "users" }, {}, false);
  assert.doesNotMatch(await reloaded(broker, guarded), /waits for a restart/);
  await guest.expectClose(320);
});
