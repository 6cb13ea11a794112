import assert from "node:assert/strict";
import { waitingForRestart } from "../../src/config/changes.ts";
import { settingsInForce } from "../../src/config/in_force.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { documentWith, sample } from "./samples.ts";
import type { Settings } from "../../src/config/settings.ts";
import { broker, LEAST, load } from "./support.ts";

function settings(text: string): Settings {
  const loading = load(text);
  if ("findings" in loading) assert.fail(loading.findings);
  return loading.settings;
}

function waiting(started: string, now: string): string[] {
  return waitingForRestart(settings(started), settings(now));
}

Deno.test("nothing waits for a restart where the file says the same in other words", () => {
  assert.deepEqual(waiting(LEAST, LEAST), []);
  assert.deepEqual(
    waiting(LEAST, `# a comment\n${broker("limits: {max_subscriptions: 10000}")}`),
    [],
  );
});

Deno.test("what a reload takes over does not wait for a restart", () => {
  const listener = (origins: string) =>
    `mqtt: {listen: {ws: {address: ":8083", same_origin: false, allowed_origins: [${origins}]}}}`;
  assert.deepEqual(
    waiting(
      broker(listener("https://a.example")),
      broker("log_level: debug", listener("https://b.example")),
    ),
    [],
  );
});

Deno.test("keys that are new, changed or gone are named by their full paths", () => {
  const listen = (address: string) =>
    `mqtt: {listen: {tcp: [{name: plain, address: "${address}"}, {name: other, address: ":1884"}]}}`;
  assert.deepEqual(
    waiting(
      `${broker(listen(":1883"))}channels: {a: {type: append}, b: {type: latest}}\n`,
      `${broker(listen(":1885"), "limits: {max_keepalive: 9m}")}` +
        "channels: {a: {type: append, retention_period: 3d}, c: {type: latest}}\n",
    ).sort(),
    [
      "broker.mqtt.listen.tcp[plain].address",
      "channels.a.retention_period",
      "channels.b",
      "channels.c",
      "limits.max_keepalive",
    ],
  );
});

/** The keys that reloading.md lists. */
const RELOADABLE = new RegExp(
  "^(bridges|alerts)\\.|^channels\\..*retention_|^ingest\\.routes\\.(rollups\\.)?retention_period$|" +
    "^ingest\\.routes\\.(filter|payload|each|valid_if|store_cleared|received_at|qos0_commit_interval)$|" +
    "^broker\\.(log_level|presence|mqtt\\.(sparkplug|single_)|session\\.store_after|auth\\.(jwt|http)\\.|" +
    "storage\\.default_retention|retained\\.(qos0|retention))|(same_origin|allowed_origins)$",
);

Deno.test("no reloadable key waits for a restart, whether it is added, changed or removed", () => {
  const room = { isOpen: () => true, hasAmqpQueue: () => false };
  const others = ["false", "7s", "2GiB", "2", "other", "other/#"];
  let pairs = 0;
  for (const key of SCHEMA.filter(({ path }) => RELOADABLE.test(path))) {
    if (["block", "named", "rows"].includes(key.kind.of)) continue;
    const [first, ...rest] = [sample(key), undefined, ...others]
      .map((text) => load(documentWith(key, text))).filter((each) => "settings" in each);
    for (const [running, now] of rest.flatMap((other) => [[first, other], [other, first]])) {
      const inForce = settingsInForce(running, now, room);
      assert.deepEqual(waitingForRestart(inForce, now.settings), [], key.path);
      pairs++;
    }
  }
  assert.ok(pairs > 300, `${pairs}`);
});
