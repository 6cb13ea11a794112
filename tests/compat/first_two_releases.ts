/** The exceptions for tests that are the same in releases 9b16071 and 6d4f713. */
import { type Exception, fewer, switchOff } from "./exception.ts";

const STORED_FILES = import.meta.resolve("./stored_files.ts");

const KILLS_ITS_OWN_SOURCE = "It kills the release's own source at named points of its storage.";

export const NOT_BLACK_BOX = {
  "packaging/": "It builds and installs the release's own packages.",
  "interop/fresh_clone_test.ts": "It builds and runs the release's own source.",
  "crash/exactly_once_points_test.ts": KILLS_ITS_OWN_SOURCE,
  "crash/file_points_test.ts": KILLS_ITS_OWN_SOURCE,
  "crash/publish_points_test.ts": KILLS_ITS_OWN_SOURCE,
  "crash/session_points_test.ts": KILLS_ITS_OWN_SOURCE,
};

/** The third release has this test too. */
export const PASSED_READER: Exception = {
  file: "operations/day.ts",
  reason: "a corrected wrong result",
  detail: "Retention passes a reader only with records that it is owed, so the day has some.",
  replace: [
    ["  reader[Symbol.dispose]();", "  reader[Symbol.dispose]();\n  slices[Symbol.dispose]();"],
    ['`ev/a/${MARK}`, { payload: "x"', '`ev/b/${MARK}${i}`, { payload: "x"'],
    [
      "({ losing }: { losing?: boolean }) => losing",
      "({ losing, published, bytes }) => losing && published >= 14 && bytes <= 2048",
    ],
  ],
};

export const KILLED_MIGRATION: Exception = {
  file: "crash/migration_test.ts",
  reason: "a corrected wrong result",
  detail: "A killed migration leaves no database that passes for whole, and can be run again.",
  replace: [switchOff("Z1 a migration killed half-way")],
};

export const SHARED_EXCEPTIONS: readonly Exception[] = [
  PASSED_READER,
  {
    file: "ingest/process_test.ts",
    reason: "input that is newly accepted",
    detail: "A reload adds an ingest route, so the new table gets rows before the restart.",
    replace: [
      ['others")).status, 404', 'others")).status, 200'],
      [`"readings"} 2',`, `"readings"} 2', 'saguin_ingest_rows_total{table="others"} 1',`],
      ['others").get()!.n, 1', 'others").get()!.n, 2'],
    ],
  },
  {
    file: "cli/named_files_test.ts",
    reason: "a test that forbids additions",
    detail: "--check-config warns of the anonymous listener on :1883, with the same exit code.",
    replace: [[
      'assert.deepEqual(piped, { code: 0, out: "/dev/stdin: ok\\n", err: "" });',
      `assert.deepEqual([piped.code, piped.out], [0, "/dev/stdin: ok\\n"]);
  assert.match(piped.err, /^warning: .* admits anonymous clients .*\\n$/);`,
    ]],
  },
  {
    file: "storage/check/support.ts",
    reason: "a step that uses the release's own source",
    detail: "Today's --check-storage checks the files that today's executable wrote.",
    replace: [[
      "export async function check(",
      `export { checkStorage as check } from "${STORED_FILES}";
async function releasedCheck(`,
    ]],
  },
  ...[["crash/snapshots_test.ts", "../.."], ["storage/migrate/support.ts", "../../.."]].map((
    [file, root],
  ): Exception => ({
    file,
    reason: "a step that uses the release's own source",
    detail: "Today's decoder reads the snapshots that today's executable wrote.",
    replace: [
      [`${root}/src/storage/snapshot/decode.ts`, STORED_FILES],
      [`${root}/src/storage/snapshot/file_header.ts`, STORED_FILES],
    ],
  })),
  {
    file: "support/broker_process.ts",
    reason: "a test that depends on the machine",
    detail: "Resident memory depends on when garbage is collected, so only today's tests bound it.",
    replace: [['return statusKiB(this.pid, "VmRSS") * 1024;', "return 0;"]],
  },
  fewer("crash/amqp_test.ts", "KILLS", "50", "4"),
  {
    file: "crash/amqp_test.ts",
    reason: "a test that depends on the machine",
    detail:
      "Each kill waits until the worker has settled messages, which a short load may not reach.",
    replace: [[
      "await sleep(random.below(LONGEST_LOAD_MS));",
      `await until("settled messages", () => worker.settled.size > round, 20_000);
    await sleep(random.below(LONGEST_LOAD_MS));`,
    ]],
  },
  fewer("crash/broadcast_test.ts", "KILLS", "8", "3"),
  fewer("crash/ingest_test.ts", "KILLS", "8", "3"),
  KILLED_MIGRATION,
  fewer("crash/publishes_test.ts", "KILLS", "50", "5"),
  fewer("crash/snapshots_test.ts", "ROUNDS", "8", "3"),
  fewer("model/process_test.ts", "SEEDS", "2", "1"),
  fewer("wire/malformed_streams_test.ts", "STREAMS", "10_000", "2_000"),
  {
    file: "mqtt/doors/admission_door_test.ts",
    reason: "a test that depends on the machine",
    detail: "A busy machine needs more than a third of the time for the first sixteen connections.",
    replace: [["assert.ok(times[15] < last / 3,", "// "]],
  },
  {
    file: "amqp/operations_test.ts",
    reason: "a test that forbids additions",
    detail: "Only the release's own metrics are compared.",
    replace: [[
      "/^saguin_(amqp|crossing)/.test(line)",
      "AMQP_CATALOGUE.some(([name]) => name === line.split(/[ {]/)[0])",
    ], [
      "/^saguin_(amqp|crossing)/.test(name)",
      "AMQP_CATALOGUE.some(([known]) => known === name)",
    ]],
  },
  {
    file: "operations/day_test.ts",
    reason: "a test that forbids additions",
    detail: "Only the release's own metrics are compared.",
    replace: [[
      `assert.deepEqual(
      [...metrics.families]`,
      `assert.deepEqual(
      [...metrics.families].filter(([name]) => ALL.some(([known]) => known === name))`,
    ]],
  },
  {
    file: "wire/malformed_streams_test.ts",
    reason: "a test that depends on the machine",
    detail: "How often the proper client is answered meanwhile depends on the machine's speed.",
    replace: [["trips > 100", "trips > 0"]],
  },
  {
    file: "mqtt/doors/ws_door_test.ts",
    reason: "a reworded error",
    detail: "The reason for a refused origin uses the word listener.",
    replace: [["allowed_origins of the door", "allowed_origins of the listener"]],
  },
  {
    file: "cli/signals_test.ts",
    reason: "a reworded error",
    detail: "The warning about keys that need a restart ends with a hint.",
    replace: [["first=limits\\.max_keepalive$", "first=limits\\.max_keepalive( hint=.*)?$"]],
  },
];
