import { cheapHash } from "../../auth/support.ts";
import { OperatedPlant } from "../../operations/plant.ts";
import * as amqp from "./amqp_bytes.ts";
import { AmqpClient } from "./client.ts";
import { declareAll } from "./shortcuts.ts";

const ROLES = `roles:
  all: [{broker: amqp, allow: [connect]}, {amqp: "*", allow: [configure, write, read]},
        {topic: "#", allow: [read, write]}]
  look: [{broker: amqp, allow: [connect]}, {amqp: "*", allow: [configure, write, read]},
         {topic: "#", allow: [read]}]
`;

/**
 * A broker whose queue `dashboard` has missed two messages because it is full, and whose queue `billing` has
 * missed three because the user `setup`, who bound it, was removed. `app` is connected and may do anything.
 */
export async function plantWithMissedCopies() {
  const directory = Deno.makeTempDirSync();
  const admit = (users: string) =>
    Deno.writeTextFileSync(`${directory}/acl`, `${ROLES}users: {${users}}`);
  admit("setup: [all], app: [all], dash: [look]");
  const passwords = ["setup", "app", "dash"].map((user) => `${user}:${cheapHash(user)}\n`);
  Deno.writeTextFileSync(`${directory}/users`, passwords.join(""), { mode: 0o600 });
  const plant = await OperatedPlant.open({
    mqtt: `password_file: ${directory}/users\nacl_file: ${directory}/acl`,
  });
  const login = (user: string) => AmqpClient.connected(plant.amqpPort, { user, password: user });
  using setup = await login("setup");
  using dash = await login("dash");
  const app = await login("app");
  await declareAll(dash, { dashboard: { "x-max-length": 1, "x-overflow": "reject-publish" } });
  await declareAll(app, { billing: {}, archive: {} });
  for (
    const [client, queue] of [[setup, "billing"], [dash, "dashboard"], [app, "archive"]] as const
  ) {
    await client.call(amqp.queueBind(1, queue, "amq.topic", "orders"), "bind-ok");
  }
  admit("app: [all], dash: [look]");
  plant.broker.signal("SIGHUP");
  await plant.broker.line(/an AMQP binding routes nothing.*destination=billing/);
  await app.call(amqp.confirmSelect(1), "select-ok");
  for (let i = 0; i < 3; i++) await app.call(amqp.publish(1, "amq.topic", "orders", "m"), "ack");
  return {
    plant,
    app,
    async [Symbol.asyncDispose]() {
      app.cut();
      await plant[Symbol.asyncDispose]();
      Deno.removeSync(directory, { recursive: true });
    },
  };
}
