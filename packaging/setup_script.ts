/**
 * Joins packaging/setup/*.sh into the script `saguin-setup`. As a program, it prints the script.
 */
import { VERSION } from "../src/version.ts";

const SOURCE = new URL("setup/", import.meta.url);
/** The other files only define functions, so this one comes last. */
const MAIN = "main.sh";

/** @param builtAt in seconds since 1970; the script distrusts a clock that is earlier */
export function setupScript(builtAt: number): string {
  const names = [...Deno.readDirSync(SOURCE)].map(({ name }) => name)
    .filter((name) => name.endsWith(".sh") && name !== MAIN).sort();
  const parts = [...names, MAIN].map((name) =>
    Deno.readTextFileSync(new URL(name, SOURCE))
      .replace(/^(# shellcheck shell=sh\n)?/, `# ${"-".repeat(60)} ${name}\n`)
  );
  const head = `#!/bin/sh
# Makes saguin a service of this machine. "saguin-setup --help" says how.

VERSION=${VERSION}
BUILT_AT=${builtAt}
`;
  return [head, ...parts].join("\n");
}

if (import.meta.main) console.log(setupScript(Math.floor(Date.now() / 1000)).trimEnd());
