/** The last release shows what each user could do. After its notes are followed, today's must agree. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { configuration, type Files, SECRET, write } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { hasHistory, LAST_RELEASE, releasedCommand } from "../../support/releases.ts";
import { WireClient } from "../../support/wire.ts";
import { amqpNotes, followAmqpNotes } from "./amqp_site.ts";
import { checkedNotes, earlierPlace } from "./site.ts";

const CONNECT = "{broker: amqp, allow: [connect]}";
const WIDE = '{amqp: "*", allow: [configure, write, read]}';
const ignore = !hasHistory();

function siteText(
  files: Files,
  port: number,
  more = "",
): Parameters<typeof BrokerProcess.start>[0] {
  const broker = `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}\n${more}`;
  return (place) => {
    write(place, files);
    return configuration(place, files, { provider: "sqlite", broker });
  };
}

async function earlierSite(files: Files) {
  const port = freePort();
  const command = () => releasedCommand(LAST_RELEASE);
  const broker = await BrokerProcess.start(siteText(files, port), undefined, command);
  const awaited = /listening for AMQP/;
  await broker.line(awaited);
  const logIn = (user: string) => AmqpClient.connected(port, { user, password: SECRET });
  return {
    broker,
    logIn,
    configure: (files: Files) => broker.configure(siteText(files, port)),
    follow: () => followAmqpNotes(broker.configurationPath, `${broker.directory}/acl.yaml`),
    upgrade() {
      broker.command = undefined;
      return broker.restart("stop", { awaited });
    },
    /** Returns the names of what `user` may do. */
    async rightsOf(user: string): Promise<string[]> {
      const tries = {
        declare: [amqp.queueDeclare(1, `of-${user}`)],
        payroll: [amqp.get(1, "payroll")],
        topics: [amqp.queueDeclare(1, `of-${user}`), amqp.queueBind(1, "", "amq.topic", "#")],
      };
      const rights: string[] = [];
      for (const [name, methods] of Object.entries(tries)) {
        using client = await logIn(user);
        await client.send(...methods, amqp.qos(1, 0));
        let answer = await client.next();
        while (!["qos-ok", "channel.close"].includes(answer.name)) answer = await client.next();
        if (answer.name === "qos-ok") rights.push(name);
        else assert.equal(answer.code, 403, answer.text);
      }
      return rights;
    },
    [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose](),
  };
}

Deno.test("the notes give back what a file without amqp rules gave, and nothing to others", {
  ignore,
}, async () => {
  const users = ["bare", "shared", "narrow", "device"];
  await using site = await earlierSite({
    users,
    acl: `roles:
  own: [${CONNECT}]
  login: [${CONNECT}]
  home: [{topic: home/#, allow: [read]}]
users: {bare: [own], shared: [login], narrow: [login, home], device: [home]}`,
  });
  using owner = await site.logIn("bare");
  await owner.declare("payroll", { durable: true });
  const rights = () => Array.fromAsync(users.slice(0, 3), site.rightsOf);
  const all = ["declare", "payroll", "topics"];
  const before = [all, all, ["declare", "payroll"]];
  assert.deepEqual(await rights(), before);

  const notes = await site.follow();
  assert.equal(notes.length, 3);
  for (const { loss } of notes) assert.match(loss, /(is|are) wide.*at once/);
  assert.match(notes[0].loss, /user "bare".*durable ones are payroll/);
  // The earlier release may have to start again with the edited file.
  await site.broker.reload();
  assert.deepEqual(await rights(), before);
  await site.upgrade();
  assert.deepEqual(await rights(), before);
  using device = await WireClient.connected(site.broker.port, {
    userName: "device",
    password: SECRET,
  });
  await device.subscribe({ subscriptions: [{ filter: "#", qos: 0 }] });
  await device.expectSuback(1, [0x87]);
});

Deno.test(
  "the note names the copies of jobs that its rules do not give back, and the rule that does",
  {
    ignore,
  },
  async () => {
    await using site = await earlierSite({
      users: ["audit", "shop"],
      acl: `roles: {audit: [${CONNECT}], shop: [${CONNECT}, {channel: jobs, allow: [write]}]}
users: {audit: [audit], shop: [shop]}`,
    });
    using owner = await site.logIn("audit");
    await owner.declare("copies", { durable: true });
    await owner.call(amqp.queueBind(1, "copies", "amq.topic", "#"), "bind-ok");
    const copies = async () => {
      using shop = await site.logIn("shop");
      await shop.call(amqp.confirmSelect(1), "select-ok");
      await shop.send(amqp.publish(1, "amq.topic", "jobs.a", "job"));
      await shop.expect("ack");
      using audit = await site.logIn("audit");
      return await audit.drain("copies");
    };
    assert.deepEqual(await copies(), ["job"]);
    const [{ loss }] = await site.follow();
    await site.upgrade();
    assert.deepEqual(await copies(), []);

    const rule = /copies of .* jobs.*?(\{.*?\}).* take the jobs/.exec(loss)?.[1];
    assert.ok(rule, loss);
    const acl = JSON.parse(Deno.readTextFileSync(`${site.broker.directory}/acl.yaml`));
    acl.roles.audit.push(parse(rule));
    write(site.broker.place, { acl: JSON.stringify(acl) });
    await site.broker.reload();
    assert.deepEqual(await copies(), ["job"]);
  },
);

