/** What people type and paste: one finding, which names the cause. */
import assert from "node:assert/strict";
import { accepted, channels, findings, LEAST, load } from "./support.ts";

const GOOD = channels("log:", "  type: append", "  filter: a/b");
const route = (filter: string) => `${LEAST}ingest: {routes: ['${filter}:t']}\n`;

const CASES: Record<string, readonly [text: string, finding: RegExp]> = {
  "no-break spaces as indentation": [GOOD.replace("  id", "\u00a0\u00a0id"), /^2:1 has a no-break/],
  "a no-break space behind a filter": [
    GOOD.replace("a/b\n", "a/b\u00a0\n"),
    /^13:16 has a no-break/,
  ],
  "only no-break spaces": [GOOD.replaceAll(" ", "\u00a0"), /^2:1 has a no-break.*11 lines/],
  "a zero-width space": [GOOD.replace("filter", "\u200bfilter"), /^13:5 .*U\+200B/],
  "key:value": [GOOD.replace("id: b", "id:b"), /^2:3 has no space after the colon of id/],
  'key:"value"': [GOOD.replace("id: b", 'id:"b"'), /^2:3 has no space/],
  "key:value in braces": [GOOD.replace("type: sql", "type:sql"), /^8:14 has no space/],
  "key:value as the only key": [channels("log:", "  type:append"), /^12:5 has no space/],
  "key = value": [GOOD.replace("id: b", "id = b"), /^2:3 has = after id/],
  "typographic quotes": [GOOD.replace("append", "“append”"), /^12:11 has the typographic/],
  "a Markdown fence": ["```yaml\n" + GOOD + "```\n", /^1:1 is the fence/],
  "tabs": [GOOD.replaceAll("  ", "\t"), /^2:1 is indented by a tab/],
  "carriage returns": [GOOD.replaceAll("\n", "\r"), /^1:8 ends a line with a carriage return/],
  "channels with a key name": [
    channels("- {name: a, type: append}", "- {name: b, type: queue}"),
    /^11:3 channels is written as a list/,
  ],
  "channels as bare names": [channels("- a", "- b"), /^11:3 channels is written as a list/],
  "another fault beside what only looks like a slip": [
    channels('a: {type: apend, filter: "x,y:z\u00a0"} # see,also:this'),
    /is not a channel type/,
  ],
  "a route for $SYS": [route("$SYS/broker/#"), /can never match/],
  "a route for $share": [route("$share/g/a/#"), /can never match/],
  "a route for control topics": [route("$saguin/#"), /can never match/],
  "a route deeper than any topic": [route("+/".repeat(201) + "#"), /never match.*max_topic_levels/],
  "a route longer than any topic": [route("a".repeat(1025)), /never match.*max_topic_length/],
};

for (const [name, [text, finding]] of Object.entries(CASES)) {
  Deno.test(`one finding names the cause: ${name}`, () => {
    const [first, ...further] = findings(load(text));
    assert.match(first, finding);
    assert.deepEqual(further, []);
  });
}

Deno.test("none is a name like any other where the key gives it no meaning", () => {
  const { brokerId, channels: [log], ingest } = accepted(load(
    channels("log: {type: append, filter: none}").replaceAll("disk", "none").replace(
      "id: b",
      "id: none",
    ) + "ingest: {routes: ['none:none']}\n",
  ));
  assert.deepEqual([brokerId, log.storage, ingest?.tables[0].name], ["none", "none", "none"]);
});
