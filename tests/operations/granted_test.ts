/** The page gives a caller only the rights that somebody wrote down. */
import assert from "node:assert/strict";
import { isInContainer } from "../../src/platform/container.ts";
import { hasStartLink } from "../../src/operations/start_link.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { accepted, load } from "../config/support.ts";
import { FirstHour } from "../support/first_hour.ts";
import { ask } from "../support/http.ts";
import { InProcessServer } from "../support/server.ts";
import { ShellBroker } from "../support/shell_broker.ts";

const NOBODY = {};
const ANNA = { userName: "anna", password: "secret" };
const ROWS = "/v1/operations/ingest/badges";
const CLOSED = /^403 This page has no operators[^]*saguin --passwd add[^]*password_file/;

Deno.test("the link is printed by default only in private, and only without passwords", () => {
  const links = (broker: string, variables = {}) => {
    const files = { "/operators": `ada:${cheapHash("secret")}\n` };
    const loading = load(`broker: {${broker}}`, files, { overrides: { variables } });
    const loaded = { ...loading, configuration: accepted(loading) };
    return [true, false].map((isPrivate) => hasStartLink(loaded, isPrivate));
  };
  const guarded = "operations: {password_file: /operators}";
  const onSocket = "operations: {listen: {tcp: {}, unix: {path: /s, password_file: /operators}}}";
  assert.deepEqual(links("id: a"), [true, false]);
  assert.deepEqual(links(guarded), [false, false]);
  assert.deepEqual(links(onSocket), [false, false]);
  assert.deepEqual(links("id: a", { SAGUIN_USER: "a", SAGUIN_PASSWORD: "secret" }), [false, false]);
  assert.deepEqual(links(`start_link: true, ${guarded}`), [true, true]);
  assert.deepEqual(links("start_link: false, operations: {}"), [false, false]);
  assert.deepEqual(links("start_link: true, operations: {actions: false}"), [false, false]);
});

Deno.test("a pipe gets no token, and a terminal only outside a container", async () => {
  await using hour = new FirstHour();
  await hour.start("");
  assert.match(hour.output, /Page +http:\S+\/ /);
  await hour.stop();
  const env = { SAGUIN_MQTT_PORT: `${hour.port}`, SAGUIN_HTTP_PORT: `${hour.page}` };
  for (const [more, printed] of [[{ container: "oci" }, false], [{}, !isInContainer()]] as const) {
    await using broker = await ShellBroker.start(
      "script -qefc 'exec ./saguin --ready-file pid' /dev/null",
      { cwd: hour.directory, env: { ...env, ...more } },
      /Recovered .*\r\n/,
    );
    Deno.kill(Number(Deno.readTextFileSync(`${hour.directory}/pid`)), "SIGTERM");
    assert.equal(broker.output.includes("#token="), printed);
    await broker.end();
  }
});

function acl(rules: string, more = ""): string {
  return `roles: {own: [{topic: "#", allow: [write]}], open: [${rules}]}
users: {anna: [own]}
anonymous: [open]
${more}`;
}

function site(hour: FirstHour, mqtt: string, broker = ""): void {
  hour.write("users", `anna:${cheapHash("secret")}\n`);
  hour.write(
    "saguin.yaml",
    `broker: {mqtt: {${mqtt}}, amqp: {listen: {tcp: {address: "127.0.0.1:0"}}}, ${broker}}
channels: {log: {type: append}}
ingest: {routes: ["badges/+:badges"]}`,
  );
}

Deno.test("05 4.6 a page without passwords follows the rights of anonymous clients at each reload", async () => {
  await using hour = new FirstHour();
  const all = '{topic: "#", allow: [read]}';
  const both = `${all}, {channel: log, allow: [read]}`;
  hour.write("acl.yaml", acl(both));
  site(
    hour,
    "password_file: users, acl_file: acl.yaml, allow_anonymous: true",
    "auth: {users: {}}",
  );
  await hour.start("-c saguin.yaml");
  await hour.publish(ANNA, "badges/north", '{"pin": 4711}');
  assert.match(await hour.ask(NOBODY, ROWS), /^200 .*4711/);
  assert.match(await hour.ask(NOBODY, "/v1/users"), /^403 .*needs the scope/);
  for (
    const narrower of [
      acl("{topic: badges/#, allow: [read]}"),
      acl("{topic: badges/#, allow: [read]}", "wide_filters: narrow"),
      acl(`${both}, {topic: badges/north, deny: [read]}`),
      acl(`${all}, {channel: log, allow: [write]}`),
    ]
  ) {
    hour.write("acl.yaml", narrower);
    assert.doesNotMatch(await hour.reload(), /nothing was reloaded/);
    assert.match(await hour.ask(NOBODY, ROWS), CLOSED, narrower);
  }
  for (const path of ["/", "/v1/operations/me", "/v1/operations/sessions", "/api/queues"]) {
    assert.match(await hour.ask(NOBODY, path), CLOSED);
  }
  for (const path of ["/health", "/metrics"]) assert.match(await hour.ask(NOBODY, path), /^200/);
  hour.write("acl.yaml", acl(both));
  await hour.reload();
  assert.match(await hour.ask(NOBODY, ROWS), /^200 .*4711/);
});

