/** The conditions of EMQX's topic rules, for back ends and tokens. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { readTopicRules, rightsFor } from "../../../src/auth/acl/login_topics.ts";
import type { RuleClient } from "../../../src/auth/acl/rule_conditions.ts";
import { headOf } from "../../http/gateway.ts";
import { Guarded } from "../../support/guarded.ts";
import { freePort } from "../../support/ports.ts";
import { TestBackEnd } from "../http/back_end.ts";
import { withSecret } from "../jwt/issuer.ts";

const SECRET = "0123456789abcdef0123456789abcdef";
const CLIENT = { user: "ann", clientId: "plc-7", address: "10.9.0.4:5000", listener: "tcp" };

function rule(permission: string, topic: string, more: object = {}) {
  return { permission, action: "all", topic, ...more };
}

function granted(acl: unknown, client: Partial<RuleClient> = {}) {
  const reading = readTopicRules(acl);
  assert.ok("rules" in reading);
  return rightsFor(reading, { ...CLIENT, ...client });
}

/** Tells from an allow and a deny with the same conditions what these were taken for. */
function outcome(conditions: object, client?: Partial<RuleClient>) {
  const acl = ["allow", "deny"].map((permission) => rule(permission, "a", conditions));
  const applied = granted(acl, client).rights.topics!.map(({ deny }) => deny ? "deny" : "allow");
  return { "allow,deny": "holds", "": "fails", deny: "unknown" }[applied.join()];
}

Deno.test("G1.6 a condition holds, fails, or lets its rule only deny", () => {
  const cases: [string, object, Partial<RuleClient>?][] = [
    ["holds", { ipaddr: "10.9.0.0/16" }],
    ["holds", { ipaddr: "10.9.0.4" }, { address: "[::ffff:10.9.0.4]:1" }],
    // A PROXY header of version 2 gives an IPv4 client of a dual-stack proxy this form.
    ["holds", { ipaddr: "10.9.0.0/16" }, { address: "[::ffff:a09:4]:1" }],
    ["fails", { ipaddr: "10.9.0.5" }, { address: "[::ffff:a09:4]:1" }],
    ["unknown", { ipaddr: "::ffff:10.9.0.0/112" }],
    ["unknown", { ipaddr: "0:0:0:0:0:FFFF:a09:0/112" }],
    ["holds", { ipaddr: "10.9.7.7/16" }],
    ["holds", { ipaddr: "0.0.0.0/0" }],
    ["holds", { ipaddr: "fe80::/10" }, { address: "[fe80::1%eth0]:1" }],
    ["fails", { ipaddr: "10.9.0.5" }],
    ["fails", { ipaddr: "::/0" }],
    ["fails", { ipaddr: "fd00::/8" }, { address: "[fe80::1]:1" }],
    ["unknown", { ipaddr: "10.9.0.0/33" }],
    ["unknown", { ipaddr: ["10.9.0.4"] }],
    ["unknown", { ipaddr: "0.0.0.0/0" }, { address: "/run/mqtt.sock" }],
    ["holds", { clientid_re: "^plc-[0-9]+$", username_re: "(?i)\\AAN" }],
    ["holds", { clientid_re: "^ann$" }, { clientIdFromUser: true }],
    ["holds", { username_re: "^j..n$" }, { user: "jön" }],
    ["fails", { username_re: ".*" }, { user: "" }],
    ["fails", { clientid_re: "^x", zone: "plant" }],
    ["unknown", { clientid_re: ".*" }, { clientId: undefined }],
    ["unknown", { clientid_re: "7$" }, { clientId: "7\n" }],
    ["unknown", { username_re: "^\\w+$" }, { user: "jön" }],
    ...["", "[", "\\Qp", "[[:alpha:]]", "[[:<:]]p", "p{,2}", "[\\A]", "(p)\\1", "p++", "\\h", 7]
      .map((clientid_re): [string, object] => ["unknown", { clientid_re }]),
    ["holds", { listener: "tcp" }],
    ["fails", { listener: "ws" }],
    ["unknown", { listener: "tcp:default" }],
    ["unknown", { listener_re: "^(?!tcp:)" }],
    ["holds", { listener: "ssl:a", listener_re: "^ssl:" }, { listener: "ssl:a" }],
    ["fails", { listener: "ssl:b" }, { listener: "ssl:a" }],
    ["unknown", { zone: "default" }],
    ["unknown", { zone_re: ".*" }],
    ["unknown", { qos: { toString: 1 } }],
    ["holds", { qos: null, retain: null, ipaddr: null, zone: null, clientid_re: null }],
    ["holds", { username: "bob", clientid: "other", comment: 1, topics: ["b"] }],
  ];
  for (const [expected, conditions, client] of cases) {
    assert.equal(outcome(conditions, client), expected, JSON.stringify([conditions, client]));
  }
  for (const name of ["permission", "action", "topic"]) {
    assert.ok("fault" in readTopicRules([rule("allow", "a", { [name]: null })]), name);
  }
});

