/** Who may use the HTTP listener for applications: logins, origins, rates and connection limits. */
import assert from "node:assert/strict";
import { HttpLoginCache } from "../../src/http/login_cache.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { PASSWORD, UserSite } from "../auth/users/site.ts";
import { ManualTime } from "../broker/rig.ts";
import { acl, EVERYTHING, SECRET } from "../support/guarded.ts";
import { basic } from "../support/http.ts";
import { until } from "../support/wait.ts";
import { askAt, Gateway, headOf } from "./gateway.ts";
import { Records } from "./records/reading.ts";
import { offeredLogin } from "../../src/http/logins.ts";

const PANEL = "https://panel.example.com";
const USERS = ["ann", "bob", "dev", "slow", "plain"];
const ACL = `roles:
  all: [${EVERYTHING}]
  own: [{topic: "dev/%c/#", allow: [write, read]}]
  plain: [{topic: "#", allow: [write]}, {broker: features, deny: [retained, qos2]}]
users:
  ann: [all]
  bob: [own]
  dev: {roles: [own], client_ids: ["%u-*"]}
  slow: {roles: [all], limits: {publish_bytes: 10}}
  plain: [plain]
`;

Deno.test("callers of a listener with users", async (test) => {
  await using gateway = await Gateway.start(
    { users: USERS, acl: ACL },
    { http: `allowed_origins: ["${PANEL}"],` },
  );
  const { guarded } = gateway;
  const status = async (target: string, user?: string, headers = {}) =>
    (await gateway.ask("POST", `/v1/topics/${target}`, { user, headers, body: "x" })).status;

  await test.step("H1.3 a caller needs an MQTT user's password, and a refusal is listed", async () => {
    assert.equal(await status("log/a", "ann"), 200);
    const nameless = await gateway.get("/v1/topics/log/a");
    assert.equal(nameless.status, 401);
    assert.match(nameless.headers.get("www-authenticate")!, /^Basic/);
    const ask = (headers: Record<string, string>) =>
      gateway.ask("GET", "/v1/topics/a", { headers });
    const [wrong, unknown] = [
      await ask(basic("ann", "wrong-horse")),
      await ask(basic("x", SECRET)),
    ];
    assert.deepEqual([wrong.status, wrong.body], [401, unknown.body]);
    assert.equal(wrong.headers.get("connection"), "close");
    for (const Authorization of [`Bearer ${SECRET}`, "Basic !", "Digest a"]) {
      assert.equal((await ask({ Authorization })).status, 401);
    }
    await guarded.broker.line(/refused an HTTP request.* user=ann .*the password is wrong/);
    assert.equal(await status("log/a", "bob"), 403);
    const { recent } = (await gateway.operations("/v1/operations/refused")).json;
    assert.match(JSON.stringify(recent), /\(http bob\).*the password is wrong/);
    assert.ok(!guarded.broker.lines.join().includes("wrong-horse"));
    guarded.assertDiscreet();
  });

  await test.step("client_id fills %c, within client_ids and not another user's", async () => {
    assert.equal(await status("dev/dev-1/a?client_id=dev-1", "dev"), 202);
    assert.equal(await status("dev/dev-2/a?client_id=dev-1", "dev"), 403);
    assert.equal(await status("dev/other/a?client_id=other", "dev"), 401);
    assert.equal(await status("dev//a", "dev"), 401);
    assert.equal(await status("dev//a", "bob"), 403);
    assert.equal(await status("dev/x/a?client_id=%2B", "bob"), 403);
    const emqx = async (user: string, clientid: string) => {
      const body = JSON.stringify({ topic: `dev/${clientid}/a`, payload: "", clientid });
      return (await gateway.post("/api/v5/publish", body, user)).status;
    };
    assert.deepEqual([await emqx("dev", "dev-1"), await emqx("dev", "other")], [202, 401]);
    using _device = await guarded.client("dev", { clientId: "dev-1" });
    assert.equal(await status("dev/dev-1/a?client_id=dev-1", "bob"), 403);
    assert.equal(await emqx("bob", "dev-1"), 403);
    assert.equal(await status("dev/dev-1/a?client_id=dev-1", "dev"), 202);
  });

  await test.step("denied features are denied", async () => {
    assert.equal(await status("a", "plain"), 202);
    assert.equal(await status("a?retain=true", "plain"), 403);
    assert.equal(await status("a?qos=2", "plain"), 403);
  });

  await test.step("H1.5 neither a new connection nor a new client id refills a rate", async () => {
    assert.equal((await gateway.post("/v1/topics/log/s", "x".repeat(50_000), "slow")).status, 200);
    for (const query of ["", "?client_id=fresh"]) {
      const { status, headers } = await gateway.post(`/v1/topics/log/s${query}`, "x", "slow");
      assert.equal(status, 429);
      assert.ok(Number(headers.get("retry-after")) > 4_000);
    }
    assert.equal(await status("log/s", "ann"), 200);
  });

  await test.step("a page of another origin is refused unless it is listed", async () => {
    const form = { "Content-Type": "application/x-www-form-urlencoded" };
    for (const Origin of ["https://other.example.com", "null", "file://", `${PANEL}:444`]) {
      for (const method of ["POST", "GET", "OPTIONS"]) {
        const asked = { user: "ann", headers: { ...form, Origin }, body: "x" };
        const { status, headers } = await gateway.ask(method, "/v1/topics/state/page", asked);
        assert.deepEqual([status, headers.get("access-control-allow-origin")], [403, undefined]);
      }
    }
    assert.equal((await gateway.get("/v1/topics/state/page", "ann")).status, 404);
    const image = { user: "ann", headers: { "Sec-Fetch-Site": "cross-site" } };
    assert.equal((await gateway.ask("GET", "/v1/topics/log/a", image)).status, 403);
    assert.equal(await status("log/a", "ann", { Origin: "http://127.0.0.1" }), 200);
    assert.equal(await status("log/a", "ann", { Origin: PANEL }), 200);
    const asked = "authorization,last-event-id";
    const headers = { "Origin": PANEL, "Access-Control-Request-Headers": asked };
    const preflight = await gateway.ask("OPTIONS", "/v1/topics/a", { headers });
    const allowed = (name: string) => preflight.headers.get(`access-control-allow-${name}`);
    assert.deepEqual(
      [preflight.status, allowed("origin"), allowed("methods"), allowed("headers")],
      [204, PANEL, "GET, HEAD, POST", asked],
    );
    const refused = await gateway.ask("GET", "/v1/topics/a", { headers });
    assert.deepEqual(
      [refused.status, refused.headers.get("access-control-allow-origin")],
      [401, PANEL],
    );
  });

  await test.step("a reload changes origins, and the ACL file's entry for the listener", async () => {
    const { broker } = guarded;
    const file = `${broker.directory}/saguin.yaml`;
    Deno.writeTextFileSync(file, Deno.readTextFileSync(file).replace(PANEL, "http://new"));
    await guarded.reload({ acl: `${ACL}listeners: {http: {users: {bob: [all]}}}` });
    assert.deepEqual([await status("log/a", "ann"), await status("log/a", "bob")], [403, 200]);
    assert.equal(await status("log/a", "bob", { Origin: PANEL }), 403);
    assert.equal(await status("log/a", "bob", { Origin: "http://new" }), 200);
    assert.ok(!broker.lines.some((line) => line.includes("waits for a restart")));
  });

  await test.step("H1.3 a login does not outlive its password or its user", async () => {
    await guarded.reload({ acl: acl({ ann: EVERYTHING, bob: EVERYTHING }) });
    using open = await gateway.open();
    const headers = { "Content-Length": "1", "Expect": "100-continue" };
    await open.write(headOf("POST", "/v1/topics/state/late", { user: "ann", headers }));
    assert.equal((await open.answer()).status, 100);
    assert.equal(await status("log/a", "bob"), 200);
    Deno.writeTextFileSync(`${guarded.broker.directory}/passwords`, `ann:${cheapHash("new")}\n`);
    await guarded.reload({});
    await open.write("x");
    assert.equal((await open.answer()).status, 401);
    assert.deepEqual([await status("log/a", "ann"), await status("log/a", "bob")], [401, 401]);
    const late = await gateway.ask("GET", "/v1/topics/state/late", {
      headers: basic("ann", "new"),
    });
    assert.equal(late.status, 404);
  });
});

