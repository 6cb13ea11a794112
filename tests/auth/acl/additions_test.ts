/** Denied topics, clients without a name, listeners with their own users, and names that hide something. */
import assert from "node:assert/strict";
import { systemClock } from "../../../src/platform/time/clock.ts";
import { LogfmtLog } from "../../../src/platform/log/log.ts";
import { visible, visibleJson } from "../../../src/platform/text/visible.ts";
import { runToEnd, temporaryPlace } from "../../support/broker_process.ts";
import { configuration, write } from "../../support/guarded.ts";
import { acl, aclFindings, everybody } from "../support.ts";

Deno.test("R8 deny takes a topic away whatever grants it, in channels too", () => {
  const rules = everybody(
    '{topic: "#", allow: [read, write]}',
    "{channel: pump-state, allow: [read, write, delete]}",
    "{channel: tasks, allow: [consume]}",
    "{topic: a/secret/#, deny: [read]}",
    "{topic: plant/pump/1/state, deny: [write]}",
    "{topic: tasks/secret, deny: [read]}",
  ).rules("u", "c");
  assert.equal(rules.mayRead("a/secret/1", undefined), false);
  assert.equal(rules.mayPublish("a/secret/1", undefined, false), true);
  assert.deepEqual(["a/#", "a/open/#"].map((filter) => rules.maySubscribe(filter)), [false, true]);
  for (const empty of [false, true]) {
    assert.equal(rules.mayPublish("plant/pump/1/state", "pump-state", empty), false);
    assert.equal(rules.mayPublish("plant/pump/2/state", "pump-state", empty), true);
  }
  assert.equal(rules.mayConsume("tasks"), false);
});

Deno.test("R8 a name that cannot be put into a denial does not lift it", () => {
  const file = everybody("{topic: a/#, allow: [read]}", "{topic: a/%u/key, deny: [read]}");
  assert.equal(file.rules("x", "c").mayRead("a/x/key", undefined), false);
  assert.equal(file.rules("x", "c").mayRead("a/y/key", undefined), true);
  assert.equal(file.rules("x/y", "c").mayRead("a/x/y/key", undefined), false);
});

Deno.test("anonymous and listeners say who has which roles in place of users", () => {
  const file = acl(`roles:
  named: [{topic: named, allow: [read]}]
  own: [{topic: id/%c, allow: [read]}, {topic: user/%u, allow: [read]}]
users: {"*": [named]}
anonymous: [own]
listeners: {tcp: {users: {ann: [own]}}}`);
  const readable = (user: string, listener?: string) =>
    ["named", "id/c", `user/${user}`]
      .filter((topic) => file.at(listener).rules(user, "c").mayRead(topic, undefined));
  assert.deepEqual(readable(""), ["id/c"]);
  assert.deepEqual(readable("ann"), ["named"]);
  assert.deepEqual(readable("anonymous"), ["named"]);
  assert.deepEqual(readable("ann", "tcp"), ["id/c", "user/ann"]);
  assert.deepEqual(readable("", "tcp"), []);
  assert.match(aclFindings("listeners: {tpc: {}}")[0], /listeners.tpc is no MQTT listener/);
  assert.match(aclFindings("users: {}\nwide_filters: yes")[0], /write refuse or narrow/);
});

Deno.test("allow_anonymous beside an ACL file needs anonymous: in it", async () => {
  const place = temporaryPlace();
  const files = { users: ["ann"], acl: "users: {}", mqtt: "allow_anonymous: true" };
  write(place, files);
  Deno.writeTextFileSync(`${place.directory}/b.yaml`, configuration(place, files, {}));
  const { code, stderr } = await runToEnd(["--check-config", `${place.directory}/b.yaml`]);
  Deno.removeSync(place.directory, { recursive: true });
  assert.equal(code, 1);
  assert.match(stderr, /8:22 broker\.mqtt\.allow_anonymous "true" cannot stand beside acl_file/);
});

Deno.test("characters that do not show are escapes in the log, in findings and in JSON", () => {
  for (const unseen of "\x1b\u00a0\u00ad\u061c\u200b\u202e\u2060\u3164\ufe0f\ufeff\u{e0041}") {
    const name = `a${unseen}b`;
    const shown = aclFindings(`roles: {${visibleJson(name)}: []}\nusers: {u: [nope]}`);
    new LogfmtLog("b", "info", systemClock, (line) => shown.push(line)).info("m", { name });
    for (const line of shown) assert.match(line, /^[ -~]*a(\\u[0-9a-f]{4})+b[ -~]*\n?$/);
    assert.equal(JSON.parse(visibleJson(name)), name);
  }
  assert.equal(visible("Küche 温度"), "Küche 温度");
});
