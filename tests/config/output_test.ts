/** `--check-config --output` loads again to the same thing. */
import assert from "node:assert/strict";
import { writeOut } from "../../src/config/output.ts";
import { isScalarKind } from "../../src/config/values/kinds.ts";
import { writeReference } from "../../src/config/reference.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { documentWith } from "./samples.ts";
import { accepted, channels, findings, load } from "./support.ts";

const NORTH = "/etc/saguin/north.yaml";

/** Channels and providers without their places, which a rewritten file moves. */
function resolved(text: string, others: Record<string, string> = {}) {
  return JSON.stringify(accepted(load(text, others)), (key, value) => {
    // The output names the page, so that it no longer gives way.
    if (key === "place" || key === "file" || key === "givesWay") return undefined;
    return value instanceof Map ? [...value] : value;
  });
}

function output(text: string, others: Record<string, string> = {}): string {
  const loading = load(text, others);
  if ("findings" in loading) assert.fail(loading.findings);
  return writeOut(loading.settings);
}

Deno.test("the document of a file with includes is one, says where from, and loads the same", () => {
  const text = channels(
    "- !include north.yaml",
    "- q:",
    "    type: queue",
    "    filter: shop/+/weld",
    "    retry: {backoff: linear, backoff_base: 90s}",
  );
  const others = {
    [NORTH]: '"1": {type: append, filter: "a/{b,c}/#", retention_period: none}\n' +
      "true: {type: latest, storage: ram}\n",
  };
  const written = output(text, others);
  assert.equal(resolved(written), resolved(text, others));
  assert.equal(
    output(written).replaceAll(/# from .*/g, "#"),
    written.replaceAll(/# from .*/g, "#"),
  );
  const at = written.indexOf("channels:");
  assert.equal(
    written.slice(at),
    [
      "channels:",
      "  # from /etc/saguin/north.yaml",
      "  1:",
      "    type: append",
      '    filter: "a/{b,c}/#"',
      "    storage: disk",
      "    start: floor",
      "    upgrade_qos: false",
      "    deliver_expired: false",
      "    retention_period: none",
      "    retention_bytes: none",
      "  # from /etc/saguin/north.yaml",
      "  true:",
      "    type: latest",
      '    filter: "true/#"',
      "    storage: ram",
      "    deliver_expired: false",
      "    retention_period: none",
      "    deletion_retention_period: 1d",
      "  # from /etc/saguin/saguin.yaml",
      "  q:",
      "    type: queue",
      "    filter: shop/+/weld",
      "    storage: disk",
      "    deliver_expired: false",
      "    visibility_timeout: 30s",
      "    done_on: answer",
      "    retry:",
      "      max_attempts: 5",
      "      count_lost_connections: true",
      "      backoff: linear",
      "      backoff_base: 90s",
      "    dlq_retention_period: none",
      "    dlq_retention_bytes: none",
      "",
    ].join("\n").replace('"true/#"', '"true/#"'),
  );
});

Deno.test("a bridge's inflight_per_topic is always printed, and the output keeps its speed", () => {
  for (const [keys, wholeWindow] of [["", true], ["inflight_per_topic: 1,", false]] as const) {
    const text = channels("log: {type: append}") + `bridges: {up: {${keys} client_id: c, ` +
      'peer: "tcp://peer.example:1883", topics: [{filter: a, direction: both}]}}\n';
    const written = output(text);
    assert.match(written, /^ {4}inflight_per_topic: 1$/m);
    assert.equal(accepted(load(written)).bridges[0].wholeWindow, wholeWindow);
    assert.equal(resolved(written), resolved(text));
  }
});

Deno.test("no half of a pair is printed, and no derived channel", () => {
  const written = output(channels("q: {type: queue}"));
  assert.ok(!/backoff|publish_commit|__dlq/.test(written), written);
  assert.deepEqual(findings(load(written)), []);
});

for (const key of SCHEMA.filter(({ kind }) => isScalarKind(kind) || kind.of === "texts")) {
  Deno.test(`${key.path} as printed loads again to the same`, () => {
    const samples: Record<string, readonly string[]> = {
      text: ['"null"', '"a: b # c"', "5", '"\\u0085\\u2028é"'],
      filter: ['"a/+/{b,c}/#"', "a/~"],
      mode: ['"0600"'],
      texts: ['["https://a.example:1", "http://[::1]"]', "[]"],
      path: ['"/a b/#c"', "/x"],
      address: ['"[::1]:1"', ":0"],
      flag: ["true", "false"],
    };
    const { kind } = key;
    const texts = key.path.endsWith(".peer") || key.path.endsWith(".columns")
      ? ["tls://peer.example:1"]
      : kind.of === "word"
      ? kind.words
      : samples[kind.of] ?? [];
    for (const text of texts) {
      const document = documentWith(key, text);
      const loading = load(document);
      // What a rule of the key refuses is not printed either.
      if ("findings" in loading) continue;
      const written = writeOut(loading.settings);
      if (key.path === "broker.auth.jwt.secret") {
        assert.match(Object(load(written)).findings, /is what --output prints for a secret/);
        continue;
      }
      assert.equal(resolved(written), resolved(document), written);
      assert.equal(output(written), written);
    }
  });
}

Deno.test("rfcs/manual/configuration.md is what the table says", () => {
  const page = Deno.readTextFileSync(
    new URL("../../rfcs/manual/configuration.md", import.meta.url),
  );
  assert.equal(
    page,
    writeReference(),
    "run make reference",
  );
});

Deno.test("the retention that channels and tables come to is printed", () => {
  const text = channels("log: {type: append}").replace("period: none", "period: 7d").replace(
    "bytes: none",
    "bytes: 1GiB",
  ) +
    "ingest: {routes: ['a:t', {filter: b, table: t, retention_period: 2h}, 'c:u']}\n";
  const written = output(text);
  assert.deepEqual(
    written.slice(written.indexOf("\nchannels:")).match(/(?<=retention_\w+: ).*/g),
    ["7d", "1GiB", "2h", "2h", "7d"],
  );
  assert.equal(resolved(written), resolved(text));
});
