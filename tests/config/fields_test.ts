/** A row in a key table is all that a plain key needs. These tests add rows to a copy of the source. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";

const ROOT = new URL("../../", import.meta.url);

const ROWS = `
  { path: "broker.limits.nap_time", kind: { of: "duration", min: 1, max: 9e6, subsecond: true }, default: "3s", doc: "A." },
  { path: "broker.limits.spare_bytes", kind: size("1", undefined, "no limit"), default: "none", doc: "A." },
  { path: "broker.qos2.max_tries", kind: count(1), default: "4", doc: "A." },
  { path: "broker.session.colour", field: "hue", kind: word("a colour", "red", "blue"), default: "red", doc: "A." },
  { path: "broker.retained.is_warm", kind: flag, default: "true", doc: "A." },
  { path: "broker.share.by_hand", field: false, kind: flag, default: "true", doc: "A." },
  { path: "broker.share.motto", kind: { of: "text" }, doc: "A." },
  { path: "broker.amqp.max_naps", kind: count(1), default: "5", doc: "A." },
  { path: "broker.operations.max_naps", kind: count(1), default: "6", doc: "A." },
  { path: "broker.storage.providers.*.max_naps", kind: count(1), default: "7", only: SQLITE, doc: "A." },
  { path: "bridges.*.max_naps", kind: count(1), required: true, doc: "A." },
`;

const YAML = `
broker:
  id: b
  limits: {nap_time: 2m}
  session: {colour: blue}
  amqp: {listen: {tcp: {address: "127.0.0.1:0"}}}
  operations: {listen: {tcp: {address: "127.0.0.1:0"}}}
  storage:
    default: disk
    default_retention_period: none
    default_retention_bytes: none
    providers:
      disk: {type: sqlite, file_path: /data/b.db}
      ram: {type: memory, snapshot_dir: none}
bridges:
  up: {peer: "tcp://peer.example:1883", client_id: c, max_naps: 8, topics: [{filter: a, direction: both}]}
`;

const LOAD = `
import { loadConfiguration } from "./src/config/load.ts";
const readFile = () => new TextEncoder().encode(${JSON.stringify(YAML)});
const loading = loadConfiguration("/a.yaml", { readFile, emptyDatabaseBytes: 0 });
if ("findings" in loading) throw new Error(loading.findings);
const { limits, qos2, session, retained, share, amqp, operations, storage, bridges } = loading.configuration;
const [disk, ram] = storage.providers.values();
if (disk.type !== "sqlite" || ram.type !== "memory") throw new Error("wrong providers");
`;

/** Uses every new field with the type that it must have. */
const RIGHT = `
const numbers: number[] = [limits.napTimeMs, qos2.maxTries, amqp!.maxNaps, operations!.maxNaps, disk.maxNaps, bridges[0].maxNaps];
const hue: "red" | "blue" = session.hue;
const warm: boolean = retained.isWarm;
const unset = limits.spareBytes === undefined && share.motto === undefined;
console.log(JSON.stringify({ numbers, hue, warm, unset, extra: "maxNaps" in ram || "byHand" in share }));
`;

/** Each line of code must fail the type check with the error beside it. */
const WRONG = [
  ["limits.napTimMs;", "Property 'napTimMs' does not exist"],
  ["session.colour;", "Property 'colour' does not exist"],
  ["share.byHand;", "Property 'byHand' does not exist"],
  ["ram.maxNaps;", "Property 'maxNaps' does not exist"],
  ["limits.spareBytes.toFixed();", "'limits.spareBytes' is possibly 'undefined'"],
  ["share.motto.length;", "'share.motto' is possibly 'undefined'"],
  ['session.hue === "green";', "have no overlap"],
];

/** Runs Deno on `program` in a copy of the source whose only edit is the new rows. */
async function withNewRows(command: readonly string[], program: string) {
  const folder = Deno.makeTempDirSync();
  try {
    for (const name of ["src", "deno.json", "deno.lock", "package.json"]) {
      cpSync(new URL(name, ROOT), `${folder}/${name}`, { recursive: true });
    }
    const table = `${folder}/src/config/table/storage.ts`;
    const source = Deno.readTextFileSync(table);
    Deno.writeTextFileSync(table, source.replace("STORAGE_KEYS = [", `$&${ROWS}`));
    Deno.writeTextFileSync(`${folder}/program.ts`, LOAD + program);
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [...command, "--quiet", "--cached-only", "program.ts"],
      cwd: folder,
      env: { NO_COLOR: "1" },
    }).output();
    return { stdout: new TextDecoder().decode(stdout), stderr: new TextDecoder().decode(stderr) };
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.test("a new row gives the resolved configuration a field with its value or default", async () => {
  const { stdout, stderr } = await withNewRows(["run", "--allow-env"], RIGHT);
  assert.equal(stderr, "");
  assert.deepEqual(JSON.parse(stdout), {
    numbers: [120_000, 4, 5, 6, 7, 8],
    hue: "blue",
    warm: true,
    unset: true,
    extra: false,
  });
});

Deno.test("the type checker knows the field of a new row, and rejects a misspelt one", async () => {
  const { stderr } = await withNewRows(["check"], RIGHT + WRONG.map(([code]) => code).join("\n"));
  const errors = stderr.match(/^TS\d+ .*/gm) ?? [];
  assert.equal(errors.length, WRONG.length, stderr);
  for (const [i, [, error]] of WRONG.entries()) assert.ok(errors[i].includes(error), errors[i]);
});
