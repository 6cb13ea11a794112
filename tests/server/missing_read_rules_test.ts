import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { Receiver } from "../bridge/receiver.ts";
import { askAt } from "../http/gateway.ts";
import { SECRET } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, MINUTE, rulesOf } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";
import { ownAlerts } from "./own_alerts.ts";

const KIND = "missing_channel_rule";
const ALL = "{topic: '#', allow: [read]}, {broker: amqp, allow: [connect]}, " +
  "{amqp: '*', allow: [configure, write, read]}";

const TYPES = {
  plain: "append",
  values: "latest",
  group: "append",
  shared: "latest",
  bound: "append",
  records: "append",
  value: "latest",
  hook: "append",
  jobs: "queue",
  tasks: "queue",
};
const NAMES = Object.keys(TYPES);
const channelsOf = (names: string[]) =>
  names.map((name) => `${name}: {type: ${TYPES[name]}}`).join("\n");

class Site extends InProcessServer {
  readonly amqpPort = freePort();
  readonly httpPort = freePort();

  async open(names: string[], narrows: boolean, more = ""): Promise<void> {
    this.writeAcl(names, narrows);
    const { directory } = this.place;
    const listen = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
    this.configure({
      mqtt: `password_file: ${directory}/users\nacl_file: ${directory}/acl`,
      broker: `amqp: ${listen(this.amqpPort)}\nhttp: ${listen(this.httpPort)}`,
      channels: channelsOf(names),
      alerts: "broker: true",
      more,
    });
    await this.start();
  }

  writeAcl(names: string[], narrows: boolean): void {
    const writes = names.map((name) => `{channel: ${name}, allow: [write]}`).join(", ");
    const roles = {
      sensor: writes,
      dashboard: ALL,
      valve: "{topic: '+/%u', allow: [read]}",
      writer: `${ALL}, ${writes}`,
      barred: `${ALL}, ${NAMES.map((name) => `{topic: '${name}/#', deny: [read]}`)}`,
      stranger: "{topic: 'elsewhere/#', allow: [read]}",
    };
    const users = Object.keys(roles);
    const write = (name: string, lines: string[]) =>
      Deno.writeTextFileSync(`${this.place.directory}/${name}`, lines.join("\n"), { mode: 0o600 });
    write("users", users.map((user) => `${user}:${cheapHash(SECRET)}`));
    write("acl", [
      `roles: {${users.map((user) => `${user}: [${roles[user]}]`)}}`,
      `users: {${users.map((user) => `${user}: [${user}]`)}}`,
      narrows ? "wide_filters: narrow" : "",
    ]);
  }

  /** The result has the code of the SUBACK. */
  async subscriber(userName: string, filter: string) {
    const client = await WireClient.connected(this.port, { userName, password: SECRET });
    await client.subscribe({ subscriptions: [{ filter, qos: 1 }] });
    const [code] = (await client.expect("suback")).reasonCodes;
    return { code, [Symbol.dispose]: () => client.close() };
  }

  /** Binds a queue to the topics of the channel `bound`, and returns the connection. */
  async binder(user: string): Promise<AmqpClient> {
    const client = await AmqpClient.connected(this.amqpPort, { user, password: SECRET });
    await client.send(amqp.queueDeclare(1, user));
    await client.next();
    await client.send(amqp.queueBind(1, user, "amq.topic", "bound.#"));
    await client.next();
    return client;
  }

  async send(...topics: string[]): Promise<void> {
    using sensor = await WireClient.connected(this.port, { userName: "sensor", password: SECRET });
    for (const topic of topics) {
      await sensor.publish({ topic, payload: "1", qos: 1 });
      assert.ok(!((await sensor.expect("puback")).reasonCode >= 0x80));
    }
  }

  async firing(): Promise<string[]> {
    return Object.keys(await ownAlerts(this, KIND)).sort();
  }

