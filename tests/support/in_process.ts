/** Runs commands without the cost of a new process. */
import { main, realDependencies } from "../../src/cli/main.ts";
import { EMPTY_FILE_BYTES } from "../../src/storage/sqlite/file/page_size.ts";
import { type Outcome, runToEnd } from "./broker_process.ts";

const WORKER = new URL("../../worker.ts", import.meta.url);

/** These need the threads or the signals of a process of their own. */
export const OWN_PROCESS = ["--config", "--backup"];

/** Like `runToEnd`, for a test that runs many commands. */
export async function outcomeOf(args: readonly string[]): Promise<Outcome> {
  if (OWN_PROCESS.includes(args[0])) return await runToEnd(args);
  const written = { stdout: "", stderr: "" };
  const code = await main(args, {
    ...realDependencies(() => Promise.reject(new Error("no broker starts here")), EMPTY_FILE_BYTES),
    spawn: (name) => new Worker(WORKER, { type: "module", name }),
    stdout: (text) => written.stdout += text,
    stderr: (text) => written.stderr += text,
  });
  return { code, signal: null, ...written };
}
