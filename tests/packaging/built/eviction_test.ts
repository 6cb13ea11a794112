/** What a launcher deletes from a small cache, and what it must leave. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { output } from "../../../packaging/command.ts";
import { until } from "../../support/wait.ts";
import { fillsOf, LAUNCHERS, NOBODY, rig, RUNTIME, unpackedIn } from "./support/launcher_rig.ts";

const [C] = LAUNCHERS;
const hash = (digit: number) => `${digit}`.repeat(16);

/** A cache on a tmpfs in a mount namespace of its own, where the older of two versions has run. */
async function upgrade(launcher, options = "size=12m") {
  const stack = new AsyncDisposableStack();
  const version = () => {
    const runtime = RUNTIME.replace("exit 7", `read -r line; exit 7 # ${randomUUID()}`);
    return stack.use(rig(launcher, { "main.js": randomUUID().padEnd(100_000) }, runtime));
  };
  const [older, newer] = [version(), version()];
  const cache = older.make("cache");
  const env = { SAGUIN_CACHE: cache };
  /** Returns when the command has printed something. It ends with its input. */
  const hold = async (...[command, ...args]: string[]) => {
    const child = new Deno.Command(command, { args, env, stdin: "piped", stdout: "piped" }).spawn();
    const printed = child.stdout.getReader();
    assert.equal((await printed.read()).done, false);
    let ended;
    const end = () =>
      ended ??= child.stdin.close().then(() => child.status).then(() => printed.cancel());
    stack.defer(end);
    return { pid: child.pid, end };
  };
  const mount = `mount -t tmpfs -o mode=755,${options} small "$0" && echo && exec cat`;
  const { pid } = await hold("unshare", "--mount", "sh", "-c", mount, cache);
  const enter = ["-t", `${pid}`, "-m"];
  const seen = `/proc/${pid}/root${cache}`;
  const start = (...command: string[]) =>
    older.start({ file: "nsenter", args: [...enter, ...command], env });
  const startsQuietly = async (...command: string[]) => {
    const { code, stderr } = await start(...command);
    assert.deepEqual([code, stderr], [7, ""]);
  };
  await startsQuietly(older.file);
  const [program, runtime] = unpackedIn(seen);
  const all = [program, runtime, `compiled/${program}`];
  return {
    older: older.file,
    newer: newer.file,
    cache,
    seen,
    program,
    runtime,
    all,
    start,
    startsQuietly,
    left: (paths = all) => paths.filter((path) => existsSync(`${seen}/${path}`)),
    hold: (...command: string[]) => hold("nsenter", ...enter, ...command),
    sh: (script: string) => output("nsenter", [...enter, "sh", "-ec", `cd "$0"; ${script}`, cache]),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

for (const launcher of LAUNCHERS) {
  const test = (name, body) => Deno.test(`${launcher.name} launcher: ${name}`, body);

  test("keeps other versions while there is room", async () => {
    await using site = await upgrade(launcher, "size=24m");
    await site.startsQuietly(site.newer);
    assert.deepEqual(site.left(), site.all);
  });

  for (const [step, bytes] of [["unpack", "12100K"], ["fill the cache", "5M"]]) {
    test(`deletes another version to ${step}, and that version can come back`, async () => {
      await using site = await upgrade(launcher);
      await site.sh(`fallocate -l ${bytes} compiled/${site.program}/v8_code_cache_v2`);
      await Promise.all([site.startsQuietly(site.newer), site.startsQuietly(site.newer)]);
      assert.deepEqual([site.left(), fillsOf(site.seen).length], [[], 2]);
      await site.startsQuietly(site.older);
      assert.deepEqual(site.left(), site.all);
    });
  }

  test("keeps a version that runs", async () => {
    await using site = await upgrade(launcher);
    await site.hold(site.older);
    await site.startsQuietly(site.newer);
    assert.deepEqual(site.left(), site.all);
  });

  test("leaves links, mounts, other users' files and similar names alone", async () => {
    await using site = await upgrade(launcher);
    const [foreign, mixed, nested, mounted, linked, plain] = [1, 2, 3, 4, 5, 6].map((n) =>
      `program-${hash(n)}`
    );
    const similar = `program-1 program-${hash(1)}.old runtime-${"g".repeat(16)} data-${
      hash(1)
    } compiled/mine`;
    await site.sh(`
      for each in data ${similar} ${foreign} ${mixed} ${nested} ${nested}/mine ${mounted}; do
        mkdir $each; touch $each/file
      done
      chown -R ${NOBODY} ${foreign} ${mixed}/file
      mount --bind data ${mounted}
      touch ${plain}; ln -s data ${linked}; ln -s ../data ${site.program}/link`);
    const others = (await site.sh("find .")).trim().split("\n")
      .filter((path) => !site.all.some((name) => path.includes(name)));
    await site.startsQuietly(site.newer);
    assert.deepEqual([site.left(), site.left(others)], [[], others]);
  });

  test("deletes nothing behind a link in the place of compiled", async () => {
    await using site = await upgrade(launcher);
    await site.sh("mv compiled elsewhere; ln -s elsewhere compiled");
    await site.startsQuietly(site.newer);
    assert.deepEqual(site.left(), [`compiled/${site.program}`]);
  });
}

Deno.test("C launcher: deletes what early releases and killed starts have left", async () => {
  await using site = await upgrade(C);
  const folders = [`libc-${hash(7)}`, `.unpacking-runtime-${hash(7)}`];
  const files = ["compiled/v8_code_cache_v2", "compiled/dep_analysis_cache_v2-wal"];
  await site.sh(
    `mkdir ${folders.join(" ")} compiled/${site.program}/npm; touch ${files.join(" ")}`,
  );
  await site.startsQuietly(site.newer);
  assert.deepEqual(site.left([...site.all, ...folders, ...files]), []);
});

Deno.test("C launcher: makes up a skipped fill once the other version has ended", async () => {
  await using site = await upgrade(C);
  await site.sh(`fallocate -l 4M compiled/${site.program}/v8_code_cache_v2`);
  const running = await site.hold(site.older);
  assert.match((await site.start(site.newer)).stderr, /did not fill its cache/);
  // A broker without a fill takes the rest of the room for its compiled code.
  const own = unpackedIn(site.seen).find((name) => name !== site.program);
  const code = `compiled/${own}/v8_code_cache_v2`;
  await site.sh(`fallocate -l 5M ${code}`);
  await running.end();
  await site.startsQuietly(site.newer);
  assert.deepEqual([site.left([...site.all, code]), fillsOf(site.seen).length], [[], 2]);
});

Deno.test("C launcher: deletes another version when room gets short after the fill", async () => {
  await using site = await upgrade(C, "size=24m");
  await site.startsQuietly(site.newer);
  await site.sh("fallocate -l 20M data");
  await site.startsQuietly(site.newer);
  assert.deepEqual(site.left(), []);
});

Deno.test("C launcher: deletes another version at whichever step the inodes run out", async () => {
  for (let free = 0; free < 8; free++) {
    await using site = await upgrade(C, "size=64m,nr_inodes=40");
    await site.sh(`cd ${site.program}; touch $(seq $(($(stat -f -c %d .) - ${free})))`);
    await site.startsQuietly(site.newer);
    assert.deepEqual(site.left(), []);
  }
});

Deno.test("C launcher: deletes another version when a quota refuses the room", async () => {
  for (const call of ["write", "fallocate"]) {
    await using site = await upgrade(C, "size=64m");
    await site.startsQuietly(
      "strace",
      "-o/dev/null",
      `-einject=${call}:error=EDQUOT:when=1`,
      site.newer,
    );
    assert.deepEqual([site.left(), fillsOf(site.seen).length], [[], 2]);
  }
});

Deno.test("C launcher: the older version starts after a kill at any step of a deletion", async () => {
  await using site = await upgrade(C);
  for (let step = 1;; step++) {
    const { code } = await site.start(
      "strace",
      "-o/dev/null",
      `-einject=unlinkat:signal=KILL:when=${step}`,
      site.newer,
    );
    await site.startsQuietly(site.older);
    assert.deepEqual(readdirSync(`${site.seen}/${site.program}`), ["main.js"]);
    if (code === 7) return assert.ok(step > 10);
    assert.equal(code, 128 + 9);
  }
});

Deno.test("C launcher: keeps a version whose launcher is still starting", async () => {
  await using site = await upgrade(C);
  await site.sh(`rm compiled/${site.program}/checksum`);
  const lock = await site.hold(
    "flock",
    `${site.cache}/compiled/${site.program}/.lock`,
    "sh",
    "-c",
    "echo; cat",
  );
  const starting = await site.hold("sh", "-c", 'echo; exec "$0"', site.older);
  try {
    await until(
      "the launcher",
      () => Deno.readLinkSync(`/proc/${starting.pid}/exe`) === site.older,
    );
    await site.startsQuietly(site.newer);
    assert.deepEqual(site.left(), site.all);
  } finally {
    await lock.end();
  }
});

Deno.test("C launcher: keeps a runtime that only a process's executable names", async () => {
  await using site = await upgrade(C);
  await site.sh(`cp /bin/sh ${site.runtime}/saguin`);
  await site.hold("env", `PATH=${site.cache}/${site.runtime}`, "saguin", "-c", "echo; read line");
  await site.startsQuietly(site.newer);
  assert.deepEqual(site.left(), [site.runtime]);
});

Deno.test("C launcher: keeps the runtimes if another user runs a program", async () => {
  await using site = await upgrade(C);
  await site.sh(`chown -R ${NOBODY} .`);
  await site.hold("sh", "-c", "echo; read line", `${site.cache}/${site.program}/main.js`);
  await site.startsQuietly("setpriv", `--reuid=${NOBODY}`, "env", site.newer);
  assert.deepEqual(site.left(), site.all);
});

Deno.test("C launcher: deletes a version that runs only from another cache", async () => {
  await using site = await upgrade(C);
  await site.hold("env", `SAGUIN_CACHE=${site.cache}-other`, site.older);
  await site.startsQuietly(site.newer);
  assert.deepEqual(site.left(), []);
});

Deno.test("C launcher: keeps a version whose database is open in another container", async () => {
  await using site = await upgrade(C);
  // SQLite cannot open a path through /proc, so the file is mounted into the cache.
  using database = new DatabaseSync(`${site.cache}.db`);
  database.exec("PRAGMA journal_mode = WAL; CREATE TABLE code (bytes)");
  const path = `compiled/${site.program}/v8_code_cache_v2`;
  await site.sh(`touch ${path}; mount --bind "$0.db" ${path}`);
  await site.startsQuietly("unshare", "--pid", "--fork", "--mount-proc", site.newer);
  assert.deepEqual(site.left(), site.all);
});