Deno.test("G1.6 the work for the expressions of one login is bounded", () => {
  assert.equal(outcome({ clientid_re: "^(a+)+$" }, { clientId: "a".repeat(200) + "!" }), "fails");
  const costly = (_: unknown, n: number) => rule("allow", "a", { clientid_re: `(a?){900}|${n}` });
  const { rights, unevaluated } = granted(Array.from({ length: 1_000 }, costly));
  assert.ok(rights.topics!.length > 0 && rights.topics!.length < 50);
  assert.deepEqual(unevaluated, ["clientid_re"]);
});

/** Each condition of EMQX's `emqx_authz_rule_raw.erl`, with a value that the client below fails. */
const FALSE = {
  qos: 2,
  retain: true,
  ipaddr: "10.9.0.0/16",
  clientid_re: "^plc-",
  username_re: "^admin",
  listener: "ssl:default",
  listener_re: "^ssl:",
  zone: "plant",
  zone_re: "^plant",
};

Deno.test("conditions in the rules of a back end and of a token", async (t) => {
  const acl = [
    ...Object.entries(FALSE).map(([name, it]) => rule("allow", `log/${name}`, { [name]: it })),
    rule("allow", "log/true", { ipaddr: "127.0.0.1", clientid_re: "top$", username_re: "^p" }),
  ];
  const token = withSecret(SECRET, { acl });
  await using backEnd = new TestBackEnd(() => Response.json({ result: "allow", acl }));
  const port = freePort();
  await using guarded = await Guarded.start(
    {},
    {
      broker: `http: {listen: {tcp: {address: "127.0.0.1:${port}"}}}\n` +
        `auth: {jwt: {secret: ${SECRET}, audience: gateway}, http: {dialect: emqx, url: "${backEnd.origin}", ` +
        'body: {username: "${username}"}}}',
    },
  );

  await t.step("G1.6 a rule grants nothing if one of EMQX's conditions is false", async () => {
    for (const password of ["for the back end", token]) {
      using laptop = await guarded.client("pump", { password, clientId: "laptop" });
      for (const name in FALSE) await guarded.publish(laptop, `log/${name}`, "x", 0x87);
      await guarded.publish(laptop, "log/true", "x");
      // The back end's answer is remembered, but not what it meant for the first client.
      using plc = await guarded.client("pump", { password, clientId: "plc-1" });
      await guarded.publish(plc, "log/clientid_re", "x");
      await guarded.publish(plc, "log/true", "x", 0x87);
    }
    assert.equal(backEnd.about({ username: "pump" }).length, 1);
  });

  await t.step("G1.6 HTTP shares a token's rights with no other address or id", async () => {
    const post = async (localAddress: string, target: string, body = "x") => {
      const headers = {
        Authorization: `Bearer ${token}`,
        "Content-Type": "application/json",
        "Content-Length": `${body.length}`,
        Connection: "close",
      };
      const socket = connect({ host: "127.0.0.1", port, localAddress });
      socket.write(headOf("POST", target, { headers }) + body);
      return Number((await socket.toArray()).join("").slice(9, 12));
    };
    assert.equal(await post("127.0.0.1", "/v1/topics/log/true?client_id=laptop"), 200);
    assert.equal(await post("127.0.0.2", "/v1/topics/log/true?client_id=laptop"), 403);
    const as = (clientid: string) => JSON.stringify({ topic: "log/true", payload: "x", clientid });
    assert.equal(await post("127.0.0.1", "/api/v5/publish", as("laptop")), 200);
    assert.notEqual(await post("127.0.0.1", "/api/v5/publish?client_id=laptop", as("x")), 200);
  });

  await t.step("G1.6 each source says once what it cannot evaluate", async () => {
    await guarded.broker.stop();
    const said = guarded.broker.lines.filter((line) => line.includes("cannot be evaluated"));
    assert.deepEqual(said.map((line) => /source=(\w+).* conditions="(.*)"/.exec(line)!.slice(1)), [
      ["http", "listener,listener_re,zone,zone_re"],
      ["jwt", "listener,listener_re,zone,zone_re"],
      // EMQX's route logs in before it knows a client id.
      ["jwt", "clientid_re,listener,listener_re,zone,zone_re"],
    ]);
  });
});
