/** Run-time users in a real broker: the routes, the logins, and what a change ends. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { USER_CATALOGUE } from "../../operations/catalogue.ts";
import { ShortStart } from "../../operations/short_start.ts";
import { configurationText, runToEnd } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import {
  left,
  nothingBeforeMarker,
  pinged,
  published,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { basic } from "../../support/http.ts";
import { Metrics } from "../../support/metrics.ts";
import { packet, text, two } from "../../support/mqtt_pieces.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { cheapHash } from "../cheap_hash.ts";
import { PASSWORD, UserSite } from "./site.ts";

const BAD_LOGIN = 0x86;
const NOT_AUTHORIZED = 0x87;
const WILL = { topic: "plant/will", payload: "gone", qos: 1 };

function kept(clientId: string) {
  return { clientId, cleanStart: false, properties: { sessionExpiry: 3_600 } };
}

Deno.test("run-time users", async (t) => {
  await using site = await UserSite.open();
  const { broker } = site;

  await t.step("any name logs in with its password, and no other name does", async () => {
    const names = ["AA:BB:CC:00:11:22", "a/b#+", "100% %2F", " Zoë 温度 ", "__proto__", "..", "#"];
    for (const name of [...names, "x".repeat(1_024)]) {
      assert.equal(await site.code(name), BAD_LOGIN);
      await site.add(name, "sensor");
      for (const level of [4, 5] as const) {
        assert.equal(await site.code(name, { level, clientId: "any" }), 0, name);
      }
      assert.equal(await site.code(name, { password: "wrong" }), BAD_LOGIN);
      assert.equal(await site.code(name, { password: undefined }), BAD_LOGIN);
      const { body } = await site.ask(`/v1/users/user?name=${encodeURIComponent(name)}`);
      assert.deepEqual([body.name, body.state, body.roles], [name, "enabled", ["sensor"]]);
    }
    using old = await WireClient.open(broker.port, 4);
    const login = [text("old"), text(names[0]), text(PASSWORD)];
    await old.send(packet(0x10, text("MQIsdp"), [3, 0xc2], two(0), ...login));
    await old.expectConnack();
    await site.post("disable", names[0]);
    await old.expectClose();
    assert.equal(await site.code("constructor"), BAD_LOGIN);
    assert.equal(await site.code(undefined), BAD_LOGIN);
    assert.deepEqual(await site.names("page=2&page_size=3"), names.toSorted().slice(3, 6));
    assert.deepEqual(await site.names("filter=aa:bb+sensor"), [names[0]]);
    assert.deepEqual((await site.ask("/v1/operations/users")).body.users, ["hub"]);
  });

  await t.step("bad input is refused with its reason, and changes nothing", async () => {
    const good = { name: "new", password: PASSWORD };
    const before = await site.names();
    const cases: [string, unknown, number, RegExp][] = [
      ["add", { ...good, roles: ["sensr"] }, 400, /no role "sensr"/],
      ["add", { ...good, roles: "sensor" }, 400, /list/],
      ["add", { ...good, role: ["sensor"] }, 400, /no other keys/],
      ["add", { ...good, disabled: "false" }, 400, /true or false/],
      ["add", { ...good, password: "" }, 400, /1 to 4096 bytes/],
      ["add", { ...good, password: "x".repeat(4_097) }, 400, /1 to 4096 bytes/],
      ["add", { name: "new" }, 400, /needs password/],
      ["add", { ...good, name: "" }, 400, /empty/],
      ["add", { ...good, name: "a\nb" }, 400, /control character/],
      ["add", { ...good, name: "\ud800" }, 400, /needs name/],
      ["add", { ...good, name: "é".repeat(513) }, 400, /1024 bytes/],
      ["add", { ...good, name: "hub" }, 409, /password file/],
      ["add", { ...good, name: ".." }, 409, /exists/],
      ["add", [good], 400, /JSON object/],
      ["change", good, 404, /no such user/],
      ["remove", { name: "hub" }, 404, /password file/],
    ];
    for (const [verb, body, status, reason] of cases) {
      const answer = await site.ask(`/v1/users/${verb}`, body);
      assert.equal(answer.status, status, JSON.stringify(body));
      assert.match(answer.body.reason, reason);
    }
    assert.deepEqual(await site.names(), before);
  });

  await t.step("only the written scope reaches the routes, and no other site", async () => {
    const body = { name: "intruder", password: PASSWORD };
    for (const operator of ["everything", "runner"]) {
      const login = basic(operator, PASSWORD);
      assert.equal((await site.ask("/v1/users", undefined, login)).status, 403);
      assert.equal((await site.ask("/v1/users/add", body, login)).status, 403);
      assert.equal((await site.ask("/v1/operations/me", undefined, login)).body.users, "none");
    }
    const forged = [
      [{ Origin: "http://elsewhere.example" }, 403],
      [{ "Sec-Fetch-Site": "cross-site" }, 403],
      [{ "Content-Type": "text/plain" }, 415],
    ] as const;
    for (const [headers, status] of forged) {
      assert.equal((await site.ask("/v1/users/add", body, headers)).status, status);
    }
    assert.deepEqual(await site.names("filter=intruder"), []);
  });

  await t.step("roles apply at once to open connections and stored sessions", async () => {
    await site.add("oven", "sensor", "panel");
    using hub = await site.connected("hub");
    using oven = await site.connected("oven", { will: WILL });
    const away = await site.connected("oven", kept("oven-away"));
    await subscribed(away, "plant/away");
    await left(away);
    await published(oven, "plant/away", "queued");
    await subscribed(hub, "plant/will");
    await site.post("change", "oven", { roles: ["guest"] });
    await oven.publish({ topic: "plant/heat", qos: 1, packetId: 7 });
    await oven.expectPuback(7, NOT_AUTHORIZED);
    using back = await site.connected("oven", kept("oven-away"));
    await subscribed(back, "lobby/#");
    await nothingBeforeMarker(back, oven, "lobby/marker");
    await site.post("change", "oven", { roles: ["sensor"] });
    await published(oven, "plant/heat", "200");
    oven.close();
    await broker.line(/rights that were taken away.* wills=1/);
    using writer = await site.connected("hub");
    await nothingBeforeMarker(hub, writer, "plant/will");
  });

  await t.step(
    "the ACL file's entry decides only for a user whose roles are null",
    async () => {
      await site.add("guest-1");
      await site.add("stranger");
      using guest = await site.connected("guest-1");
      await published(guest, "lobby/door", "open");
      using stranger = await site.connected("stranger");
      await stranger.publish({ topic: "lobby/door", qos: 1, packetId: 7 });
      await stranger.expectPuback(7, NOT_AUTHORIZED);
      for (const roles of [["sensor"], []]) {
        await site.post("change", "guest-1", { roles });
        await guest.publish({ topic: "lobby/door", qos: 1, packetId: 7 });
        await guest.expectPuback(7, NOT_AUTHORIZED);
        assert.equal(await site.posted("guest-1", "lobby/door"), 403);
      }
      assert.deepEqual((await site.ask("/v1/operations/acl?user=guest-1")).body.grants, []);
      assert.equal((await site.post("change", "guest-1", { roles: null })).roles, null);
      await published(guest, "lobby/door", "open");
    },
  );

  await t.step(
    "disabling, a new password and removing end connections and Wills",
    async () => {
      using hub = await site.connected("hub");
      using writer = await site.connected("hub");
      await subscribed(hub, "plant/will");
      await site.add("bystander", "sensor");
      using bystander = await site.connected("bystander");
      const changes = { disable: {}, change: { password: "new secret" }, remove: {} };
      for (const [verb, fields] of Object.entries(changes)) {
        const user = `press-${verb}`;
        await site.add(user, "sensor", "worker");
        using device = await site.connected(user, { ...kept(user), will: WILL });
        using worker = await AmqpClient.connected(site.amqp, { user, password: PASSWORD });
        await worker.declare("jobs");
        await site.post(verb, user, fields);
        await device.expectClose(NOT_AUTHORIZED);
        await worker.expectClose(320);
        await nothingBeforeMarker(hub, writer, "plant/will");
        assert.equal(await site.code(user), BAD_LOGIN);
      }
      await pinged(bystander);
      await site.post("enable", "press-disable");
      const resumes = async (user: string, password = PASSWORD) =>
        (await site.connack(user, { ...kept(user), password })).sessionPresent;
      assert.equal(await resumes("press-disable"), true);
      assert.equal(await resumes("press-change", "new secret"), true);
      await site.add("press-remove", "sensor");
      assert.equal(await resumes("press-remove"), false, "a new user of the name starts afresh");
    },
  );

  await t.step("removing a user deletes its sessions, and no others", async () => {
    const sessions = async () =>
      (await site.ask("/v1/operations/sessions/list?filter=quitter")).body.matched;
    await site.add("quitter", "panel");
    await left(await site.connected("quitter", kept("quitter-away")));
    await left(await site.connected("hub", kept("quitter-of-hub")));
    using here = await site.connected("quitter", kept("quitter-here"));
    assert.equal(await sessions(), 3);
    await site.post("remove", "quitter");
    assert.equal(await sessions(), 1);
    await here.expectClose(NOT_AUTHORIZED);
  });

  await t.step("fewer roles act on an open AMQP connection", async () => {
    await site.add("lathe", "worker");
    using worker = await AmqpClient.connected(site.amqp, { user: "lathe", password: PASSWORD });
    await worker.declare("jobs");
    await worker.send(amqp.queueDeclare(1, "other"));
    await worker.expectChannelClose(403);
    await site.post("change", "lathe", { roles: ["sensor"] });
    await worker.expectClose(320);
  });

  await t.step(
    "a removed user's binding routes nothing, and its name can be used again",
    async () => {
      const login = { user: "clerk", password: PASSWORD };
      const suspended = async () =>
        (await site.ask("/v1/operations/overview/amqp-suspended-bindings")).body.total;
      await site.add("clerk", "worker", "panel", "binder");
      using clerk = await AmqpClient.connected(site.amqp, login);
      await clerk.declare("jobs");
      await clerk.call(amqp.queueBind(1, "jobs", "amq.topic", "plant.jobs"), "bind-ok");
      await site.post("remove", "clerk");
      assert.equal(await suspended(), 1);
      await site.add("clerk", "worker");
      using next = await AmqpClient.connected(site.amqp, login);
      await next.declare("jobs");
      assert.equal(await suspended(), 1, "the new user's roles do not allow the old binding");
    },
  );

  await t.step(
    "a user publishes over HTTP while its roles and its state allow it",
    async () => {
      await site.add("app", "sensor");
      assert.deepEqual(
        [await site.posted("app", "plant/x"), await site.posted("app", "lobby/x")],
        [202, 403],
      );
      await site.post("change", "app", { roles: ["panel"] });
      assert.equal(await site.posted("app", "plant/x"), 403);
      await site.post("disable", "app");
      assert.equal(await site.posted("app", "plant/x"), 401);
      await site.post("change", "app", { disabled: false, roles: ["sensor"] });
      assert.equal(await site.posted("app", "plant/x"), 202);
      await site.post("change", "app", { password: "new secret" });
      assert.equal(await site.posted("app", "plant/x"), 401, "the old password is not remembered");
    },
  );

  await t.step("a pinned client id admits no other, and ends the others", async () => {
    await site.add("pump", "sensor");
    using first = await site.connected("pump", { clientId: "pump-1" });
    using second = await site.connected("pump", { clientId: "pump-2" });
    await site.post("change", "pump", { client_id: "pump-1" });
    await second.expectClose(NOT_AUTHORIZED);
    await pinged(first);
    assert.equal(await site.code("pump", { clientId: "pump-2" }), BAD_LOGIN);
    assert.equal(await site.code("pump", { clientId: "" }), BAD_LOGIN);
    await site.post("change", "pump", { client_id: null });
    assert.equal(await site.code("pump", { clientId: "pump-2" }), 0);
  });

  await t.step("concurrent changes of one user all count", async () => {
    const adds = await Promise.all(
      Array.from({ length: 8 }, () => site.ask("/v1/users/add", { name: "race", password: "a" })),
    );
    assert.deepEqual(adds.map(({ status }) => status).sort(), [201, ...Array(7).fill(409)]);
    await Promise.all([
      site.post("change", "race", { roles: ["panel"] }),
      site.post("change", "race", { client_id: "one" }),
      site.post("disable", "race"),
    ]);
    const { body } = await site.ask("/v1/users/user?name=race");
    assert.deepEqual([body.roles, body.client_id, body.state], [["panel"], "one", "disabled"]);
  });

  await t.step("the log names the operator and the change, and never a password", async () => {
    await broker.line(
      /"an operator acted" user=admin .*users\/change status=200 name=press-change new_password=true/,
    );
    assert.doesNotMatch(broker.lines.join("\n"), /correct horse|new secret|\$7\$/);
    assert.doesNotMatch(JSON.stringify((await site.ask("/v1/users")).body), /\$7\$/);
    const metrics = Metrics.parse((await site.ask("/metrics")).body);
    for (const [name] of USER_CATALOGUE) assert.ok(metrics.sum(name) > 0, name);
    assert.equal(metrics.get("saguin_users"), (await site.names()).length);
    const { body } = await site.ask("/v1/operations/overview/memory?filter=users");
    assert.ok(body.rows[0].bytes > 1_000);
  });

  await t.step("the explanations of permissions show a user's own roles", async () => {
    const { body } = await site.ask("/v1/operations/acl?user=oven");
    assert.deepEqual(body.grants.map(({ role }: { role: string }) => role), ["sensor"]);
    const { stdout } = await runToEnd(["--acl", broker.configurationPath, "oven"]);
    assert.match(stdout, /run-time user[^]*sensor +topic +plant\/# +write/);
  });

  await t.step("a reload may remove a role, or put the name into a file", async () => {
    await site.add("mill", "guest", "sensor");
    using mill = await site.connected("mill");
    await site.reload("acl.yaml", (text) => text.replaceAll("guest", "visitor"));
    await mill.publish({ topic: "lobby/door", qos: 1, packetId: 7 });
    await mill.expectPuback(7, NOT_AUTHORIZED);
    await published(mill, "plant/mill", "on");
    await broker.line(/roles that the ACL file does not define" first=mill role=guest/);
    assert.deepEqual((await site.post("enable", "mill")).unknown_roles, ["guest"]);

    await site.reload("passwd", (text) => `${text}mill:${cheapHash("of the file")}\n`);
    await mill.expectClose(NOT_AUTHORIZED);
    assert.equal(await site.code("mill"), BAD_LOGIN);
    using ofFile = await site.connected("mill", { password: "of the file" });
    await ofFile.publish({ topic: "plant/mill", qos: 1, packetId: 7 });
    await ofFile.expectPuback(7, NOT_AUTHORIZED);
    assert.deepEqual(await site.names("filter=shadowed"), ["mill"]);
    assert.match(await site.problems(), /password file has the name.*does not define/);
    await site.post("remove", "mill");
    await pinged(ofFile);
    assert.doesNotMatch(await site.problems(), /run-time user/i);
  });

  await t.step(
    "G3.10 users outlive a kill, a start without them, a backup and a move",
    async () => {
      await site.add("kiln", "panel");
      const kiln = await site.connected("kiln", kept("kiln"));
      await subscribed(kiln, "plant/kiln");
      await left(kiln);
      await site.post("disable", "oven");
      const { rows } = (await site.ask("/v1/users")).body;
      await broker.kill();
      await broker.startAgain();
      using hub = await site.connected("hub");
      await published(hub, "plant/kiln", "hot");
      using back = await site.connected("kiln", kept("kiln"));
      await taken(back, "plant/kiln", "hot");

      const [backup, snapshots, moved] = ["backup.db", "snapshots", "moved.db"].map((name) =>
        `${broker.directory}/${name}`
      );
      await broker.stop();
      broker.configure((place) => site.text(place, { users: "" }));
      await broker.startAgain();
      assert.equal(await site.code("kiln"), BAD_LOGIN);
      assert.equal((await site.ask("/v1/users")).status, 404);
      const commands = [
        ["--backup", broker.database, backup],
        ["--sqlite-to-snapshots", backup, snapshots],
        ["--snapshots-to-sqlite", snapshots, moved],
        ["--check-storage", moved],
      ];
      for (const command of commands) {
        const { code, stdout, stderr } = await runToEnd(command);
        assert.equal(code, 0, stdout + stderr);
      }
      await broker.kill();
      broker.configure((place) => site.text({ ...place, database: moved }, { actions: false }));
      await broker.startAgain();
      assert.deepEqual((await site.ask("/v1/users")).body.rows, rows);
      assert.deepEqual([await site.code("kiln"), await site.code("oven")], [0, BAD_LOGIN]);
    },
  );

  await t.step("actions: false lets an operator list users and change none", async () => {
    const { status, body } = await site.ask("/v1/users/remove", { name: "kiln" });
    assert.equal(status, 403);
    assert.match(body.reason, /actions: true/);
  });

  await t.step("a full provider refuses a new user, and still locks one out", async () => {
    await broker.kill();
    broker.configure((place) =>
      site.text(place, { providerKeys: "max_bytes: 400KiB", limits: "max_message_size: 8KiB" })
    );
    await broker.startAgain();
    assert.equal((await site.ask(`/v1/users/user?name=${await site.fill()}`)).status, 404);
    const thieves = await site.lockOutSome();
    await site.post("remove", "kiln");
    await broker.kill();
    await broker.startAgain();
    assert.deepEqual(await site.names("filter=nnnn+disabled"), thieves);
    assert.equal(await site.code("kiln"), BAD_LOGIN);
  });

  await t.step("a provider that could lose a change is refused", async () => {
    const providers = [
      [{ provider: "memory", snapshotDir: `${broker.directory}/ram` }, /is a memory provider/],
      [{ url: "postgresql://a@127.0.0.1:1/b", acknowledge: "committed" }, /bring back a removed/],
    ] as const;
    for (const [options, says] of providers) {
      broker.configure((place) =>
        configurationText(place, { ...options, broker: "auth: {users: {}}" })
      );
      const { code, stderr } = await runToEnd(["--check-config", broker.configurationPath]);
      assert.equal(code, 1);
      assert.match(stderr, says);
    }
  });
});

Deno.test("disabling a user locks out a client certificate of its name", async () => {
  const authority = Certified.authority("plant");
  const { cert, key } = authority.issue({ commonName: "pump" });
  const server = authority.issue({ commonName: "broker", dns: ["localhost"] });
  const folder = Deno.makeTempDirSync();
  const files = { cert_file: server.cert, key_file: server.key, client_ca_file: authority.cert };
  const tls = Object.entries(files).map(([name, text]) => {
    Deno.writeTextFileSync(`${folder}/${name}`, text);
    return `${name}: ${folder}/${name}`;
  });
  const port = freePort();
  await using site = await UserSite.open({
    acl: false,
    listen: `tcp: {address: "127.0.0.1:${port}", tls: {${tls.join(", ")}}}`,
  }, (site) => site.ask("/v1/users").then(({ status }) => status === 200, () => false));
  Deno.removeSync(folder, { recursive: true });
  const connecting = async () => {
    const options = { hostname: "localhost", port, caCerts: [authority.cert], cert, key };
    const client = WireClient.over(await Deno.connectTls(options));
    await client.connect();
    return client;
  };
  await site.add("pump");
  using open = await connecting();
  await open.expectConnack();
  await site.post("disable", "pump");
  using refused = await connecting();
  await refused.expectConnack(BAD_LOGIN);
  await open.expectClose(NOT_AUTHORIZED);
  await site.post("enable", "pump");
  using admitted = await connecting();
  await admitted.expectConnack();
});

Deno.test("the start link manages users only where there are no operators", async () => {
  await using start = await ShortStart.open("auth: {users: {max_users: 1}}");
  const user = { name: "first", password: PASSWORD };
  const anybody = await fetch(`${start.url}/v1/users`);
  assert.match(await anybody.text(), /has no operators/);
  assert.equal(anybody.status, 403);
  const refused = await start.ask("users/add", { ...user, roles: ["sensor"] });
  assert.match((await refused.json()).reason, /roles need an ACL file/);
  assert.equal(await start.status("users/add", user), 201);
  assert.equal(await start.status("users/add", { ...user, name: "second" }), 507);
  using first = await WireClient.connected(start.port, { userName: "first", password: PASSWORD });
  await published(first, "any/topic", "allowed");
  using anonymous = await WireClient.open(start.port);
  await anonymous.connect();
  await anonymous.expectConnack(BAD_LOGIN);

  const { directory, configurationPath } = start.broker;
  Deno.writeTextFileSync(`${directory}/operators`, `ada:${cheapHash(PASSWORD)}\n`);
  const written = Deno.readTextFileSync(configurationPath);
  start.broker.configure(() =>
    written.replace("operations: {", `$&password_file: ${directory}/operators, `)
  );
  await start.restart();
  assert.equal(await start.status("operations/sessions"), 200);
  assert.equal(await start.status("users"), 403);
  assert.equal(await start.status("users/remove", { name: "first" }), 403);
});