Deno.test("callers of a listener without users", async (test) => {
  await using gateway = await Gateway.start(
    {},
    { http: "allowed_hosts: [Gateway.local],", limits: "max_connections: 2" },
  );
  const post = (headers = {}) => headOf("POST", "/v1/topics/log/a", { headers });

  await test.step("an anonymous caller cannot come by a website's name", async () => {
    const status = async (Host: string) => {
      const headers = { Host, Origin: `http://${Host}` };
      return (await gateway.ask("POST", "/v1/topics/log/a", { headers })).status;
    };
    for (const host of ["site.example.com:9884", "127.0.0.1.example.com"]) {
      assert.equal(await status(host), 403);
    }
    for (const host of ["localhost:9884", "[::1]:9884", "gateway.local"]) {
      assert.equal(await status(host), 200);
    }
  });

  const waiting = async () => {
    const http = await gateway.open();
    await http.write(post({ "Content-Length": "1", "Expect": "100-continue" }));
    assert.equal((await http.answer()).status, 100);
    return http;
  };

  await test.step("at max_connections an idle connection makes room, and a busy one not", async () => {
    using idle = await gateway.open();
    await idle.write(post());
    await idle.answer();
    using _first = await waiting();
    using _second = await waiting();
    assert.equal(await idle.closed(), "");
    const { status, headers, json } = await gateway.get("/v1/topics/log/a");
    assert.deepEqual([status, headers.get("connection")], [503, "close"]);
    assert.match(json.reason, /max_connections/);
    await using events = await new Records(gateway, "log").stream();
    assert.equal((await events.last()).error, "unavailable");
  });

  await test.step("connections without a request give way to MQTT clients", async () => {
    await until("no connection", async () => !await gateway.holds("http_connections"));
    using silent = await gateway.open();
    using unfinished = await gateway.open();
    await unfinished.write(post() + "GET /v1/topics/lo");
    await unfinished.answer();
    using _first = await gateway.guarded.client("first");
    using _second = await gateway.guarded.client("second");
    assert.deepEqual([await silent.closed(), await unfinished.closed()], ["", ""]);
  });

  await test.step("a stop answers the request in progress", async () => {
    await until("room", async () => (await gateway.get("/v1/topics/none")).status === 404);
    using http = await waiting();
    using idle = await gateway.open();
    await idle.write(post());
    await idle.answer();
    const stopped = gateway.guarded.broker.stop();
    await idle.closed();
    await http.write("x");
    assert.equal((await http.answer()).status, 200);
    assert.equal((await stopped).code, 0);
  });
});

