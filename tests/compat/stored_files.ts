/** Today's readers of stored files. They stand in for a release's, which cannot read a later format. */
import { runToEnd } from "../support/broker_process.ts";

export { decodeChannels } from "../../src/storage/snapshot/encoding/decode.ts";
export { openFile } from "../../src/storage/snapshot/encoding/file_header.ts";
export { SCHEMA_VERSION } from "../../src/storage/sqlite/workers/schema/schema.ts";

/** Runs `--check-storage` on a database or a folder of snapshots and returns what it says. */
export async function checkStorage(
  path: string,
  ...flags: string[]
): Promise<{ findings: string[]; notes: string[] }> {
  const { code, stdout, stderr } = await runToEnd(["--check-storage", path, ...flags]);
  // The last line is the summary.
  const findings = stdout.trimEnd().split("\n").slice(0, -1);
  if (code !== 0 && findings.length === 0) throw new Error(`--check-storage failed: ${stderr}`);
  return { findings, notes: [...stderr.matchAll(/^note: (.*)$/gm)].map(([, note]) => note) };
}

/** Runs `--check-storage` on a schema of a PostgreSQL server and returns the findings. */
export async function findingsIn(
  server: { readonly url: string; readonly folder: string },
  schema: string,
): Promise<string[]> {
  const url = new URL(server.url);
  const passwordFile = `${server.folder}/check-password`;
  Deno.writeTextFileSync(passwordFile, decodeURIComponent(url.password), { mode: 0o600 });
  url.password = "";
  const flags = ["--schema", schema, "--password-file", passwordFile];
  return (await checkStorage(url.href, ...flags)).findings;
}
