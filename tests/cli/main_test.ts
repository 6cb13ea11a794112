import assert from "node:assert/strict";
import type { Configuration } from "../../src/config/configuration.ts";
import { type Dependencies, main } from "../../src/cli/main.ts";
import { DEFAULT_LOAD_OPTIONS, type LoadOptions } from "../../src/config/walk.ts";
import { StorageFailure } from "../../src/storage/contract.ts";
import { NOTICES } from "../../src/notices.ts";
import { VERSION, versionLine } from "../../src/version.ts";
import { broker, LEAST } from "../config/support.ts";

/** Runs a command line over one file, `c.yaml`. */
async function run(
  argv: readonly string[],
  text = LEAST,
  start: Dependencies["start"] = () => Promise.resolve(0),
  options: Partial<LoadOptions> = {},
) {
  const outcome = { stdout: "", stderr: "", started: undefined as Configuration | undefined };
  const code = await main(argv, {
    start: (configuration, credentials, settings) => {
      outcome.started = configuration;
      return start(configuration, credentials, settings);
    },
    stdout: (text) => outcome.stdout += text,
    stderr: (text) => outcome.stderr += text,
    input: {
      lines: () => assert.fail("standard input was read"),
      secrets: () => assert.fail("a password was asked for"),
    },
    options: {
      ...DEFAULT_LOAD_OPTIONS,
      ...options,
      readFile: (path) => {
        if (path !== "c.yaml") throw new Deno.errors.NotFound("No such file (os error 2)");
        return new TextEncoder().encode(text);
      },
    },
  });
  return { code, ...outcome };
}

const BROKEN = LEAST.replace("id: b", "id: b\n  log_level: loud");

Deno.test("--version prints the one version", async () => {
  const outcome = await run(["-version"]);
  assert.deepEqual([outcome.code, outcome.stderr], [0, ""]);
  assert.equal(outcome.stdout, `${versionLine()}\n`);
  assert.ok(outcome.stdout.startsWith(`saguin ${VERSION} (dev, source, Deno `));
  const { version } = JSON.parse(
    Deno.readTextFileSync(new URL("../../deno.json", import.meta.url)),
  );
  assert.equal(version, VERSION);
});

Deno.test("--licenses prints the notices", async () => {
  assert.deepEqual(await run(["--licenses"]), {
    code: 0,
    stdout: NOTICES,
    stderr: "",
    started: undefined,
  });
});

const withoutRetention = (summary: string) => summary.replace(/^(retention|retry): .*\n/gm, "");

Deno.test("--check-config says how long each channel, table and rollup keeps its data", async () => {
  const { stdout } = await run(
    ["--check-config", "c.yaml"],
    `broker: {storage: {default: disk, providers: {disk: {}, ram: {snapshot_dir: none}}}}
channels:
  q: {type: queue, dlq_retention_period: 2d}
  a: {type: append, retention_period: 7d}
  l: {type: latest, storage: ram}
ingest:
  routes:
    - a/#:plain
    - b/#:both
    - filter: c/#
      table: both
      retention_period: none
      columns: {v: REAL}
      rollups:
        - {table: hours, every: 1h, values: [v], retention_period: 400d}
        - {table: days, every: 1d, values: [v]}
`,
  );
  assert.deepEqual(stdout.match(/(?<=^retention: ).*/gm), [
    "channel a keeps records for 7d (retention_period), up to 256MiB (default retention_bytes)",
    "channel l keeps values until their room is needed (no retention_period); a stop loses them",
    "channel q keeps unfinished jobs with no time limit (default job_expires_after)",
    "channel q__dlq keeps dead letters for 2d (dlq_retention_period), up to 256MiB (default dlq_retention_bytes)",
    "table plain keeps rows until their room is needed (no retention_period), or the table exceeds 256MiB (default_retention_bytes)",
    "table both keeps rows with no time limit (retention_period)",
    "rollup hours keeps rows for 400d (retention_period)",
    "rollup days keeps rows with no time limit (default retention_period)",
  ]);
});

