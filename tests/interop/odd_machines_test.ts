/** Containers and cleaners, imitated with mounts in a namespace of their own. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";
import { passingLimits } from "../support/build_kind.ts";
import { ask } from "../support/http.ts";
import { Metrics } from "../support/metrics.ts";
import { freePort } from "../support/ports.ts";
import { write } from "../support/tls_listeners.ts";

const MIB = 1024 * 1024;
const UNSHARE = ["unshare", ...Deno.uid() === 0 ? [] : ["--map-root-user"], "--mount"];

/** Each layout has the text of /proc/self/cgroup, and files whose least limit is 700 MiB. */
const LAYOUTS = {
  "a container under cgroup v1": ["5:cpu:/x\n4:memory:/docker/0123abcd\n", {
    "memory/memory.limit_in_bytes": 700 * MIB,
  }],
  "memory.high": ["0::/\n", { "memory.max": 900 * MIB, "memory.high": 700 * MIB }],
  "a slice": ["0::/a.slice/b.service\n", {
    "a.slice/memory.max": 700 * MIB,
    "a.slice/b.service/memory.max": "max",
    "a.slice/b.service/memory.high": "max",
  }],
};

for (const [name, [own, files]] of Object.entries(LAYOUTS)) {
  Deno.test(`the default memory limit follows ${name}`, async () => {
    const port = freePort();
    const operations = `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
    await using _broker = await BrokerProcess.start(
      (place) => configurationText(place, { provider: "memory", broker: operations }),
      undefined,
      (directory) => {
        for (const [path, value] of Object.entries(files)) {
          Deno.mkdirSync(dirname(`${directory}/groups/${path}`), { recursive: true });
          write({ directory }, `groups/${path}`, `${value}\n`);
        }
        const script = `mount --bind ${directory}/groups /sys/fs/cgroup &&
          mount --bind ${write({ directory }, "own", own)} /proc/$$/cgroup && exec "$0" "$@"`;
        return [...UNSHARE, "sh", "-c", script, ...passingLimits(), executable()];
      },
    );
    const { body } = await ask({ hostname: "127.0.0.1", port }, "/metrics");
    assert.equal(Metrics.parse(body).get("saguin_memory_limit_bytes"), Math.floor(700 * MIB * .85));
  });
}

/** Runs a module in a new process, with `SOURCE` replaced by the folder of platform's files. */
function printed(code: string, folder: string, env = {}): string {
  const source = new URL("../../src/platform", import.meta.url).href;
  const path = write({ directory: folder }, "run.ts", code.replaceAll("SOURCE", source));
  const args = ["run", "--allow-all", "--no-check", "--no-config", path];
  return execFileSync(Deno.execPath(), args, { env: { ...Deno.env.toObject(), ...env } })
    .toString().trim();
}

Deno.test("a temporary file goes to the data folder if there is no other", () => {
  const folder = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
  const code = `import { TemporaryFile } from "SOURCE/temporary_file.ts";
    import { setDataFolder } from "SOURCE/temporary_folder.ts";
    setDataFolder("${folder}/data");
    const file = await TemporaryFile.create(undefined);
    await file.append(Uint8Array.of(1));
    console.log(file.folder);`;
  assert.equal(printed(code, folder, { TMPDIR: folder }), folder);
  assert.equal(printed(code, folder, { TMPDIR: `${folder}/missing` }), `${folder}/data`);
});
