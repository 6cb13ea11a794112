/**
 * Implements `make stand-in`. A machine without the base binary of `deno compile` cannot run a compiled
 * file, so the tests of that kind run this script there. It starts the compiled kind's bundle with that
 * kind's flags on the pinned Deno, and does none of a launcher's work. It is never a download.
 *
 *     deno run -A packaging/stand_in.ts FOLDER
 */
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { put } from "./beside.ts";
import { COMPILED_FLAGS, runFlags } from "./compile.ts";
import { thirdPartyNotices } from "./notices.ts";
import { bundle, ENTRY } from "./program.ts";
import { revisionOf } from "./revision.ts";
import { requirePinnedRuntime } from "./runtimes.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");

function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}

if (Deno.args.length !== 1) throw new Error("name the folder for the stand-in");
const folder = resolve(Deno.args[0]);
requirePinnedRuntime();
const revision = await revisionOf(ROOT);
const program = await bundle(
  ROOT,
  folder,
  "compiled",
  revision.text,
  await thirdPartyNotices(ROOT),
);
const command = [
  Deno.execPath(),
  "run",
  ...COMPILED_FLAGS,
  ...runFlags(ROOT),
  `${program.directory}/${ENTRY}`,
];
const script = `#!/bin/sh
# Made by \`make stand-in\`. The variables switch off what \`deno run\` does and a compiled file does not.
unset DENO_V8_FLAGS
export DENO_DIR=${quoted(`${folder}/deno`)} DENO_NO_UPDATE_CHECK=1 DENO_NO_PACKAGE_JSON=1
exec ${command.map(quoted).join(" ")} "$@"
`;
put(`${folder}/saguin`, new TextEncoder().encode(script), 0o755);