Deno.test("--check-config says how long a queue's attempts last at the least", async () => {
  const { stdout } = await run(
    ["--check-config", "c.yaml"],
    `${LEAST}channels:
  a: {type: queue}
  b: {type: queue, retry: {backoff: linear, backoff_base: 2s}}
  c: {type: queue, job_expires_after: 1m, retry: {backoff: exponential, backoff_base: 5s}}
  d: {type: queue, retry: {max_attempts: 1, backoff: linear, backoff_base: 2s}}
  e: {type: queue, retry: {max_attempts: 5000, backoff: exponential, backoff_base: 1s}}
  f: {type: queue, retry: {backoff: none}}
  g: {type: queue, retry: {max_attempts: 9}}
`,
  );
  assert.deepEqual(stdout.match(/(?<=^retry: channel ).*/gm), [
    "a gives a job 5 attempts, which last at least 75s (retry.backoff)",
    "b gives a job 5 attempts, which last at least 20s (retry.backoff)",
    "c gives a job 5 attempts, which last at least 75s (retry.backoff), but the job expires after 1m (job_expires_after)",
    "d gives a job 1 attempt, so its first failure makes it a dead letter",
    "e gives a job 5000 attempts, which last at least 3650d (retry.backoff)",
    "f gives a job 5 attempts, which last at least 0s; with retry.backoff none, a short outage can use them all up",
    "g gives a job 9 attempts, which last at least 915s (retry.backoff)",
  ]);
});

Deno.test("--check-config lists the channels and starts nothing", async () => {
  const text = `${LEAST}channels:\n  q: {type: queue}\n  a: {type: append}\n`;
  const outcome = await run(["--check-config", "c.yaml"], text);
  assert.equal(outcome.code, 0);
  assert.equal(
    withoutRetention(outcome.stdout),
    'c.yaml: ok\nchannel "a" (append)\nchannel "q" (queue)\n',
  );
  assert.equal(outcome.stderr, "");
  assert.equal(outcome.started, undefined);
});

Deno.test("--check-config says that a retired line or variable can go, and not as a warning", async () => {
  const check = ["--check-config", "c.yaml", "--strict"];
  const { code, stdout, stderr } = await run(check, `defaults: 2027\n${LEAST}`);
  assert.deepEqual(
    [code, stdout, stderr],
    [0, "c.yaml: ok\nc.yaml:1: defaults is no longer needed, so the line can go.\n", ""],
  );
  const variable = { overrides: { variables: { SAGUIN_DEFAULTS: "2027" } } };
  assert.equal(
    (await run(check, LEAST, undefined, variable)).stdout,
    "c.yaml: ok\nSAGUIN_DEFAULTS: defaults is no longer needed, so the variable can go.\n",
  );
});

Deno.test("--check-config lists AMQP listeners and ingest routes", async () => {
  const text =
    `${LEAST.replace("storage:", "amqp: {listen: {tcp: {address: 127.0.0.1:5672}}}\n  storage:")}` +
    "ingest:\n  routes: ['plant/#:readings', {filter: a/+, table: other}]\n";
  const outcome = await run(["--check-config", "c.yaml"], text);
  assert.deepEqual([outcome.code, outcome.stderr], [0, ""]);
  assert.equal(
    withoutRetention(outcome.stdout),
    'c.yaml: ok\nAMQP listener "tcp" (127.0.0.1:5672)\n' +
      'ingest "plant/#": into table readings\ningest "a/+": into table other\n',
  );
});

Deno.test("--check-config and a start refuse identically, on standard error", async () => {
  const checked = await run(["--check-config", "c.yaml"], BROKEN);
  const started = await run(["--config", "c.yaml"], BROKEN);
  assert.deepEqual(checked, { ...started, stdout: "" });
  assert.match(
    started.stdout,
    /^time=\S+ level=ERROR .* error="configuration is invalid: c.yaml: - \d.*\n$/,
  );
  assert.deepEqual([checked.code, checked.stdout, checked.started], [1, "", undefined]);
  assert.equal(
    checked.stderr,
    'configuration is invalid:\nc.yaml:\n  - 3:14 broker.log_level "loud" is not a log level; ' +
      "write debug, info, warn or error, or leave the key out for info\n",
  );
});

Deno.test("--output puts the document alone on standard output", async () => {
  const outcome = await run(["--check-config", "c.yaml", "--output"]);
  assert.deepEqual([outcome.code, outcome.stderr], [0, "c.yaml: ok\n"]);
  assert.match(outcome.stdout, /^broker:\n {2}id: b\n/);
  const again = await run(["--check-config", "c.yaml", "--output"], outcome.stdout);
  assert.deepEqual([again.code, again.stdout], [0, outcome.stdout]);
  const refused = await run(["--check-config", "c.yaml", "--output"], BROKEN);
  assert.deepEqual([refused.code, refused.stdout], [1, ""]);
});

