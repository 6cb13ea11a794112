import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { until } from "../../support/wait.ts";
import {
  compiled,
  compiledIn,
  FILES,
  fillsOf,
  FLAGS,
  LAUNCHERS,
  MIB,
  NOBODY,
  rig,
  RUNTIME,
  unpackedIn,
  valuesOf,
} from "./support/launcher_rig.ts";

/** Starts a command, and returns while the runtime is filling its cache without end. */
async function filling(cache: string, ...[command, ...args]: string[]) {
  const env = { SAGUIN_CACHE: cache, FILLING: "sleep 600" };
  const child = new Deno.Command(command, { args, env, stdout: "piped" }).spawn();
  await until("the cache to be filled", () => fillsOf(cache).length > 0);
  return child;
}

function isSleeping(pid: string): boolean {
  const { stdout } = new Deno.Command("cat", { args: [`/proc/${pid}/cmdline`] }).outputSync();
  return stdout.length > 0;
}

for (const launcher of LAUNCHERS) {
  const test = (name: string, body: () => Promise<void>) =>
    Deno.test(`${launcher.name} launcher: ${name}`, body);

  test("unpacks once, and becomes the runtime with its own and the given arguments", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const env = { SAGUIN_CACHE: cache };
    const first = await file.start({ args: ["--config", "a b", ""], env });
    assert.deepEqual([first.code, first.stderr], [7, ""]);
    const [programName, runtimeName] = unpackedIn(cache);
    assert.match(programName, /^program-[0-9a-f]{16}$/);
    assert.match(runtimeName, /^runtime-[0-9a-f]{16}$/);
    assert.deepEqual(valuesOf(first, "at"), [`${cache}/${runtimeName}/saguin`]);
    assert.deepEqual(valuesOf(first, "argument"), [
      ...["run", "--quiet", "--no-config", "--no-lock", "--no-remote", "--no-npm", "--cached-only"],
      ...FLAGS.map((flag) =>
        flag.startsWith("--v8-") ? `${flag},--verify-snapshot-checksum` : flag
      ),
      `${cache}/${programName}/main.js`,
      ...["--config", "a b", ""],
    ]);
    for (const [name, text] of Object.entries(FILES)) {
      assert.equal(Deno.readTextFileSync(`${cache}/${programName}/${name}`), text);
    }
    assert.equal(Deno.readTextFileSync(`${cache}/${runtimeName}/saguin`), RUNTIME);

    const identities = () =>
      [`${runtimeName}/saguin`, `${programName}/main.js`]
        .map((path) => Deno.statSync(`${cache}/${path}`)).map(({ ino, mtime }) => [ino, mtime]);
    const before = identities();
    const second = await file.start({ env });
    assert.equal(second.code, 7);
    assert.deepEqual(identities(), before);
    assert.equal(unpackedIn(cache).length, 2);
  });

  test("fills the runtime's cache once, and again when it has changed or gone", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const fillsAfterStart = async () => {
      const { code, stderr } = await file.start({ env: { SAGUIN_CACHE: cache } });
      assert.deepEqual([code, stderr], [7, ""]);
      return fillsOf(cache).length;
    };
    assert.deepEqual([await fillsAfterStart(), await fillsAfterStart()], [1, 1]);
    const analysis = `${compiledIn(cache)}/dep_analysis_cache_v2`;
    const damages = [
      () => Deno.writeFileSync(analysis, new Uint8Array(8192).fill(1, 8191)),
      () => Deno.removeSync(analysis),
      () => Deno.truncateSync(`${compiledIn(cache)}/checksum`),
    ];
    for (const [at, damage] of damages.entries()) {
      damage();
      assert.deepEqual([await fillsAfterStart(), await fillsAfterStart()], [at + 2, at + 2]);
    }
  });

  test("uses a cache that it cannot write only while that is sound", async () => {
    using file = rig(launcher);
    const env = { SAGUIN_CACHE: file.path("cache") };
    await file.start({ env });
    const directory = compiledIn(env.SAGUIN_CACHE);
    const variables = async () => valuesOf(await file.start({ env, uid: NOBODY }), "variable");
    assert.ok((await variables()).includes(`DENO_DIR=${directory}`));
    Deno.writeFileSync(`${directory}/dep_analysis_cache_v2`, new Uint8Array(8192).fill(1));
    assert.ok((await variables()).includes("DENO_DIR=/dev/null/compiled"));
    assert.match(
      (await file.start({ env, uid: NOBODY })).stderr,
      /^saguin: did not fill its cache/,
    );
  });

  test("says that it could not fill the cache, and starts without what is there", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const { code, stderr } = await file.start({ env: { SAGUIN_CACHE: cache, FILLING: "false" } });
    assert.equal(code, 7);
    assert.match(stderr, /^saguin: could not fill its cache in /);
    assert.ok(!existsSync(`${compiledIn(cache)}/dep_analysis_cache_v2`));
  });

  test("obeys SIGTERM while it fills the cache, and the next start fills it", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const child = await filling(cache, file.file);
    child.kill("SIGTERM");
    assert.equal((await child.output()).stdout.length, 0);
    await until("the runtime to end", () => !isSleeping(fillsOf(cache)[0]));
    assert.equal((await file.start({ env: { SAGUIN_CACHE: cache } })).code, 7);
    assert.equal(fillsOf(cache).length, 2);
  });

  test("keeps variables that change the runtime from it, and says where it may keep code", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const { lines } = await file.start({
      env: {
        SAGUIN_CACHE: cache,
        HOME: "/nowhere",
        DENO_DIR: "/elsewhere",
        DENO_CERT: "/x",
        DENO_V8_FLAGS: "--max-old-space-size=64",
        NODE_OPTIONS: "--inspect",
        OTEL_DENO: "true",
        TZ: "UTC",
      },
    });
    const variables = valuesOf({ lines, code: 0, stderr: "" }, "variable")
      .filter((entry) => !/^(PWD|OLDPWD|SHLVL|_|SAGUIN_(CGROUP_BYTES|OPEN_FILES))=/.test(entry))
      .sort();
    assert.deepEqual(variables, [
      `DENO_DIR=${compiledIn(cache)}`,
      "DENO_NO_PACKAGE_JSON=1",
      "DENO_NO_UPDATE_CHECK=1",
      "DENO_TOKIO_EVENT_INTERVAL=1",
      "DENO_V8_FLAGS=--max-old-space-size=64",
      "HOME=/nowhere",
      "PATH=/usr/bin:/bin",
      `SAGUIN_CACHE=${cache}`,
      "TZ=UTC",
    ]);
    // The runtime refuses to start with an empty one.
    const empty = await file.start({ env: { SAGUIN_CACHE: cache, DENO_V8_FLAGS: "" } });
    assert.ok(!empty.lines.join("\n").includes("DENO_V8_FLAGS"));
  });

  if (launcher.name === "C") {
    test("passes the hard limit on open files, whatever it has inherited", async () => {
      using file = rig(launcher);
      const outcome = await file.start({
        file: "/bin/sh",
        args: ["-c", 'ulimit -n 900; ulimit -Sn 300; exec "$0"', file.file],
        env: { SAGUIN_CACHE: file.path("cache"), SAGUIN_OPEN_FILES: "99999" },
      });
      const passed = valuesOf(outcome, "variable").filter((entry) => entry.includes("OPEN_FILES"));
      assert.deepEqual(passed, ["SAGUIN_OPEN_FILES=900"]);
    });
  }

  test("looks for a directory in XDG_CACHE_HOME, in the home that is there, and in /var/tmp", async () => {
    using file = rig(launcher);
    const home = file.make("home", 0o700, NOBODY);
    const xdg = file.make("xdg", 0o700, NOBODY);
    const at = async (env: Record<string, string>) => {
      const outcome = await file.start({ env, uid: NOBODY });
      assert.deepEqual([outcome.code, outcome.stderr], [7, ""]);
      return valuesOf(outcome, "at")[0].replace(/\/runtime-.*/, "");
    };
    assert.equal(await at({ XDG_CACHE_HOME: xdg, HOME: home }), `${xdg}/saguin`);
    assert.equal(await at({ XDG_CACHE_HOME: "relative", HOME: home }), `${home}/.cache/saguin`);
    assert.equal(Deno.statSync(`${home}/.cache`).mode! & 0o777, 0o700);
    assert.equal(await at({ HOME: `${home}/not-there` }), `/var/tmp/saguin-${NOBODY}`);
    assert.equal(await at({}), `/var/tmp/saguin-${NOBODY}`);
    assert.equal(Deno.statSync(`/var/tmp/saguin-${NOBODY}`).mode! & 0o777, 0o700);
    assert.deepEqual(unpackedIn(home), [".cache"]);
    for (const name of unpackedIn(`/var/tmp/saguin-${NOBODY}`)) {
      const own = unpackedIn(`${xdg}/saguin`).includes(name);
      if (own) Deno.removeSync(`/var/tmp/saguin-${NOBODY}/${name}`, { recursive: true });
    }
  });

  test("says what is wrong with a directory that cannot take it, and what to do", async () => {
    using file = rig(launcher);
    const closed = file.make("closed", 0o755);
    const open = file.make("open", 0o777);
    Deno.chmodSync(open, 0o777);
    const plain = file.path("plain");
    Deno.writeTextFileSync(plain, "");
    for (const cache of [`${closed}/cache`, closed, open, plain, `${plain}/cache`]) {
      const outcome = await file.start({ env: { SAGUIN_CACHE: cache }, uid: NOBODY });
      assert.deepEqual([outcome.code, outcome.lines], [1, []], cache);
      assert.match(outcome.stderr, /^saguin: unpacks itself once, and no directory can take it:\n/);
      assert.ok(outcome.stderr.includes(`\n  ${cache}: `), outcome.stderr);
      assert.match(outcome.stderr, /\nname one with SAGUIN_CACHE=DIRECTORY: .* 1 MiB are free/);
    }
    assert.deepEqual([unpackedIn(closed), unpackedIn(open)], [[], []]);
  });

  test("takes what root has unpacked, and nothing that another user could have changed", async () => {
    using file = rig(launcher);
    const cache = file.path("cache");
    const env = { SAGUIN_CACHE: cache };
    assert.equal((await file.start({ env })).code, 7);
    const shared = await file.start({ env, uid: NOBODY });
    assert.deepEqual([shared.code, shared.stderr], [7, ""]);

    const [, runtimeName] = unpackedIn(cache);
    Deno.chmodSync(`${cache}/${runtimeName}`, 0o777);
    const untrusted = await file.start({ env, uid: NOBODY });
    assert.equal(untrusted.code, 1);
    // Root may put it right, and does.
    assert.equal((await file.start({ env })).code, 7);
    assert.equal(Deno.statSync(`${cache}/${runtimeName}`).mode! & 0o777, 0o755);
    Deno.chownSync(`${cache}/${runtimeName}`, NOBODY, NOBODY);
    assert.equal((await file.start({ env })).code, 7);
    assert.equal(Deno.statSync(`${cache}/${runtimeName}`).uid, 0);
    assert.equal((await file.start({ env, uid: NOBODY })).code, 7);
  });

  test("many starts at once all run, and unpack once", async () => {
    // Large enough that they meet while it is being unpacked.
    using file = rig(launcher, { ...FILES, "chunk-B.js": "y".repeat(4 * MIB) });
    const cache = file.path("cache");
    const starts = Array.from({ length: 8 }, () => file.start({ env: { SAGUIN_CACHE: cache } }));
    for (const { code, stderr } of await Promise.all(starts)) {
      assert.deepEqual([code, stderr], [7, ""]);
    }
    const names = unpackedIn(cache);
    assert.deepEqual(names.map((name) => name.replace(/-.*/, "")), ["program", "runtime"]);
    assert.deepEqual(unpackedIn(`${cache}/${names[0]}`), ["chunk-A.js", "chunk-B.js", "main.js"]);
    assert.deepEqual(unpackedIn(`${cache}/${names[1]}`), ["saguin"]);
    // The C launcher analyses these files in two batches.
    assert.equal(fillsOf(cache).length, launcher.name === "C" ? 2 : 1);
  });

  test("versions with one runtime share it", async () => {
    using older = rig(launcher);
    using newer = rig(launcher, { ...FILES, "main.js": "// another\n" });
    const env = { SAGUIN_CACHE: older.path("cache") };
    await older.start({ env });
    await newer.start({ env });
    const names = unpackedIn(older.path("cache")).map((name) => name.replace(/-.*/, ""));
    assert.deepEqual(names, ["program", "program", "runtime"]);
  });

  test("a damaged file is refused, and leaves nothing", async () => {
    using file = rig(launcher);
    const damaged = file.bytes.slice();
    // Past the launcher, among what is packed.
    const at = launcher.name === "C" ? compiled.length + 40 : damaged.length - 100;
    damaged[at] ^= 1;
    Deno.writeFileSync(file.file, damaged);
    const cache = file.path("cache");
    const outcome = await file.start({ env: { SAGUIN_CACHE: cache } });
    assert.equal(outcome.code, 1);
    assert.match(outcome.stderr, /damaged/);
    assert.deepEqual(unpackedIn(cache), []);
  });
}