  /** Tries to read each channel in the way that gave it its name, and sends it a message. */
  async readAll(user: string): Promise<void> {
    using stack = new DisposableStack();
    const filters = ["plain/#", "values/#", "$share/g/group/#", "$share/g/shared/#"];
    for (const filter of [...filters, "$saguin/queue/jobs"]) {
      stack.use(await this.subscriber(user, filter));
    }
    if (user !== "stranger") {
      stack.use(await this.binder(user));
      using worker = await AmqpClient.connected(this.amqpPort, { user, password: SECRET });
      await worker.send(amqp.consume(1, "tasks"));
      assert.equal((await worker.next()).code, 403);
    }
    await this.send(...NAMES.map((name) => `${name}/a`));
    await askAt(this.httpPort, "GET", "/v1/channels/records/records", { user });
    assert.equal((await askAt(this.httpPort, "GET", "/v1/topics/value/a", { user })).status, 403);
    await this.firing();
  }
}

for (const narrows of [false, true]) {
  Deno.test(`readers that a channel has taken from a topic rule, with wide filters ${narrows ? "narrowed" : "refused"}`, async (t) => {
    const rule = rulesOf(t);
    await using site = new Site();
    await site.open(NAMES, narrows);

    await rule(
      "a deny, a channel rule without read, or no topic rule is no such problem",
      async () => {
        for (const user of ["barred", "writer", "stranger"]) {
          await site.readAll(user);
          assert.deepEqual(await site.problems(KIND), [], user);
        }
      },
    );

    await rule("the page names the rule that a device lacks", async () => {
      using valve = await site.subscriber("valve", "values/valve");
      assert.equal(valve.code, narrows ? 1 : 0x87);
      await site.send("values/valve");
      assert.deepEqual(await site.firing(), ["values"]);
      assert.match(
        `${await site.problems(KIND)}`,
        /refused readers .* need \{channel: 'values', filter: '\+\/%u', allow: \[read\]\} in role valve$/,
      );
      await site.time.leap(50 * MINUTE);
    });

    await rule("every protocol and type of channel raises it, for an hour", async () => {
      await site.readAll("dashboard");
      assert.deepEqual(await site.firing(), NAMES.filter((name) => name !== "hook").sort());
      assert.doesNotMatch(`${await site.problems(KIND)}`, /undefined/);
      await site.time.leap(61 * MINUTE);
      assert.deepEqual(await site.firing(), []);
    });
  });

  Deno.test(`a channel that a reload adds raises it for those who ${narrows ? "skip" : "wait at"} its messages, as long as these come`, async () => {
    using hook = new Receiver();
    await using site = new Site();
    const webhook = hook.webhook(["hook/#"], { local_user: "dashboard" });
    await site.open(["jobs", "hook"], narrows, `bridges: ${JSON.stringify({ hook: webhook })}\n`);
    using stack = new DisposableStack();
    for (const filter of ["plain/#", "values/#", "$share/g/group/#", "$share/g/shared/#"]) {
      assert.equal(stack.use(await site.subscriber("dashboard", filter)).code, 1);
    }
    const read = ["group", "hook", "plain", "shared", "values"];
    site.writeAcl(["jobs", ...read], narrows);
    assert.ok(await site.reload({ channels: channelsOf(["jobs", ...read]) }));
    assert.deepEqual(await site.firing(), []);
    for (let round = 0; round < 2; round++) {
      await site.send(...read.map((name) => `${name}/a`));
      await site.firing();
      await site.time.leap(40 * MINUTE);
      assert.deepEqual(await site.firing(), read);
    }
  });
}

Deno.test("a rule about a queue also says that its dead letters are refused on purpose", async () => {
  await using site = new Site();
  await site.open(["jobs"], false);
  for (const user of ["writer", "barred", "dashboard"]) {
    for (const filter of ["jobs/__dlq/#", "#"]) {
      using reader = await site.subscriber(user, filter);
      assert.equal(reader.code, 0x87);
    }
    await askAt(site.httpPort, "GET", "/v1/channels/jobs__dlq/records", { user });
    assert.deepEqual(await site.firing(), user === "dashboard" ? ["jobs__dlq"] : [], user);
  }
});
