/** Logins that an HTTP back end decides, in both dialects. */
import assert from "node:assert/strict";
import { AmqpClient } from "../../amqp/support/client.ts";
import { askAt } from "../../http/gateway.ts";
import { BACK_END_CATALOGUE } from "../../operations/catalogue.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { configuration, type Files, Guarded, SECRET } from "../../support/guarded.ts";
import { checkHttpsCases } from "../../support/https_cases.ts";
import { Metrics } from "../../support/metrics.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { type Question, status, TestBackEnd } from "./back_end.ts";

const [BAD_LOGIN, NOT_AUTHORIZED, UNAVAILABLE] = [0x86, 0x87, 0x88];
const FILES: Files = { users: ["local"] };

/** A broker whose back end a test changes by a reload. */
class BackEndSite implements AsyncDisposable {
  readonly amqp = freePort();
  readonly operations = freePort();
  guarded!: Guarded;

  static async start(keys: string): Promise<BackEndSite> {
    const site = new BackEndSite();
    site.guarded = await Guarded.start(FILES, site.#options(keys));
    await site.broker.line(/the broker is running/);
    return site;
  }

  get broker(): BrokerProcess {
    return this.guarded.broker;
  }

  #options(keys: string) {
    const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    return {
      provider: "sqlite" as const,
      limits: "max_connections: 24",
      broker: `auth: {http: {${keys}}}\namqp: {${listen(this.amqp)}}\n` +
        `operations: {${listen(this.operations)}, password_file: admins}`,
    };
  }

