/** Today's readers of stored files. They stand in for a release's, which cannot read a later format. */
import { runToEnd } from "../support/broker_process.ts";

export { decodeChannels } from "../../src/storage/snapshot/decode.ts";
export { openFile } from "../../src/storage/snapshot/file_header.ts";

/** Runs `--check-storage` on a database or a folder of snapshots and returns what it says. */
export async function checkStorage(path: string): Promise<{ findings: string[]; notes: string[] }> {
  const { code, stdout, stderr } = await runToEnd(["--check-storage", path]);
  // The last line is the summary.
  const findings = stdout.trimEnd().split("\n").slice(0, -1);
  if (code !== 0 && findings.length === 0) throw new Error(`--check-storage failed: ${stderr}`);
  return { findings, notes: [...stderr.matchAll(/^note: (.*)$/gm)].map(([, note]) => note) };
}
