/** The notes about listeners and clients without a name. Each test follows the printed line. */
import assert from "node:assert/strict";
import { parse, stringify } from "yaml";
import { AmqpClient } from "../../amqp/support/client.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { command } from "../../cli/checked.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { freePort } from "../../support/ports.ts";
import { linkExecutable, typed } from "../../support/shell_broker.ts";
import { WireClient } from "../../support/wire.ts";
import { checkedNotes, earlierPlace } from "./site.ts";

const ACL = "roles: {lamp: [{topic: lamp/#, allow: [write]}]}\nusers: {'*': [lamp]}\n";

/** A file that spells out its storage, beside a database of 0.9.0. */
class Site implements Disposable {
  readonly place = earlierPlace();
  readonly file = `${this.place.directory}/saguin.yaml`;
  readonly broker = {
    id: "a",
    start_link: false,
    mqtt: {},
    storage: {
      default: "a",
      default_retention_period: "none",
      default_retention_bytes: "none",
      providers: { a: { type: "sqlite", file_path: this.place.database } },
    },
  };

  write(name: string, text: string): string {
    Deno.writeTextFileSync(`${this.place.directory}/${name}`, text, { mode: 0o600 });
    return `${this.place.directory}/${name}`;
  }

  async notes(variables?: Record<string, string>) {
    this.write("saguin.yaml", stringify({ broker: this.broker }));
    const { code, stderr, notes } = await checkedNotes(this.file, variables);
    assert.equal(code, 0, stderr);
    return notes;
  }

  async start(): Promise<BrokerProcess> {
    assert.deepEqual(await this.notes(), []);
    assert.equal((await command(["--check-config", this.file, "--strict"])).code, 0);
    return await BrokerProcess.start(() => stringify({ broker: this.broker }), this.place);
  }

  /** A listener on 127.0.0.1 does not answer at 127.0.0.2. */
  async publish(topic: string): Promise<number> {
    using client = await WireClient.open(this.place.port, 5, "127.0.0.2");
    await client.connect({ clientId: "lamp" });
    await client.expectConnack();
    await client.publish({ topic, payload: "on", qos: 1, packetId: 1 });
    return (await client.expect("puback")).reasonCode;
  }

  [Symbol.dispose](): void {
    // A broker that was started has removed the folder.
    new Deno.Command("rm", { args: ["-rf", this.place.directory] }).outputSync();
  }
}

Deno.test("the notes give a file without an MQTT address its devices back", async () => {
  using site = new Site();
  const acl_file = site.write("acl.yaml", ACL);
  const password_file = site.write("amqp", `worker:${cheapHash("secret")}\n`);
  site.broker.mqtt = { acl_file, password_file };
  const port = { SAGUIN_MQTT_PORT: `${site.place.port}` };
  const [guarded, ...none] = await site.notes(port);
  assert.deepEqual([guarded.line, none], [`listen: {tcp: {address: ":${site.place.port}"}}`, []]);

  site.broker.mqtt = {};
  const [open] = await site.notes(port);
  assert.match(open.loss, /other machines can no longer connect/);
  site.broker.mqtt = parse(open.line);
  await using _ = await site.start();
  assert.ok(await site.publish("lamp/hall") < 0x80);
});

Deno.test("a file whose MQTT was on the loopback already gets no note", async () => {
  using site = new Site();
  assert.deepEqual(await site.notes({ SAGUIN_BIND: "127.0.0.1" }), []);
  site.broker.operations = {};
  assert.deepEqual(await site.notes(), []);
  delete site.broker.operations;
  assert.equal((await site.notes()).length, 1);
  delete site.broker.storage.default_retention_period;
  assert.deepEqual(await site.notes(), []);
});

Deno.test("the notes give an anonymous listener its clients back, and them the roles of *", async () => {
  using site = new Site();
  const password_file = site.write("staff", `anna:${cheapHash("secret")}\n`);
  const open = { name: "open", address: `:${site.place.port}` };
  const staff = { name: "staff", address: `:${freePort()}`, password_file };
  site.broker.mqtt = { acl_file: site.write("acl.yaml", ACL), listen: { tcp: [open, staff] } };
  const [listener, roles, ...others] = await site.notes();
  assert.deepEqual(others, []);
  assert.match(listener.how, /^add to broker\.mqtt\.listen\.tcp\[open\] in/);
  assert.match(roles.how, /^add to the top level of .*acl\.yaml$/);
  const [variable] = await site.notes({ SAGUIN_BIND: "*" });
  assert.equal(variable.line, "SAGUIN_BROKER__MQTT__ALLOW_ANONYMOUS=true");

  site.write(
    "acl.yaml",
    `${ACL}listeners: {open: {users: {'*': {roles: [lamp], client_ids: [a]}}}}`,
  );
  const [, own] = await site.notes();
  assert.match(own.how, /^add to listeners\.open of/);
  assert.deepEqual(parse(own.line), { anonymous: { roles: ["lamp"], client_ids: ["a"] } });
  site.write("acl.yaml", ACL.replace("'*'", "anna"));
  assert.deepEqual(await site.notes(), [], "clients without a name had no rights to lose");

  Object.assign(open, parse(listener.line));
  site.write("acl.yaml", ACL + roles.line);
  await using _ = await site.start();
  assert.ok(await site.publish("lamp/hall") < 0x80);
  assert.equal(await site.publish("door/front"), 0x87);
});

Deno.test("the note gives an imported guest a password that counts from everywhere", async () => {
  using site = new Site();
  const port = freePort();
  const tcp = { address: `:${port}`, allow_anonymous: true };
  site.broker.mqtt = { listen: { tcp: { address: `127.0.0.1:${site.place.port}` } } };
  site.broker.amqp = { listen: { tcp } };
  assert.deepEqual(await site.notes(), []);
  {
    using database = openDatabase(site.place.database);
    database.exec("DELETE FROM saguin_amqp_definition WHERE kind IN ('user', 'permission')");
    const insert = database.prepare("INSERT INTO saguin_amqp_definition VALUES ('', ?, ?, ?)");
    insert.run("user", "guest", '{"password_hash": ""}');
    insert.run("permission", "guest", '{"configure": ".*", "write": ".*", "read": ".*"}');
  }
  const [{ how, line }] = await site.notes();
  const cwd = site.place.directory;
  linkExecutable(cwd);
  assert.equal((await typed(`./${line}`, { cwd }, "guest\nguest\n")).code, 0);
  tcp.password_file = /password_file: (\S+)/.exec(how)![1];
  await using _ = await site.start();
  using guest = await AmqpClient.connected(port, { user: "guest", password: "guest" });
  await guest.declare("orders");
});