Deno.test("a user without a rule beside users with rules is told that its rule is wider", {
  ignore,
}, async () => {
  await using site = await earlierSite({
    users: ["root", "bare", "ruled"],
    acl: `roles:
  root: [${CONNECT}, ${WIDE}]
  login: [${CONNECT}]
  orders: [{amqp: orders, allow: [read]}]
users: {root: [root], bare: [login], ruled: [login, orders]}`,
  });
  using root = await site.logIn("root");
  await root.declare("payroll", { durable: true });
  assert.deepEqual(await site.rightsOf("bare"), ["declare"]);
  const [note, ...others] = await site.follow();
  assert.match(note.loss, /^In 0.9.0, user "bare" could .* wider than what they had/);
  assert.deepEqual(others, []);
  await site.upgrade();
  assert.deepEqual(await site.rightsOf("bare"), ["declare", "payroll"]);
  assert.deepEqual(await site.rightsOf("ruled"), []);
});

Deno.test(
  "the binding of a user who has left the ACL file goes on routing",
  { ignore },
  async () => {
    const acl = (users: string) => `roles: {app: [${CONNECT}]}\nusers: {${users}}`;
    await using site = await earlierSite({ users: ["app", "gone"], acl: acl('"*": [app]') });
    using gone = await site.logIn("gone");
    await gone.declare("orders", { durable: true });
    await gone.call(amqp.queueBind(1, "orders", "amq.fanout"), "bind-ok");
    write(site.broker.place, { acl: acl("app: [app]") });
    assert.match((await site.follow()).at(-1)!.loss, /stored bindings .* of user "gone"/);
    await site.upgrade();
    using app = await site.logIn("app");
    await app.send(amqp.publish(1, "amq.fanout", "", "order"));
    assert.deepEqual(await app.drain("orders"), ["order"]);
    await assert.rejects(site.logIn("gone"));
  },
);

Deno.test("a binding from before the site had logins goes on routing", { ignore }, async () => {
  await using site = await earlierSite({});
  using nameless = await site.logIn("guest");
  await nameless.declare("orders", { durable: true });
  const acl = `roles: {app: [${CONNECT}, ${WIDE}]}\nusers: {"*": [app]}\n`;
  const linesWith = async (acl: string) => {
    site.configure({ users: ["app"], acl });
    const { notes } = await checkedNotes(site.broker.configurationPath);
    return notes.filter(({ loss }) => /without a name/.test(loss)).map(({ line }) => line);
  };
  assert.deepEqual(await linesWith(acl), []);
  await nameless.call(amqp.queueBind(1, "orders", "amq.fanout"), "bind-ok");
  const lines = await linesWith(acl);
  assert.deepEqual(lines, ['anonymous: ["app"]']);
  assert.deepEqual(await linesWith(acl + lines[0]), []);
  await site.upgrade();
  using app = await site.logIn("app");
  await app.send(amqp.publish(1, "amq.fanout", "", "order"));
  assert.deepEqual(await app.drain("orders"), ["order"]);
});

Deno.test("the retired key ends the notes with refuse, and fails the check beside them with grant", async () => {
  const place = earlierPlace();
  const check = (acl: string, more?: string) => {
    const file = `${place.directory}/saguin.yaml`;
    Deno.writeTextFileSync(file, siteText({ users: ["app"], acl }, 5672, more)(place));
    return amqpNotes(file);
  };
  try {
    const bare = `roles: {app: [${CONNECT}, {topic: a, allow: [read]}]}\nusers: {app: [app]}\n`;
    const granted = await check(`${bare}implicit_amqp_rights: grant`);
    assert.equal(granted.code, 1);
    assert.match(granted.stderr, /implicit_amqp_rights no longer exists/);
    assert.deepEqual(granted.notes.map(({ line }) => line), [`- ${WIDE}`]);

    const refused = await check(`${bare}implicit_amqp_rights: refuse`);
    assert.deepEqual([refused.code, refused.notes], [0, []]);
    assert.match(refused.stdout, /acl.yaml:3: implicit_amqp_rights is no longer needed/);

    assert.deepEqual((await check("roles: {app: []}\nusers: {app: [app]}")).notes, []);

    // A token never got every topic, and no entry need name its role.
    const tokens = `auth: {jwt: {secret: ${"s".repeat(32)}, roles_claim: roles, audience: a}}`;
    const { notes } = await check(`roles: {app: [${CONNECT}]}\nusers: {}`, tokens);
    assert.deepEqual(notes.map(({ line }) => line), [`- ${WIDE}`]);
    assert.match(notes[0].loss, /tokens with the role app/);
  } finally {
    Deno.removeSync(place.directory, { recursive: true });
  }
});
