import assert from "node:assert/strict";
import * as fc from "fast-check";
import { BridgeRoutes } from "../../src/bridge/describe.ts";
import { templateFault, templateOf, TopicMapping } from "../../src/topics/template.ts";
import { accepted, channels, findings, load } from "./support.ts";

const BOTH = { filter: "a/#", direction: "both" };

function text(...bridges: readonly object[]): string {
  const whole = bridges.map((
    keys,
    n,
  ) => [`b${n}`, { peer: "tcp://far.example:1883", client_id: "c", topics: [BOTH], ...keys }]);
  return channels("jobs: {type: queue}", "state: {type: latest}") +
    `bridges: ${JSON.stringify(Object.fromEntries(whole))}\n`;
}

function inbound(filter: string, topic?: string, more = {}) {
  return { topics: [{ filter, topic, direction: "in", ...more }] };
}

Deno.test("what a bridge cannot honour is one finding", () => {
  const cases: [string, string][] = [
    [text({ peer: "tcp://far.example:70000" }), "a host and a port"],
    [text({ peer: "tls://far.example:1/mqtt" }), "has a path"],
    [text({ ca_file: "/ca" }), "without TLS"],
    [text({ peer: "tls://far.example:1", cert_file: "/c" }), "without key_file"],
    [text({ password_file: "/p" }), "without user"],
    [text({}, { peer: "tcp://FAR.example:1883" }), "at the same peer"],
    [text({ keep: "1MiB" }).replace("default: disk", "default: ram"), "needs a disk"],
    [text({ topics: [BOTH, { ...BOTH, filter: "{a,b}/#" }] }), "repeats the rule"],
    [text({ topics: [{ ...BOTH, topic: "b/$#" }] }), "does not go with direction both"],
    [text({ topics: [{ ...BOTH, filter: "$SYS/#" }] }), "begins with $"],
    [text(inbound("a", "b", { keep: "1MiB" })), "what goes out"],
    [text(inbound("a")), "topic is missing"],
    [text(inbound("a+b", "b")), "is no topic filter"],
    [text(inbound("{a,$saguin}/x", "b")), "never crosses"],
    [text(inbound("{a,b}/+", "$2")), "uses $2"],
    [text(inbound("+", "$0")), "uses $0"],
    [text(inbound("a", "b/$#")), "does not end in #"],
    [text(inbound("a/#", "$#/b")), "whole last level"],
    [text(inbound("a", "${1}")), "stands for nothing"],
    [text(inbound("a", "b/+")), "holds a wildcard"],
    [text(inbound("a", "$SYS/b")), "belong to the broker"],
    [text(inbound("a", "$$saguin/b")), "belong to the broker"],
    [text({ alpn: "mqtt" }), "without TLS"],
    [text({ proxy: "https://proxy.example:443" }), "is not http://host:port"],
    [text({ proxy: "http://u:secret@proxy.example:1" }), '***@proxy.example:1" holds a login'],
    [text({ proxy_user: "u" }), "without proxy"],
    [text(inbound("a", "b" + "/b".repeat(200))), "201 levels"],
    [text(inbound("#", "jobs/__dlq/$#")), "dead letters"],
  ];
  for (const [document, says] of cases) {
    const found = findings(load(document));
    assert.ok(found.length === 1 && found[0].includes(says), `${says}: ${found}`);
  }
  accepted(load(text(inbound("$SYS/#", "jobs/$#"), { peer: "wss://[::1]:443/a?b" })));
});

Deno.test("a template puts in what the wildcards matched", () => {
  const cases: [string, string, string, string?][] = [
    ["fleet/+/telemetry/#", "r/t/$1/$#", "fleet/v7/telemetry/a/b", "r/t/v7/a/b"],
    ["+/+", "$2-x/$1$1", "a/b", "b-x/aa"],
    ["a/+/+", "b/$1/$2", "a/$2/", "b/$2/"],
    ["a/#", "b/$#", "a", "b"],
    ["a/#", "b/$#", "a/", "b/"],
    ["#", "b/$#", "/a", "b//a"],
    ["a/#", "$#", "a"],
    ["a/#", "$#", "a/$SYS"],
    ["a/#", "$#", "a/$aws/b"],
    ["a/+", "$$$1/kv", "a/saguin"],
    ["a/+", "$aws/things/$1", "a/b", "$aws/things/b"],
    ["a/+", "$$iothub/?$rid=$1$$1$", "a/7", "$iothub/?$rid=7$1$"],
    ["$aws/#", "/b/$#", "$aws/c", "/b/c"],
    ["a/#", "events/", "a/b/c", "events/"],
  ];
  for (const [filter, template, topic, made] of cases) {
    assert.equal(new TopicMapping(filter, template).map(topic), made);
  }
});

Deno.test("the template of a filter gives each matching topic unchanged", async () => {
  const level = fc.constantFrom("a", "", "$", "$1", "$$", "$aws", "x$", "$.ct=1", "+");
  await fc.assert(
    fc.property(fc.array(level, { minLength: 2, maxLength: 5 }), fc.boolean(), (levels, tail) => {
      const filter = levels.join("/") + (tail ? "/#" : "");
      const topic = filter.replaceAll("+", "7").replace("#", "$1/");
      assert.equal(templateFault(filter, templateOf(filter)), undefined);
      assert.equal(new TopicMapping(filter, templateOf(filter)).map(topic), topic);
    }),
    { seed: 1 },
  );
});

Deno.test("the summary warns of merged topics, of queues and of rules that never match", () => {
  const topics = [...inbound("a/+", "state/all").topics, { ...BOTH, filter: "#" }, BOTH];
  const summary = new BridgeRoutes(accepted(load(text({ topics })))).summary();
  assert.match(
    summary,
    /in "a\/\+": lands in state \(latest\)\n.*\n.*\$1 is not used.*\n.*overwrite/,
  );
  assert.match(summary, /; crosses jobs \(queue\), never served/);
  assert.match(summary, /nothing goes out by this rule: "#" matches first/);
});
