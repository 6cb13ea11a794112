/** Unpacks the files of fixtures/stored, and looks into them. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { type Place, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { query, RELEASES } from "./contents.ts";

export const FIXTURES = fileURLToPath(new URL("../../fixtures/stored/", import.meta.url));

/** The last release before schema 23. */
export const LAST = RELEASES.findLast(({ schema }) => schema === 22)!;

/** @param kind a folder of the release, such as `stopped` */
export function unpacked(kind: string, release: string = RELEASES[0].folder): Place {
  const place = temporaryPlace();
  const folder = `${FIXTURES}${release}/${kind}`;
  for (const { name } of Deno.readDirSync(folder)) {
    const bytes = gunzipSync(Deno.readFileSync(`${folder}/${name}`));
    Deno.writeFileSync(`${place.directory}/${name.replace(/\.gz$/, "")}`, bytes, { mode: 0o600 });
  }
  return place;
}

export async function succeeds(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await runToEnd(args);
  assert.equal(code, 0, stdout + stderr);
}

export function versionOf({ database }: Pick<Place, "database">): unknown {
  return query(database, "PRAGMA user_version")[0];
}

/** Returns the stores that have a note without a checksum, besides those that are meant to. */
export function unsummedNotes(path: string): unknown[] {
  return query(
    path,
    `SELECT DISTINCT channel FROM latest_values WHERE channel GLOB '$*' AND checksum IS NULL
     AND channel NOT IN ('$saguin/retained', '$saguin/imported-lines')`,
  );
}
