/**
 * Implements `make npm`. It builds an npm package in dist/ that contains the bundled program and
 * depends only on the runtime. An install from git contains the sources instead.
 * packaging/npm/saguin runs either form.
 */
import { fileURLToPath } from "node:url";
import { documents, put } from "./beside.ts";
import { output } from "./command.ts";
import { thirdPartyNotices } from "./notices.ts";
import { bundle, removeTree } from "./program.ts";
import { revisionOf } from "./revision.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");
const DIST = `${ROOT}/dist`;
const WORK = `${DIST}/.npm`;
const TREE = `${WORK}/package`;

removeTree(WORK);
const manifest = JSON.parse(Deno.readTextFileSync(`${ROOT}/package.json`));
for (const key of ["files", "dependencies", "devDependencies"]) delete manifest[key];
const copy = (path: string, mode = 0o644) =>
  put(`${TREE}/${path}`, Deno.readFileSync(`${ROOT}/${path}`), mode);
for (const { path } of documents(ROOT)) copy(path);
copy("packaging/run_flags");
copy("packaging/cgroup.sh");
copy(manifest.bin.saguin, 0o755);
Deno.writeTextFileSync(`${TREE}/package.json`, JSON.stringify(manifest, null, 2) + "\n");

const revision = await revisionOf(ROOT);
const program = await bundle(ROOT, WORK, "npm", revision.text, await thirdPartyNotices(ROOT));
Deno.renameSync(program.directory, `${TREE}/program`);
const name = await output("npm", ["pack", "--silent", "--pack-destination", DIST], { cwd: TREE });
removeTree(WORK);
console.log(`${DIST}/${name.trim()}`);
