import { main, realDependencies } from "../../src/cli/main.ts";
import { EMPTY_FILE_BYTES } from "../../src/storage/sqlite/file/page_size.ts";

/** Runs a command that starts no broker in this process, on real files. */
export async function command(args: readonly string[], variables: Record<string, string> = {}) {
  const said = { stdout: "", stderr: "" };
  const real = realDependencies(() => Promise.reject(new Error("a start")), EMPTY_FILE_BYTES);
  const code = await main(args, {
    ...real,
    stdout: (text) => void (said.stdout += text),
    stderr: (text) => void (said.stderr += text),
    options: { ...real.options, overrides: { variables } },
  });
  return { code, ...said };
}
