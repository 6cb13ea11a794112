/** The configurations that are shipped load, from disk. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { loadCredentials } from "../../src/auth/credentials.ts";
import { parseAddress } from "../../src/config/values/address.ts";
import { Findings } from "../../src/config/yaml/finding.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { isScalarKind } from "../../src/config/values/kinds.ts";
import type { Block, Setting } from "../../src/config/settings.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { cheapHash } from "../auth/support.ts";
import { accepted, FILE, findings, load } from "./support.ts";

const FIXTURES = new URL("../../fixtures/", import.meta.url);

function fixture(name: string): string {
  return Deno.readTextFileSync(new URL(name, FIXTURES));
}

/** Every key that a file writes. */
function* written(block: Block): Generator<Setting> {
  for (const setting of block.settings.values()) {
    if (setting.written) yield setting;
  }
  for (const under of block.blocks.values()) yield* written(under);
  for (const items of block.lists.values()) {
    for (const item of items) yield* written(item);
  }
}

Deno.test("the quickstart loads and holds one channel of each type", () => {
  const path = fileURLToPath(new URL("../../fixtures/quickstart.yaml", import.meta.url));
  const configuration = accepted(loadConfiguration(path));
  assert.deepEqual(configuration.channels.map(({ name, type, filter }) => [name, type, filter]), [
    ["events", "append", "iot/+/devices/telemetry/#"],
    ["jobs", "queue", "iot/+/work/+"],
    ["jobs__dlq", "append", "iot/+/work/+/__dlq"],
    ["state", "latest", "iot/+/devices/state"],
  ]);
  assert.equal(configuration.mqtt.listeners[0].allowAnonymous, true);
  const jobs = configuration.channels[1];
  assert.ok(jobs.type === "queue");
  assert.deepEqual([jobs.visibilityTimeoutMs, jobs.maxAttempts], [30_000, 5]);
});

Deno.test("the quickstart serves MQTT to this machine only", () => {
  const [listener] = accepted(load(fixture("quickstart.yaml"))).mqtt.listeners;
  assert.deepEqual(listener.address, parseAddress("127.0.0.1:1883"));
});

for (
  const [name, aclName] of [
    ["home-hub.yaml", undefined],
    ["plant-gateway.yaml", undefined],
    ["fleet-broker.yaml", "fleet-broker.acl.yaml"],
    ["annotated.yaml", "annotated.acl.yaml"],
  ] as const
) {
  Deno.test(`${name} loads, and so does what it names`, () => {
    const configuration = accepted(load(fixture(name)));
    const found = new Findings();
    const users = new TextEncoder().encode(`someone:${cheapHash("pw")}\n`);
    loadCredentials(configuration, (path) => {
      if (path !== configuration.mqtt.aclFile) return users;
      return new TextEncoder().encode(fixture(aclName!));
    }, found);
    assert.equal(found.empty ? "" : found.report(FILE), "");
    assert.equal(configuration.mqtt.aclFile === undefined, aclName === undefined);
  });
}

Deno.test("the annotated ACL file lets in what the annotated bridge fetches", () => {
  const configuration = accepted(load(fixture("annotated.yaml")));
  const read = (path: string) =>
    new TextEncoder().encode(
      path === configuration.mqtt.aclFile ? fixture("annotated.acl.yaml") : "",
    );
  const [{ localUser, name }] = configuration.bridges.filter(({ localUser }) => localUser);
  const rules = loadCredentials(configuration, read, new Findings()).acl!.rules(localUser!, name);
  assert.ok(rules.mayPublish("plant/7/reading/power", "log", false));
  assert.ok(rules.mayPublish("alarms/fire", undefined, false));
  assert.ok(!rules.mayPublish("plant/7/job", "work", false));
});

/** The keys of the annotated file. */
function annotated(): readonly Setting[] {
  const loading = load(fixture("annotated.yaml"));
  assert.deepEqual(findings(loading), []);
  if ("findings" in loading) throw new TypeError("it has findings");
  return [...written(loading.settings)];
}

Deno.test("the annotated file names every key of the table", () => {
  const paths = new Set(annotated().map(({ key }) => key.path));
  // This key belongs to the other dialect, so the file has it as a comment.
  paths.add("broker.auth.http.body");
  // These are the alternatives to `jwks_url`, so the file has them as comments too.
  for (const key of ["jwks_file", "public_key_file", "secret_file", "secret", "secret_encoding"]) {
    paths.add(`broker.auth.jwt.${key}`);
  }
  const missing = SCHEMA.map(({ path }) => path).filter((path) =>
    !paths.has(path) && ![...paths].some((other) => other.startsWith(`${path}.`))
  );
  assert.deepEqual(missing, []);
});

Deno.test("the annotated file writes the default of every key that has one", () => {
  for (const { key, path, text } of annotated()) {
    const fixed = key.default;
    if (typeof fixed === "string" && isScalarKind(key.kind)) assert.equal(text, fixed, path);
  }
});