const [C] = LAUNCHERS;

Deno.test("C launcher: obeys SIGTERM as the first process of a container", async () => {
  using file = rig(C);
  const child = await filling(file.path("cache"), "unshare", "--pid", "--fork", file.file);
  new Deno.Command("pkill", { args: ["-TERM", "--parent", `${child.pid}`] }).outputSync();
  assert.equal((await child.output()).code, 128 + 15);
});

Deno.test("C launcher: after three failures it tries to fill the cache once an hour", async () => {
  using file = rig(C);
  const cache = file.path("cache");
  const env = { SAGUIN_CACHE: cache, FILLING: "false" };
  for (let n = 0; n < 5; n++) assert.equal((await file.start({ env })).code, 7);
  assert.equal(fillsOf(cache).length, 3);
  assert.match((await file.start({ env })).stderr, /did not fill .* once an hour/);
  // A board's clock may also have gone back.
  for (const hours of [-2, 2]) {
    const then = new Date(Date.now() + hours * 3_600_000);
    Deno.utimeSync(`${compiledIn(cache)}/attempts`, then, then);
    for (let n = 0; n < 2; n++) await file.start({ env });
  }
  assert.equal(fillsOf(cache).length, 5);
});

Deno.test("C launcher: does not try to fill a cache on a nearly full disk", async () => {
  using file = rig(C);
  const { code, stderr } = await file.start({
    file: "unshare",
    args: [
      "--mount",
      "sh",
      "-c",
      'mount -t tmpfs -o size=2m,mode=755 small "$SAGUIN_CACHE" && "$0"',
      file.file,
    ],
    env: { SAGUIN_CACHE: file.make("cache"), FILLING: "false" },
  });
  assert.equal(code, 7);
  assert.match(stderr, /^saguin: did not fill its cache in .* \(it needs room for 8 MiB.*\n$/);
});

Deno.test("C launcher: other users can use a cache that root filled with a strict umask", async () => {
  using file = rig(C, FILES, RUNTIME.replace("exit 7", "umask; exit 7"));
  const env = { SAGUIN_CACHE: file.path("cache") };
  const first = await file.start({ file: "sh", args: ["-c", 'umask 077; "$0"', file.file], env });
  assert.equal(first.lines.at(-1), "0077");
  const { code, stderr } = await file.start({ env, uid: NOBODY });
  assert.deepEqual([code, stderr], [7, ""]);
});

Deno.test("C launcher: says that /proc is missing", async () => {
  using file = rig(C);
  const { code, stderr } = await file.start({
    file: "/usr/sbin/chroot",
    args: [file.directory, "/saguin"],
  });
  assert.equal(code, 1);
  assert.match(stderr, /^saguin: needs \/proc, .*mount -t proc proc \/proc\n$/);
});

Deno.test("C launcher: a file that is cut short says so, wherever it is cut", async () => {
  using file = rig(C);
  const cache = file.path("cache");
  for (const bytes of [1, 20, 60, 1_000, file.bytes.length - compiled.length]) {
    Deno.writeFileSync(file.file, file.bytes.subarray(0, file.bytes.length - bytes));
    const { code, stderr } = await file.start({ env: { SAGUIN_CACHE: cache } });
    assert.equal(code, 1);
    assert.equal(
      stderr,
      "saguin: this file cannot be read, or is cut short or damaged; copy it again and compare its checksum\n",
    );
  }
});

Deno.test("C launcher: what was killed while unpacking is cleared away by the next start", async () => {
  using file = rig(C);
  const cache = file.make("cache");
  await file.start({ env: { SAGUIN_CACHE: cache } });
  const [programName, runtimeName] = unpackedIn(cache);
  Deno.renameSync(`${cache}/${runtimeName}`, `${cache}/.unpacking-${runtimeName}`);
  Deno.writeTextFileSync(`${cache}/.unpacking-${runtimeName}/saguin`, "half");
  assert.equal((await file.start({ env: { SAGUIN_CACHE: cache } })).code, 7);
  assert.deepEqual(unpackedIn(cache), [programName, runtimeName]);
});

Deno.test("C launcher: what has changed on disk is unpacked again", async () => {
  using file = rig(C);
  const cache = file.make("cache");
  const env = { SAGUIN_CACHE: cache };
  await file.start({ env });
  const [programName, runtimeName] = unpackedIn(cache);
  const entry = `${cache}/${programName}/main.js`;
  // Of the same length: only its CRC tells.
  Deno.writeTextFileSync(entry, FILES["main.js"].replace("begins", "ends  "));
  assert.equal((await file.start({ env })).code, 7);
  assert.equal(Deno.readTextFileSync(entry), FILES["main.js"]);
  Deno.truncateSync(`${cache}/${runtimeName}/saguin`, 10);
  assert.equal((await file.start({ env })).code, 7);
  assert.equal(Deno.readTextFileSync(`${cache}/${runtimeName}/saguin`), RUNTIME);
  Deno.removeSync(`${cache}/${programName}/chunk-A.js`);
  Deno.symlinkSync("/etc/hostname", `${cache}/${programName}/chunk-A.js`);
  assert.equal((await file.start({ env })).code, 7);
  assert.equal(Deno.readTextFileSync(`${cache}/${programName}/chunk-A.js`), FILES["chunk-A.js"]);
});

Deno.test("C launcher: in a service it unpacks to the directory the service manager gives", async () => {
  using file = rig(C);
  const cache = file.make("service", 0o755, NOBODY);
  const env = { CACHE_DIRECTORY: cache, HOME: "/nonexistent" };
  const outcome = await file.start({ env, uid: NOBODY });
  assert.equal(outcome.code, 7);
  assert.ok(valuesOf(outcome, "at")[0].startsWith(`${cache}/runtime-`));
  assert.ok(valuesOf(outcome, "variable").includes(`DENO_DIR=${compiledIn(cache)}`));
});

Deno.test("C launcher: a link that somebody else put into /var/tmp is not followed", async () => {
  using file = rig(C);
  const STRANGER = 65533;
  const link = `/var/tmp/saguin-${STRANGER}`;
  Deno.symlinkSync(file.make("trap", 0o777), link);
  try {
    const outcome = await file.start({ uid: STRANGER });
    // There is still /tmp.
    assert.equal(outcome.code, 7);
    assert.ok(valuesOf(outcome, "at")[0].startsWith(`/tmp/saguin-${STRANGER}/`));
    assert.deepEqual(unpackedIn(file.path("trap")), []);
  } finally {
    Deno.removeSync(link);
    Deno.removeSync(`/tmp/saguin-${STRANGER}`, { recursive: true });
  }
});

Deno.test("C launcher: a runtime that the machine cannot execute is told of", async () => {
  for (
    const [text, says] of [
      ["#!/no/such/loader\n", /has no GNU C library \(glibc\), which the runtime needs\n$/],
      ["\x00\x01\x02", /cannot be executed: not an executable of this machine\n$/],
    ] as const
  ) {
    using file = rig(C, FILES, text);
    const { code, stderr } = await file.start({ env: { SAGUIN_CACHE: file.path("cache") } });
    assert.equal(code, 1);
    assert.match(stderr, says);
  }
});