  use(keys: string): Promise<void> {
    this.broker.configure((place) => configuration(place, FILES, this.#options(keys)));
    return this.guarded.reload({});
  }

  /** Logs in, leaves again, and returns the code of the CONNACK. */
  async code(user: string, password: string | Uint8Array = SECRET, clientId = user) {
    const { client, connack } = await this.guarded.offer(user, { password, clientId });
    client.close();
    return connack.reasonCode;
  }

  async get(path: string): Promise<string> {
    return (await askAt(this.operations, "GET", path, { user: "operator" })).body;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.guarded[Symbol.asyncDispose]();
  }
}

const byPassword = ({ fields }: Question) => status(fields.password === SECRET ? 200 : 403);

Deno.test("a back end of go-auth", async (t) => {
  await using backEnd = new TestBackEnd(byPassword);
  const keys = `dialect: go-auth, url: "${backEnd.origin}/user", timeout: 60s`;
  await using site = await BackEndSite.start(`${keys}, cache_time: 1h`);
  const { guarded } = site;

  await t.step("gets go-auth's fields, and decides for MQTT and AMQP", async () => {
    assert.equal(await site.code("ann", SECRET, "phone"), 0);
    const [{ method, headers, fields }] = backEnd.questions;
    assert.deepEqual([method, headers.get("content-type")], ["POST", "application/json"]);
    assert.deepEqual(fields, { username: "ann", password: SECRET, clientid: "phone" });
    assert.equal(await site.code("ann", "wrong", "phone"), BAD_LOGIN);
    await site.broker.line(/refused a connection.*said no, with status 403/);
    await guarded.refused(0x86, "ann", { password: undefined });
    await guarded.refused(0x04, "ann", { password: "wrong", level: 4 });
    await guarded.refused(BAD_LOGIN, undefined);
    assert.equal(await site.code("ann", Uint8Array.of(0xff)), BAD_LOGIN);
    using _ = await AmqpClient.connected(site.amqp, { user: "ann", password: SECRET });
    await assert.rejects(AmqpClient.connected(site.amqp, { user: "ann", password: "wrong" }));
  });

  await t.step("is not asked about a user of the password file", async () => {
    assert.equal(await site.code("local"), 0);
    assert.equal(await site.code("local", "wrong"), BAD_LOGIN);
    assert.deepEqual(backEnd.about({ username: "local" }), []);
  });

  await t.step("an answer serves only the same name, password and client id", async () => {
    for (const id of ["a", "a", "b", "a"]) assert.equal(await site.code("bob", SECRET, id), 0);
    assert.equal(await site.code("bob", "wrong", "a"), BAD_LOGIN);
    const asked = backEnd.about({ username: "bob" });
    assert.deepEqual(asked.map(({ fields }) => fields.clientid), ["a", "b", "a"]);
    assert.equal(new Set(asked.map(({ from }) => from)).size, 1, "one connection serves them all");
  });

  await t.step("a failure admits nobody new, is shown, and is not remembered", async () => {
    backEnd.fails = () => true;
    assert.equal(await site.code("cay"), UNAVAILABLE);
    await guarded.refused(0x03, "cay", { level: 4 });
    await site.broker.line(/the login back end gives no answer.*its status is 503/);
    assert.match(await site.get("/v1/operations/overview/status"), /The login back end at .*503/);
    assert.equal(await site.code("bob", SECRET, "a"), 0);
    backEnd.fails = undefined;
    assert.equal(await site.code("cay"), 0);
    await site.broker.line(/the login back end answers again/);
    const scrape = await site.get("/metrics");
    const metrics = Metrics.parse(scrape);
    for (const [name] of BACK_END_CATALOGUE) assert.ok(scrape.includes(`\n${name}`), name);
    const labels = { question: "login", result: "failure" };
    assert.equal(metrics.get("saguin_login_back_end_requests_total", labels), 2);
  });

  await t.step("waiting logins are asked once, and leave room for others", async () => {
    const hold = backEnd.hold(({ fields }) => fields.username === "dan");
    const codes: number[] = [];
    const logins = Array.from({ length: 16 }, async () => codes.push(await site.code("dan")));
    await until("the logins beyond half of max_connections to be refused", () => codes.length >= 4);
    assert.equal(await site.code("local"), 0);
    assert.equal(await site.code("bob", SECRET, "a"), 0);
    hold[Symbol.dispose]();
    await Promise.all(logins);
    assert.deepEqual(codes, [...Array(4).fill(UNAVAILABLE), ...Array(12).fill(0)]);
    assert.equal(backEnd.about({ username: "dan" }).length, 1);
  });

  await t.step("a redirect is not followed, and silence ends at the timeout", async () => {
    backEnd.decide = (question) =>
      question.url.pathname === "/user" ? Response.redirect(`${backEnd.origin}/yes`) : status(200);
    assert.equal(await site.code("eve"), UNAVAILABLE);
    assert.deepEqual(backEnd.about({}, "/yes"), []);
    await site.use(keys.replace("60s", "50ms"));
    using _ = backEnd.hold(() => true);
    assert.equal(await site.code("eve"), UNAVAILABLE);
    await site.broker.line(/did not answer within 50 ms/);
  });

  await t.step(
    "without response, only an empty body, ok, or JSON whose ok is true says yes",
    async () => {
      const urls = `superuser_url: "${backEnd.origin}/super", acl_url: "${backEnd.origin}/acl"`;
      await site.use(`${keys}, ${urls}, cache_time: none`);
      const yes = ["", "ok", "ok\n", '{"ok":true}', '\ufeff {"Ok":true,"Error":""}'];
      const no = ['{"ok":false}', '{"ok":null}', "{}", "[true]", "true", "not ok", "okay"];
      const failures = [`\n<html>${SECRET}`, '{"ok":"true"}', '{"ok":tr'];
      for (const [i, body] of [...yes, ...no, ...failures].entries()) {
        const [isYes, isNo] = [yes.includes(body), no.includes(body)];
        const answer = (path: string) =>
          backEnd.decide = ({ url: { pathname } }) =>
            pathname === path ? new Response(body) : status(pathname === "/user" ? 200 : 403);
        answer("/user");
        assert.equal(await site.code("ann"), isYes ? 0 : isNo ? BAD_LOGIN : UNAVAILABLE, body);
        for (const path of isYes || isNo ? ["/super", "/acl"] : ["/acl"]) {
          answer(path);
          using client = await guarded.client(`user-${path.slice(1)}-${i}`);
          await guarded.publish(client, "log/a", "x", isYes ? 0 : isNo ? NOT_AUTHORIZED : 0x83);
        }
      }
      await site.broker.line(/refused a connection.*write response: status/);
      guarded.assertDiscreet();
    },
  );

  await t.step("a reload changes the form and the response mode", async () => {
    const modes = {
      status: { welcome: 0, '{"ok":false}': 0 },
      text: { ok: 0, OK: BAD_LOGIN, "": BAD_LOGIN, "wrong password": BAD_LOGIN },
      json: {
        '{"ok":true}': 0,
        '{"Ok":true,"Error":""}': 0,
        '\ufeff{"ok":true}': 0,
        '{"ok":false}': BAD_LOGIN,
        "{}": BAD_LOGIN,
        '{"ok":"true"}': UNAVAILABLE,
        "[true]": UNAVAILABLE,
        [`<html>${SECRET}`]: UNAVAILABLE,
      },
    };
    for (const [mode, answers] of Object.entries(modes)) {
      await site.use(
        `${keys}, response: ${mode}, format: form, method: PUT, user_agent: hub, cache_time: none`,
      );
      for (const [body, code] of Object.entries(answers)) {
        backEnd.decide = () => new Response(body);
        assert.equal(await site.code("a&password=b", SECRET, "x"), code, body);
      }
    }
    const { method, headers, body } = backEnd.questions.at(-1)!;
    assert.deepEqual([method, headers.get("user-agent")], ["PUT", "hub"]);
    assert.equal(body, `username=a%26password%3Db&password=${SECRET}&clientid=x`);
    guarded.assertDiscreet();
  });

  await t.step("G2.12 a superuser who stays connected is asked about again", async () => {
    const superusers = new Set(["boss", "admin"]);
    backEnd.decide = ({ url, fields }) =>
      status(url.pathname === "/user" || superusers.has(`${fields.username}`) ? 200 : 403);
    await site.use(
      `${keys}, superuser_url: "${backEnd.origin}/super", acl_url: "${backEnd.origin}/acl", ` +
        "cache_time: 1h, acl_cache_time: 1s",
    );
    using boss = await guarded.client("boss");
    using admin = await guarded.client("admin");
    backEnd.fails = () => true;
    await until("a failed question", () => backEnd.about({ username: "boss" }, "/super")[1]);
    await guarded.publish(boss, "any", "1");
    superusers.delete("boss");
    backEnd.fails = undefined;
    await boss.expectClose(NOT_AUTHORIZED);
    await guarded.publish(admin, "any", "1");
    using again = await guarded.client("boss");
    await guarded.publish(again, "any", "1", NOT_AUTHORIZED);
  });

  await t.step("HTTPS passes the certificate table of bridges", async () => {
    const ca = `${site.broker.directory}/ca.pem`;
    await checkHttpsCases(async ({ origin, trusted }) => {
      Deno.writeTextFileSync(ca, trusted);
      await site.use(`dialect: go-auth, url: "${origin}/user", ca_file: ${ca}, timeout: 60s`);
      assert.equal(await site.code("ann"), UNAVAILABLE);
      const isAbout = (line: string) => line.includes("gives no answer") && line.includes(origin);
      return await until("the failure's log line", () => site.broker.lines.find(isAbout));
    });
  });
});

Deno.test("a back end of EMQX", async (t) => {
  const says = (body: unknown) => backEnd.decide = () => Response.json(body);
  await using backEnd = new TestBackEnd(() => status(204));
  const keys = `dialect: emqx, timeout: 60s, url: "${backEnd.origin}/auth?id=\${clientid}&key=k1"`;
  await using site = await BackEndSite.start(
    `${keys}, headers: {X-User: "user \${username}", Authorization: Bearer k2}, ` +
      'body: {name: "${username}", secret: "${password}", from: "${peerhost}"}',
  );
  const { guarded } = site;

  await t.step("a client's text stays text in the query, the headers and JSON", async () => {
    const [name, id] = ['x","admin":"${password}', "/../a?b&key=#%0d"];
    backEnd.questions.length = 0;
    assert.equal(await site.code(name, SECRET, id), 0);
    const [{ url, headers, fields }] = backEnd.questions;
    assert.deepEqual([url.pathname, ...url.searchParams], ["/auth", ["id", id], ["key", "k1"]]);
    assert.equal(headers.get("x-user"), `user ${name}`);
    assert.deepEqual(fields, { name, secret: SECRET, from: "127.0.0.1" });
    for (const unsendable of ["a\r\nX-Admin: 1", "admin ", "é"]) {
      assert.equal(await site.code(unsendable, SECRET, "c"), BAD_LOGIN);
    }
    assert.equal(backEnd.questions.length, 1);
    assert.doesNotMatch(await site.get("/v1/operations/config") + site.broker.lines, /\bk[12]\b/);
  });

  await t.step("the path takes placeholders, and the body may be nested", async () => {
    await site.use(
      `dialect: emqx, timeout: 60s, url: "${backEnd.origin}/auth/\${clientid}/login", ` +
        'body: {user: {name: "${username}", tags: ["${listener}x", 7, "7"]}, mqtt: true}',
    );
    const name = '"},"admin":"${password}';
    assert.equal(await site.code(name, SECRET, "a/b?c#..%2e"), 0);
    const { url, body } = backEnd.questions.at(-1)!;
    assert.equal(url.pathname + url.search, "/auth/a%2Fb%3Fc%23..%252e/login");
    const { user, mqtt } = JSON.parse(body);
    assert.deepEqual([user.name, user.tags.slice(1), mqtt], [name, [7, "7"], true]);
    const before = backEnd.questions.length;
    for (const id of ["..", ".", "../health", "a/../..", "..\\b"]) {
      assert.equal(await site.code("ann", SECRET, id), BAD_LOGIN, id);
    }
    assert.equal(backEnd.questions.length, before);
  });

  await t.step("status 200 is no yes, and GET has the fields in its query", async () => {
    await site.use(`${keys}, method: GET, cache_time: none`);
    const answers: [unknown, number][] = [
      [{ result: "allow" }, 0],
      [{ result: "allow", is_superuser: null, acl: null, client_attrs: {} }, 0],
      [{ result: "deny" }, BAD_LOGIN],
      [{ result: "ignore" }, BAD_LOGIN],
      [{ result: "allow", expire_at: 1 }, BAD_LOGIN],
      [{}, UNAVAILABLE],
      ["allow", UNAVAILABLE],
      [{ result: "allow", expire_at: "soon" }, UNAVAILABLE],
      [{ result: "allow", expire_at: Date.now() }, UNAVAILABLE],
      [{ result: "allow", acl: [{ permission: "maybe" }] }, UNAVAILABLE],
    ];
    for (const [body, code] of answers) {
      says(body);
      assert.equal(await site.code("a b"), code, JSON.stringify(body));
    }
    const { method, fields } = backEnd.questions.at(-1)!;
    assert.deepEqual([method, fields.username, fields.password], ["GET", "a b", SECRET]);
    for (const [given, code] of [[200, UNAVAILABLE], [403, BAD_LOGIN], [500, UNAVAILABLE]]) {
      backEnd.decide = () => status(given);
      assert.equal(await site.code("ann"), code, `${given}`);
    }
  });

  await t.step("acl and is_superuser belong to the login, and expire_at ends it", async () => {
    const acl = [{ permission: "allow", action: "publish", topic: "own/${username}" }];
    says({ result: "allow", acl });
    using limited = await guarded.client("ann", { clientId: "limited" });
    says({ result: "allow", acl, is_superuser: true });
    using root = await guarded.client("ann", { clientId: "root" });
    await guarded.publish(limited, "own/ann", "1");
    await guarded.publish(limited, "own/bob", "1", NOT_AUTHORIZED);
    await guarded.publish(root, "own/bob", "1");
    // On a slow machine the login may expire before it is admitted, so it gets longer each time.
    let seconds = 0.5;
    using expiring = await until("a login before its expiry", async () => {
      backEnd.decide = () =>
        Response.json({ result: "allow", expire_at: Date.now() / 1_000 + (seconds *= 2) });
      const { client, connack } = await guarded.offer("ann");
      return connack.reasonCode === 0 ? client : void client.close();
    });
    assert.ok((await expiring.expect("disconnect")).reasonCode >= 0x80);
  });
});

Deno.test("a back end of EMQX is told the name in a client's certificate", async () => {
  await using backEnd = new TestBackEnd(() => status(204));
  const authority = Certified.authority("site");
  const port = freePort();
  await using broker = await BrokerProcess.start((place) => {
    const server = authority.issue({ commonName: "broker", dns: ["localhost"] });
    const files = { cert_file: server.cert, key_file: server.key, client_ca_file: authority.cert };
    const tls = Object.entries(files).map(([key, text]) => {
      Deno.writeTextFileSync(`${place.directory}/${key}`, text, { mode: 0o600 });
      return `${key}: ${place.directory}/${key}`;
    });
    return configurationText(place, {
      broker:
        `auth: {http: {dialect: emqx, timeout: 60s, url: "${backEnd.origin}/\${cert_common_name}"}}\n` +
        `amqp: {listen: {tcp: {address: "127.0.0.1:${port}", user_from_certificate: false, ` +
        `tls: {${tls.join(", ")}}}}}`,
    });
  });
  await broker.line(/listening for AMQP/);
  const { cert, key } = authority.issue({ commonName: "pump 7" });
  using client = AmqpClient.over(
    await Deno.connectTls({ hostname: "localhost", port, caCerts: [authority.cert], cert, key }),
  );
  await client.handshake({ user: "ann", password: SECRET });
  assert.deepEqual(backEnd.about({ username: "ann" }).map(({ url }) => url.pathname), [
    "/pump%207",
  ]);
});
