/** The package of `make npm` and a git URL, each installed by npm in a clean folder. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { output } from "../../../packaging/command.ts";
import { revisionOf } from "../../../packaging/revision.ts";
import { VERSION } from "../../../src/version.ts";
import { asNobody, passesAMessage, PublicFolder } from "../installed.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const PACKAGE = `${ROOT}dist/saguin-${VERSION}.tgz`;

/** A repository of the files as they are now, committed or not. */
async function gitUrl(folder: string): Promise<string> {
  await output("git", ["init", "--quiet", "--bare", `${folder}/saguin.git`]);
  const git = (...args: string[]) =>
    output("git", [`--git-dir=${folder}/saguin.git`, `--work-tree=${ROOT}`, ...args], {
      cwd: ROOT,
    });
  await git("add", "--all");
  await git("-c", "user.name=test", "-c", "user.email=test@saguin.invalid", "commit", "-qm", "All");
  return `git+file://${folder}/saguin.git`;
}

for (const from of ["package", "git"]) {
  Deno.test(`npm install -g and npx run the broker, from ${from}`, async () => {
    using folder = new PublicFolder();
    const { path: cwd } = folder;
    const source = from === "git" ? await gitUrl(cwd) : `file:${PACKAGE}`;
    await output("npm", ["install", "-g", "--prefix", `${cwd}/a prefix`, source], { cwd });
    const saguin = `${cwd}/a prefix/bin/saguin`;
    await passesAMessage(asNobody(`SAGUIN_CACHE=${cwd}/nobody`, saguin));

    // Neither can be of other sources than these.
    const env = { SAGUIN_CACHE: `${cwd}/cache` };
    if (from === "git") {
      await output("sh", ["-c", 'diff -r "$0" nobody/sources-*.*/saguin/src', `${ROOT}src`], {
        cwd,
      });
    } else {
      const { text } = await revisionOf(ROOT);
      assert.ok((await output(saguin, ["--version"])).includes(`(${text}, npm,`));
    }

    const npx = ["--yes", "--cache", `${cwd}/npm`, "--package", source];
    assert.match(await output("npx", [...npx, "saguin", "--version"], { cwd, env }), /^saguin /);
    const run = await output("npx", [...npx, "--call", "command -v saguin"], { cwd });
    await passesAMessage(["env", `SAGUIN_CACHE=${env.SAGUIN_CACHE}`, run.trim()]);
  });
}
