/** A real Celery under the manual's narrow rules, and under the rule that the upgrade prints. */
import assert from "node:assert/strict";
import { AmqpClient } from "../../amqp/support/client.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { example } from "../../manual/pages.ts";
import { followAmqpNotes } from "../../server/upgrade_notes/amqp_site.ts";
import { BrokerProcess, type Place } from "../../support/broker_process.ts";
import { configuration, SECRET, write } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { hasHistory, LAST_RELEASE, releasedCommand } from "../../support/releases.ts";
import { HERE, ROOT, run } from "./support.ts";

function site(acl: string, port: number) {
  const files = { users: ["tasks"], acl };
  const broker = `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
  return (place: Place) => {
    write(place, files);
    return configuration(place, files, { provider: "sqlite", broker });
  };
}

async function celeryWorks(broker: BrokerProcess, port: number, kind: string): Promise<void> {
  const python = `${ROOT}.interop/amqp/python/bin/python`;
  const lines = await run(python, `${HERE}celery_app.py`, `${port}`, kind, `tasks:${SECRET}`);
  assert.equal(lines.at(-1), "shutdown 0");
  assert.deepEqual(
    broker.lines.filter((line) => /ERROR|closed an AMQP|ACCESS_REFUSED/.test(line)),
    [],
  );
}

for (const kind of ["classic", "quorum"]) {
  Deno.test(`the manual's rules let Celery work on ${kind} queues, and open no other queue`, async () => {
    const port = freePort();
    const acl = example("rfcs/manual/amqp-permissions.md", "Celery", "yaml");
    await using broker = await BrokerProcess.start(site(acl, port));
    await broker.line(/listening for AMQP/);
    await celeryWorks(broker, port, kind);
    using client = await AmqpClient.connected(port, { user: "tasks", password: SECRET });
    await client.send(amqp.queueDeclare(1, "payroll"));
    assert.equal((await client.expect("channel.close")).code, 403);
  });
}

Deno.test("Celery goes on after the upgrade, once the check's line is written", {
  ignore: !hasHistory(),
}, async () => {
  const port = freePort();
  const acl = "roles: {celery: [{broker: amqp, allow: [connect]}]}\nusers: {tasks: [celery]}";
  const command = () => releasedCommand(LAST_RELEASE);
  await using broker = await BrokerProcess.start(site(acl, port), undefined, command);
  await broker.line(/listening for AMQP/);
  await celeryWorks(broker, port, "quorum");
  await followAmqpNotes(broker.configurationPath, `${broker.directory}/acl.yaml`);
  broker.command = undefined;
  await broker.restart("stop", { awaited: /listening for AMQP/ });
  await celeryWorks(broker, port, "quorum");
});
