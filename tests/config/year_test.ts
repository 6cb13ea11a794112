/** The line `defaults: 2027`. */
import assert from "node:assert/strict";
import { changedKeys, waitingForRestart } from "../../src/config/changes.ts";
import { ignoredVariableWarnings } from "../../src/config/defaults/ignored_variables.ts";
import { NO_FILE, variablesOf } from "../../src/config/defaults/overrides.ts";
import { settingsInForce } from "../../src/config/in_force.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { writeOut } from "../../src/config/output.ts";
import { describeDefault } from "../../src/config/reference.ts";
import { schemaAt } from "../../src/config/table/schema.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { House } from "../support/house.ts";
import { broker, findings, LEAST, load } from "./support.ts";
import { assertLineFits, KEYS_OF_2027, LINE, loaded } from "./year.ts";

const VARIABLE = { SAGUIN_DEFAULTS: "2027" };

function valuesOf({ configuration: { mqtt, session } }) {
  return [
    mqtt.controlCharacters,
    mqtt.singleIdentifierFor,
    mqtt.announceStop,
    session.storeAfterMs,
  ];
}

const RELEASED = ["allow", undefined, true, undefined];
const OF_2027 = ["refuse", ["nodered*", "node-red*"], false, 50];

const SWITCHED_OFF = broker(
  "mqtt: {control_characters: allow, single_identifier_for: [], announce_stop: true}",
  "session: {store_after: none}",
);

Deno.test("the line and the variable select the defaults, wherever and however the year is written", () => {
  assert.deepEqual(valuesOf(loaded(LEAST)), RELEASED);
  for (const text of [LINE, LEAST + LINE, 'defaults: "2027"', "defaults: ${env:SAGUIN_Y:-2027}"]) {
    assert.deepEqual(valuesOf(loaded(text)), OF_2027, text);
  }
  for (const text of ["", LEAST, LINE]) assert.deepEqual(valuesOf(loaded(text, VARIABLE)), OF_2027);
});

Deno.test("without a file, only a variable that is not empty selects them", () => {
  const bare = (environment: Record<string, string>) => {
    const overrides = { variables: variablesOf(environment) };
    return valuesOf(loadConfiguration(NO_FILE, { ...DEFAULT_LOAD_OPTIONS, overrides }));
  };
  assert.deepEqual([{}, { SAGUIN_DEFAULTS: "" }, VARIABLE].map(bare), [
    RELEASED,
    RELEASED,
    OF_2027,
  ]);
});

Deno.test("a key of the file or of a variable wins over the line", () => {
  assert.deepEqual(valuesOf(loaded(LINE + SWITCHED_OFF)), ["allow", [], true, undefined]);
  assert.deepEqual(valuesOf(loaded(SWITCHED_OFF, VARIABLE)), ["allow", [], true, undefined]);
  assert.equal(valuesOf(loaded(LINE, { SAGUIN_BROKER__SESSION__STORE_AFTER: "1s" }))[3], 1000);
});

Deno.test("mistakes around the line are named, with the default that really applies", () => {
  const overrides = { variables: { SAGUIN_DEFAULTS: "2026" } };
  assert.match(load(LINE, {}, { overrides }).findings, /SAGUIN_DEFAULTS[^]*"2026" is not a year/);
  assert.match(findings(load("default: 2027"))[0], /did you mean defaults\?$/);
  assert.match(findings(load(broker(LINE)))[0], /write it at the top level/);
  const misspelt = broker("mqtt: {control_characters: alow}");
  assert.match(findings(load(misspelt + LINE))[0], /leave the key out for refuse$/);
  assert.deepEqual(ignoredVariableWarnings({ ...VARIABLE, SAGUIN_DEFAULT: "2027" }, []), [
    "SAGUIN_DEFAULT names no configuration key, and is ignored; did you mean SAGUIN_DEFAULTS?",
  ]);
});

Deno.test("the page's file cannot select the defaults", () => {
  const text = "broker: {operations: {password_file: /p, actions: true, edits_file: /edits.yaml}}";
  assert.match(load(text, { "/edits.yaml": LINE }).findings, /defaults does not belong here/);
});

Deno.test("the line changes nothing else in unusual files, and --output loads to the same", () => {
  for (
    const text of [
      "",
      LEAST,
      SWITCHED_OFF,
      "broker: {amqp: {}}",
      "broker: {start_link: false, mqtt: {listen: {unix: {path: /s}}}}",
      "broker: {storage: {providers: {ram: {type: memory, snapshot_dir: none}}}}",
      "ingest: {routes: ['a/#:a']}",
    ]
  ) {
    assertLineFits(text);
    const { settings } = loaded(text, VARIABLE);
    const output = writeOut(settings);
    assert.ok(output.startsWith(LINE));
    assert.deepEqual(changedKeys(settings, loaded(output).settings), []);
    assert.deepEqual(changedKeys(settings, loaded(output.slice(LINE.length)).settings), [
      "defaults",
    ]);
  }
});

Deno.test("a default whose rule does not fit the file gives way to the released one", () => {
  const { key } = schemaAt("broker.session.store_after");
  const { default2027 } = key;
  key.default2027 = { says: "", of: (near) => near("storage") === "ram" ? undefined : "1s" };
  try {
    assert.equal(loaded(LINE + LEAST).settings.at(key.path).text, "1s");
    assert.equal(
      loaded(LINE + broker("session: {storage: ram}")).settings.at(key.path).text,
      "none",
    );
  } finally {
    key.default2027 = default2027;
  }
});

Deno.test("a reload after the line was added or removed applies or holds each key as if it was written", () => {
  const room = { isOpen: () => true, hasAmqpQueue: () => false };
  const pair = [loaded(LEAST), loaded(LINE + LEAST)];
  for (const [running, now] of [pair, pair.toReversed()]) {
    const next = settingsInForce(running, now, room);
    const waiting = waitingForRestart(next, now.settings);
    for (
      const path of ["defaults", "broker.session.store_after", "broker.mqtt.single_identifier_for"]
    ) {
      assert.ok(
        changedKeys(running.settings, next).includes(path) && !waiting.includes(path),
        path,
      );
    }
    for (const path of ["broker.mqtt.announce_stop", "broker.mqtt.control_characters"]) {
      assert.ok(waiting.includes(path), path);
    }
  }
});

Deno.test("the core can tell a reader's key that is off by default from one that is written false", async () => {
  const off =
    "session: {replay_added_filters: false, skip_per_filter: false, resume_at_floor: false}";
  for (
    const [options, value] of [[{}], [{ defaults: 2027 }, true], [
      { defaults: 2027, broker: off },
      false,
    ]]
  ) {
    await using house = await House.open({ provider: "memory", ...options });
    const { replayAddedFilters, skipPerFilter, resumeAtFloor } = house.broker.context;
    assert.deepEqual([replayAddedFilters, skipPerFilter, resumeAtFloor], [value, value, value]);
  }
});

Deno.test("the table in upgrades.md has each key of the line with its two defaults", () => {
  const page = Deno.readTextFileSync(new URL("../../rfcs/manual/upgrades.md", import.meta.url));
  const rows = page.matchAll(/^\| `([\w.*]+)` \| (.+?) \| (.+?) \| .+ \| .+ \|$/gm);
  assert.deepEqual(
    [...rows].map((row) => row.slice(1)).sort(),
    KEYS_OF_2027.map((key) => [key.path, ...[key.default, key.default2027].map(describeDefault)])
      .sort(),
  );
});
