/** The lines that the changelog offers for an old default are keys of today, with values that change something. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { writeOut } from "../../src/config/output.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { documentWith } from "./samples.ts";
import { loaded } from "./support.ts";

const CHANGELOG = Deno.readTextFileSync(new URL("../../CHANGELOG.md", import.meta.url));

/** Returns the last cell of each row of the first table below a heading. */
function waysBack(heading: string): string[] {
  const [table] = /^(\|.*\n)+/m.exec(CHANGELOG.split(`#### ${heading}\n`)[1])!;
  return table.trimEnd().split("\n").slice(2).map((row) => row.split(" | ").at(-1)!);
}

/** Turns `retry: {backoff: none}` into the path `retry.backoff` and its value. */
function settingOf(line: string): [path: string, value: string] {
  const names = [];
  let value = parse(line);
  for (let name; typeof value === "object"; names.push(name)) {
    [[name, value]] = Object.entries(value);
  }
  return [names.join("."), `${value}`];
}

Deno.test("the changelog restores each default that discarded data, or says that no key remains", () => {
  const restored = [];
  for (const cell of waysBack("Nothing that was acknowledged is discarded by a default")) {
    if (cell.startsWith("No key remains.")) continue;
    const [path, value] = settingOf(/^`([^`]+)`/.exec(cell)![1]);
    const key = SCHEMA.findLast((each) => `.${each.path}`.endsWith(`.${path}`));
    assert.ok(key, `${path} is no key`);
    const inForce = (text?: string) => writeOut(loaded(documentWith(key, text)).settings);
    assert.notEqual(inForce(value), inForce(), `${path}: ${value} is the default`);
    restored.push(key.path);
  }
  assert.deepEqual(restored, [
    "broker.storage.default_retention_period",
    "alerts.broker",
    "broker.storage.delay_deletions",
    "channels.*.deliver_expired",
    "channels.*.retry.backoff",
    "channels.*.retry.count_lost_connections",
    "bridges.*.topics.resend_lost",
    "bridges.*.send_existing_values",
    "ingest.routes.received_at",
    "bridges.*.topics.max_qos",
  ]);
});