Deno.test("a connection that stays silent is closed at connect_timeout", async () => {
  await using gateway = await Gateway.start({}, { limits: "connect_timeout: 1s" });
  using silent = await gateway.open();
  assert.equal(await silent.closed(), "");
});

Deno.test("H1.3 a user name may be a MAC address, or have a colon if the query names it", () => {
  const read = (user: string, password: string, named?: string) => {
    const offered = offeredLogin([basic(user, password).Authorization], named);
    return offered && [offered.user, new TextDecoder().decode(offered.password)];
  };
  assert.deepEqual(read("zoë", "a:b"), ["zoë", "a:b"]);
  assert.deepEqual(read("48:E1:e9:00:11:22", "a:b"), ["48:E1:e9:00:11:22", "a:b"]);
  assert.deepEqual(read("é:b", "c", "é:b"), ["é:b", "c"]);
  assert.equal(read("ann", "c", "bob"), undefined);
  assert.equal(offeredLogin([`Basic ${btoa("\xff:a")}`]), undefined);
});

Deno.test("H1.3 a login is remembered for a minute, within a bound", async () => {
  const time = new ManualTime();
  const cache = new HttpLoginCache<number>(time);
  const key = (user: string, password: string) =>
    cache.keyOf([user], new TextEncoder().encode(password));
  cache.set(key("ab", "c"), 1, 1);
  assert.deepEqual([cache.get(key("ab", "c")), cache.get(key("a", "bc"))], [1, undefined]);
  await time.pass(60_000);
  assert.equal(cache.get(key("ab", "c")), undefined);
  for (let i = 0; i < 200; i++) cache.set(`${i}`, i, 16_000);
  assert.deepEqual([cache.get("0"), cache.get("199")], [undefined, 199]);
});

Deno.test("a bulk request holds a run-time user to its client id", async () => {
  await using site = await UserSite.open();
  await site.add("pump", "sensor");
  const status = async (...ids: string[]) => {
    const body = JSON.stringify(
      ids.map((clientid) => ({ topic: "plant/a", payload: "", clientid })),
    );
    const headers = basic("pump", PASSWORD);
    return (await askAt(site.http, "POST", "/api/v5/publish/bulk", { body, headers })).status;
  };
  assert.equal(await status("pump-1", "pump-2"), 202);
  await site.post("change", "pump", { client_id: "pump-1" });
  assert.deepEqual([await status("pump-1"), await status("pump-1", "pump-2")], [202, 401]);
});