Deno.test("--config hands the configuration over and ends with the broker's exit code", async () => {
  const outcome = await run(["--config", "c.yaml"], LEAST, () => Promise.resolve(7));
  assert.equal(outcome.code, 7);
  assert.equal(outcome.started?.brokerId, "b");
  assert.deepEqual([outcome.stdout, outcome.stderr], ["", ""]);
});

Deno.test("a start that cannot is one sentence and exit code 1", async () => {
  const failures: readonly (readonly [Error, RegExp])[] = [
    [
      new StorageFailure("failed", "provider disk: /x.lock is held"),
      /^saguin: provider disk: \/x\.lock is held\n$/,
    ],
    [new Deno.errors.AddrInUse("port 1883 is taken"), /^saguin: port 1883 is taken\n$/],
    [new Error("one\nline"), /^saguin: one\\nline\n$/],
    [new TypeError("ours"), /^saguin: TypeError: ours\n\s+at /],
  ];
  for (const [error, says] of failures) {
    const outcome = await run(["--config", "c.yaml"], LEAST, () => Promise.reject(error));
    assert.equal(outcome.code, 1);
    assert.match(outcome.stderr, says);
  }
});

Deno.test("an empty file is valid, with a warning", async () => {
  const { code, stderr } = await run(["--check-config", "c.yaml"], "");
  assert.deepEqual([code, stderr], [0, "warning: c.yaml is empty, so every key has its default\n"]);
});

Deno.test("a refused command line reads no file and exits 1", async () => {
  for (const argv of [["--check-config"], ["--route"], ["--nonsense"]]) {
    const outcome = await run(argv, BROKEN);
    assert.equal(outcome.code, 1);
    assert.equal(outcome.stdout, "");
    assert.match(outcome.stderr, /^saguin: .*\n$/);
  }
});

Deno.test("files that the configuration names are opened by a check and by a start alike", async () => {
  const text = broker("mqtt: {password_file: /p}");
  const refuse = () => assert.fail("a broker was started");
  const checked = await run(["--check-config", "c.yaml"], text, refuse);
  const started = await run(["--config", "c.yaml"], text, refuse);
  assert.deepEqual(checked, { ...started, stdout: "" });
  assert.match(
    started.stdout,
    /^time=\S+ level=ERROR .* error="configuration is invalid: c.yaml: - \d.*\n$/,
  );
  assert.deepEqual([checked.code, checked.stdout], [1, ""]);
  assert.equal(
    checked.stderr,
    'configuration is invalid:\nc.yaml:\n  - 10:25 broker.mqtt.password_file "/p" cannot be read: ' +
      "No such file; name a readable file\n",
  );
  const output = await run(["--check-config", "c.yaml", "--output"], text, refuse);
  assert.deepEqual([output.code, output.stderr], [1, checked.stderr]);
  assert.match(output.stdout, /password_file: \/p/, "still printed");
});

Deno.test("a missing file is told together with everything else, also of keys that are not used", async () => {
  const text = broker(
    "log_level: loud",
    "mqtt:",
    "  password_file: /p",
    "  listen:",
    "    tcp: {address: ':1883', tls: {cert_file: /c, key_file: /k}}",
    "    ws: {address: ':8083', password_file: /p}",
  );
  const refuse = () => assert.fail("a broker was started");
  const { code, stderr } = await run(["--check-config", "c.yaml"], text, refuse);
  assert.equal(code, 1);
  assert.equal(
    stderr,
    `configuration is invalid:
c.yaml:
  - 10:14 broker.log_level "loud" is not a log level; write debug, info, warn or error, or leave the key out for info
  - 12:20 broker.mqtt.password_file "/p" cannot be read: No such file; name a readable file
  - 14:48 broker.mqtt.listen.tcp.tls.cert_file "/c" cannot be read: No such file; name a readable file
  - 14:62 broker.mqtt.listen.tcp.tls.key_file "/k" cannot be read: No such file; name a readable file
  - 15:45 broker.mqtt.listen.ws.password_file "/p" cannot be read: No such file; name a readable file
`,
  );
});

Deno.test("a start is given the credentials that were read", async () => {
  const seen: unknown[] = [];
  await run(["--config", "c.yaml"], LEAST, (_configuration, credentials) => {
    seen.push(credentials.listeners.get("tcp"), credentials.acl);
    return Promise.resolve(0);
  });
  assert.deepEqual(seen, [{ passwords: undefined, allowAnonymous: true }, undefined]);
});
