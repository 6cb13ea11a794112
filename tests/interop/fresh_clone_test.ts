/** What somebody gets who has Node, npm and make, and has just cloned this. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { asNobody, passesAMessage, PublicFolder } from "../packaging/installed.ts";
import { freePort } from "../support/ports.ts";
import { ConnectionEnded, Silence, WireClient } from "../support/wire.ts";
import { sleep, until, within } from "../support/wait.ts";

const PAGE = `127.0.0.1:${freePort()}`;
const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** What a clone does not have: everything .gitignore names, and the history. */
const NOT_CLONED = new Set([
  ...[".git", ".deno", "node_modules", "bin", "dist", "run", ".interop", ".bench"],
  ".packaging",
]);
const FIRST_START_MS = 120_000;
/** The promise about every start but the first. */
const START_MS = 2_000;
/** A start is timed so often, and the best one counts: other processes may be in the way. */
const TRIES = 8;
const STOP_MS = 10_000;
/** A proxy that nobody is: whoever goes to the network now, fails. */
const NOWHERE = "http://127.0.0.1:9";

function copyTree(from: string, to: string, skip: ReadonlySet<string>): void {
  Deno.mkdirSync(to, { recursive: true });
  for (const entry of Deno.readDirSync(from)) {
    if (skip.has(entry.name)) continue;
    if (entry.isDirectory) copyTree(`${from}/${entry.name}`, `${to}/${entry.name}`, new Set());
    else Deno.copyFileSync(`${from}/${entry.name}`, `${to}/${entry.name}`);
  }
}

/** PATH without any Deno: the clone must bring its own. */
function pathWithoutDeno(): string {
  const directories = (Deno.env.get("PATH") ?? "").split(":");
  return directories.filter((directory) => {
    try {
      Deno.statSync(`${directory}/deno`);
      return false;
    } catch {
      return true;
    }
  }).join(":");
}

/** `make run` until a CONNACK comes; answers how long that took, and stops it again. */
async function makeRun(
  clone: string,
  port: number,
  env: Record<string, string>,
  timeoutMs: number,
): Promise<number> {
  const start = performance.now();
  const child = new Deno.Command("make", {
    args: ["run"],
    cwd: clone,
    env: { PATH: pathWithoutDeno(), DENO_DIR: clone + "/cache", MAKEFLAGS: "", ...env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const output = child.output();
  let ended = false;
  output.then(() => ended = true);
  try {
    await until("a CONNACK", async () => {
      if (ended) throw new Error("make run ended");
      try {
        using client = await WireClient.connected(port, { clientId: "first" });
        await client.disconnect();
        return true;
      } catch (error) {
        // Listeners are bound before storage is open, so a first CONNECT may wait, or be cut off.
        if (error instanceof ConnectionEnded || error instanceof Silence) return false;
        if (error instanceof Deno.errors.ConnectionRefused) return false;
        throw error;
      }
    }, timeoutMs);
    const elapsed = performance.now() - start;
    assert.match(await (await fetch(`http://${PAGE}/`)).text(), /<title>/);
    child.kill("SIGTERM");
    const { stdout, stderr } = await within("make to end after SIGTERM", output, STOP_MS);
    assert.ok(new TextDecoder().decode(stdout).includes(`The page is at http://${PAGE}/\n`));
    assert.ok(
      new TextDecoder().decode(stderr).includes(`http://${PAGE}/ `),
      "a pipe gets no token",
    );
    await until("the port to be closed", () => closed(port), STOP_MS);
    return elapsed;
  } catch (error) {
    if (!ended) child.kill("SIGTERM");
    const { stdout, stderr } = await output;
    const decoder = new TextDecoder();
    throw new Error(
      `${(error as Error).message}\n${decoder.decode(stdout)}${decoder.decode(stderr)}`,
    );
  }
}

async function closed(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    await sleep(20);
    return false;
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) return true;
    throw error;
  }
}

/** A start may take this many times as long as `--version`, which opens and binds nothing. */
const STARTS_OF_THE_RUNTIME = 4;

/** How long the executable of `clone` takes to print its version. */
async function versionMs(clone: string): Promise<number> {
  const begun = performance.now();
  const { code } = await new Deno.Command(clone + "/bin/saguin", { args: ["--version"] }).output();
  assert.equal(code, 0, "--version");
  return performance.now() - begun;
}

Deno.test("make run in a fresh clone starts a broker; the second time within two seconds and without the network; moved, and for another account", async () => {
  using folder = new PublicFolder();
  const port = freePort();
  const clone = folder.path + "/saguin";
  copyTree(ROOT, clone, NOT_CLONED);
  // Ports 1883 and 9883 may be taken on this machine; nothing else of the quickstart is touched.
  const fixture = clone + "/fixtures/quickstart.yaml";
  const text = Deno.readTextFileSync(fixture).replace("127.0.0.1:9883", PAGE);
  Deno.writeTextFileSync(fixture, text.replace("127.0.0.1:1883", `127.0.0.1:${port}`));

  await makeRun(clone, port, {}, FIRST_START_MS);
  const offline = {
    HTTP_PROXY: NOWHERE,
    HTTPS_PROXY: NOWHERE,
    NO_PROXY: "",
    npm_config_proxy: NOWHERE,
    npm_config_https_proxy: NOWHERE,
  };
  const times: number[] = [];
  let allowed = START_MS;
  while (times.length < TRIES && Math.min(...times) > allowed) {
    // On a machine that is busy with other things, the runtime's own start says how busy.
    allowed = Math.max(START_MS, STARTS_OF_THE_RUNTIME * await versionMs(clone));
    times.push(await makeRun(clone, port, offline, FIRST_START_MS));
  }
  assert.ok(
    Math.min(...times) <= allowed,
    `listening after ${times.map((ms) => Math.round(ms)).join(", ")} ms`,
  );
  assert.ok(Deno.statSync(clone + "/run/quickstart.db").isFile);

  const moved = folder.path + "/moved away";
  Deno.renameSync(clone, moved);
  await makeRun(moved, port, offline, FIRST_START_MS);
  assert.throws(() => Deno.statSync(clone), Deno.errors.NotFound);
  Deno.removeSync(moved + "/cache", { recursive: true });
  await passesAMessage(asNobody(moved + "/bin/saguin"));
});
