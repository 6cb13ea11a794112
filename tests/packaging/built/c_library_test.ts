/** What a build does about the C library that a portable file carries. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { output } from "../../../packaging/command.ts";
import { hostTarget } from "../../../packaging/targets.ts";
import { VERSION } from "../../../src/version.ts";
import { executable, temporaryPlace } from "../../support/broker_process.ts";
import { buildKind } from "../../support/build_kind.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const SOURCE = `${ROOT}/dist/saguin-${VERSION}-libc-source.tar.gz`;
const NAMED = /^ {4}(glibc|gcc-\d+) (\d\S+)$/gm;
const ignore = buildKind() === "compiled";

Deno.test("the notices have the libraries' versions and licences", { ignore }, async (t) => {
  const notices = await output(executable(), ["--licenses"]);
  const named = [...notices.matchAll(NAMED)];
  assert.equal(named.length, 2);
  for (const licence of ["GNU LESSER GENERAL PUBLIC LICENSE", "GCC RUNTIME LIBRARY EXCEPTION"]) {
    assert.ok(notices.includes(licence), licence);
  }
  await t.step({
    name: "a release has the source of these versions",
    ignore: !existsSync(SOURCE),
    async fn() {
      const listed = await output("tar", ["-tzf", SOURCE]);
      for (const [, name, version] of named) {
        assert.ok(listed.includes(`/${name}_${version}.dsc\n`), listed);
        assert.match(listed, new RegExp(`/${name}_.*\\.orig\\.tar`));
      }
    },
  });
});

Deno.test("without the libraries a release refuses, and a build goes on", { ignore }, async () => {
  const cwd = temporaryPlace().directory;
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => Deno.removeSync(cwd, { recursive: true }));
  const copy =
    'git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$0"';
  await output("sh", ["-c", copy, cwd], { cwd: ROOT });
  Deno.mkdirSync(`${cwd}/.packaging`);
  Deno.symlinkSync(`${ROOT}/.packaging/runtimes`, `${cwd}/.packaging/runtimes`);
  Deno.writeTextFileSync(`${cwd}/apt-get`, "#!/bin/sh\necho offline; exit 100\n", { mode: 0o755 });
  const env = { PATH: `${cwd}:${Deno.env.get("PATH")}`, SAGUIN_CACHE: `${cwd}/cache` };
  const { name } = hostTarget();
  const build = async (...flags: string[]) => {
    const args = [
      "run",
      "-A",
      "packaging/build.ts",
      "--kind=portable",
      `--targets=${name}`,
      ...flags,
    ];
    const { code, stderr } = await new Deno.Command(Deno.execPath(), { args, cwd, env }).output();
    assert.match(new TextDecoder().decode(stderr), /cannot get the C library .*offline/s);
    return code;
  };
  const built = `${cwd}/dist/saguin-${VERSION}-${name}/saguin`;
  assert.deepEqual([await build("--release"), existsSync(built)], [1, false]);
  assert.equal(await build(), 0);
  assert.doesNotMatch(await output(built, ["--licenses"], { env }), NAMED);
});