Deno.test("05 4.6 a page without passwords is closed where MQTT needs a login, except for the token", async () => {
  await using hour = new FirstHour();
  site(hour, "password_file: users", "start_link: true, operations: {listen: {unix: {path: o}}}");
  await hour.start("-c saguin.yaml");
  const onSocket = await ask({ transport: "unix", path: `${hour.directory}/o` }, ROWS);
  assert.match(`${onSocket.status} ${onSocket.body}`, CLOSED);
  assert.match(await hour.ask(ANNA, ROWS), CLOSED);
  assert.match(await hour.ask(NOBODY, ROWS), /Open the link with the token/);
  assert.match(await hour.ask(NOBODY, "/"), /^200 <!doctype/i, "the link needs the page");
  const [, token] = /#token=(\S+)/.exec(hour.output)!;
  for (const [sent, status] of [[token, 200], ["stale", 403]] as const) {
    const headers = { authorization: `Bearer ${sent}` };
    const answer = await fetch(`http://127.0.0.1:${hour.page}${ROWS}`, { headers });
    await answer.body?.cancel();
    assert.equal(answer.status, status);
  }
  assert.equal(hour.output.split(token).length, 2, "only the banner has the token");
});

Deno.test("05 4.6 an MQTT socket opens a page on TCP only if every user may open it", async () => {
  await using hour = new FirstHour();
  for (const [mode, answer] of [["0660", CLOSED], ["0666", /^200/]] as const) {
    site(hour, `listen: {tcp: {password_file: users}, unix: {path: mqtt.sock, mode: "${mode}"}}`);
    await hour.start("-c saguin.yaml");
    assert.match(await hour.ask(NOBODY, ROWS), answer);
  }
});

Deno.test("drop-channel and delete-now need their name, all or everything", async () => {
  await using server = new InProcessServer();
  const named = "/v1/actions/drop-channel,/v1/actions/delete-now";
  const operators = { plain: "", runner: ":/v1,/v1/actions", named: `:${named}`, all: ":all" };
  const lines = Object.entries(operators)
    .map(([name, scopes]) => `${name}:${cheapHash("secret")}${scopes}\n`);
  Deno.writeTextFileSync(`${server.place.directory}/operators`, lines.join(""), { append: true });
  await server.start();
  for (const name of [...Object.keys(operators), "operator"]) {
    const me = JSON.parse((await server.request("me", "GET", name)).body);
    const isAllowed = name !== "plain" && name !== "runner";
    assert.equal(me.deletes, name === "all" || name === "operator", name);
    assert.equal(me.actions.includes("publish"), name === "operator", name);
    for (const action of ["drop-channel", "delete-now"]) {
      const url = `http://127.0.0.1:${server.operationsPort}/v1/actions/${action}`;
      const answer = await fetch(url, {
        method: "POST",
        headers: {
          authorization: `Basic ${btoa(`${name}:secret`)}`,
          "content-type": "application/json",
        },
        body: "{}",
      });
      const text = await answer.text();
      assert.equal(answer.status, isAllowed ? 400 : 403, `${name}: ${text}`);
      assert.equal(text.includes(`needs the scope /v1/actions/${action}`), !isAllowed);
      assert.equal(me.actions.includes(action), isAllowed);
    }
  }
});

Deno.test("SAGUIN_USER may delete data with actions: true, although it has no written scope", async () => {
  await using hour = new FirstHour();
  const login = { SAGUIN_USER: "anna", SAGUIN_PASSWORD: "secret" };
  await hour.start("", { ...login, SAGUIN_BROKER__OPERATIONS__ACTIONS: "true" });
  assert.match(await hour.ask(ANNA, "/v1/operations/data?topic=a", "DELETE"), /^200/);
  assert.match(await hour.ask(ANNA, "/v1/actions/drop-channel", "POST", { channel: "a" }), /^404/);
  assert.match(await hour.ask(ANNA, "/v1/actions/publish", "POST", { topic: "a" }), /^403/);
});
