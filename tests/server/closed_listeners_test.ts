/** A listener that faces the network without logins. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { command } from "../cli/checked.ts";
import { Reason } from "../../src/broker/refusals/reason.ts";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

async function connack(port: number): Promise<number> {
  using client = await WireClient.open(port);
  await client.connect({ clientId: "visitor" });
  return (await client.expect("connack")).reasonCode;
}

/** The place's port is on the loopback. `keys` are those of a second listener. */
const withSecond = (keys: string) => (place: Place) =>
  configurationText(place, {
    listen: `tcp: [{name: local, address: "127.0.0.1:${place.port}"}, {name: lan, ${keys}}]`,
  });

Deno.test("the check, the log and an alert name both cures, and a reload applies the consent", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start(withSecond(`address: ":${port}"`));
  const cures = /password_file, or admit everybody with allow_anonymous: true in \S+\[lan\]/;
  const check = (...flags: string[]) =>
    command(["--check-config", broker.configurationPath, ...flags]);
  const [plain, strict] = [await check(), await check("--strict")];
  assert.deepEqual([plain.code, strict.code], [0, 1]);
  assert.match(plain.stderr, cures);
  assert.match(strict.stdout, /: a listener admits nobody\n/);
  assert.match(await broker.line(/level=ERROR.*a listener admits nobody/), cures);
  assert.equal(await connack(port), Reason.BadUserNameOrPassword);
  using phone = await WireClient.connected(broker.port, { clientId: "phone" });
  await phone.subscribe({ packetId: 1, subscriptions: [{ filter: "$SYS/alerts/#", qos: 0 }] });
  await phone.expect("suback");
  const alert = async () => new TextDecoder().decode((await phone.expect("publish")).payload);
  assert.match(await alert(), cures);

  broker.configure(withSecond(`address: ":${port}", allow_anonymous: true`));
  await broker.reload();
  assert.equal((await check("--strict")).code, 0);
  using device = await WireClient.connected(port, { clientId: "device" });
  assert.match(await alert(), /resolved/);

  broker.configure(withSecond(`address: ":${port}"`));
  await broker.reload();
  assert.equal((await device.expect("disconnect")).reasonCode, Reason.NotAuthorized);
  assert.equal(await connack(port), Reason.BadUserNameOrPassword);
});

Deno.test("a consent that was written for the loopback does not open the network at a reload", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start(withSecond(`address: ":${port}"`));
  broker.configure(withSecond(`address: "127.0.0.1:${port}", allow_anonymous: true`));
  await broker.reload();
  assert.equal(await connack(port), Reason.BadUserNameOrPassword);
});

Deno.test("the log does not blame the password of an AMQP client at a closed listener", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      provider: "sqlite",
      broker: `amqp: {listen: {tcp: {address: ":${port}"}}}`,
    })
  );
  await broker.line(/listening for AMQP/);
  using client = await AmqpClient.open(port);
  await client.send(amqp.HEADER, amqp.startOk({ user: "anna", password: "right" }));
  assert.match(await broker.line(/refused an AMQP login/), /neither logins nor allow_anonymous/);
});
