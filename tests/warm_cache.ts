/**
 * Analyses every module of the portable executable SAGUIN_BIN, before tests share its SAGUIN_CACHE.
 *
 * The runtime commits each module's analysis apart, and the launcher discards all of it when the
 * write-ahead log overflows (packaging/launcher/analysis.c). Tests load every module between them, so
 * they would overflow the log again and again. Written in one transaction, the same rows fit easily.
 *
 *     deno run --allow-all tests/warm_cache.ts
 */
import { execFileSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { buildKind } from "./support/build_kind.ts";

function analyseAll(cache: string): void {
  const modules = readdirSync(cache).filter((name) => name.startsWith("program-"))
    .flatMap((folder) => readdirSync(`${cache}/${folder}`).map((name) => `${folder}/${name}`));
  execFileSync(Deno.execPath(), ["cache", "--quiet", "--no-config", "--no-npm", ...modules], {
    cwd: cache,
    env: { DENO_DIR: `${cache}/compiled`, DENO_NO_PACKAGE_JSON: "1", DENO_NO_UPDATE_CHECK: "1" },
  });
}

function rewriteInOneTransaction(path: string): void {
  const folder = Deno.makeTempDirSync();
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => rmSync(folder, { recursive: true }));
  using copy = new DatabaseSync(`${folder}/copy`);
  copy.exec("PRAGMA journal_mode = WAL");
  copy.prepare("ATTACH ? AS old").run(path);
  const tables = copy.prepare(
    "SELECT name, sql FROM old.sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'",
  ).all();
  copy.exec("BEGIN");
  for (const { name, sql } of tables) {
    copy.exec(`${sql}; INSERT INTO main.${name} SELECT * FROM old.${name}`);
  }
  copy.exec("COMMIT; DETACH old");
  for (const suffix of ["", "-wal", "-shm"]) rmSync(path + suffix, { force: true });
  // Closing the copy would move its rows out of the log.
  for (const suffix of ["", "-wal"]) Deno.copyFileSync(`${folder}/copy${suffix}`, path + suffix);
}

const cache = Deno.env.get("SAGUIN_CACHE");
// Asking for the kind starts the executable, which unpacks its modules.
if (cache !== undefined && buildKind() === "portable") {
  analyseAll(cache);
  rewriteInOneTransaction(`${cache}/compiled/dep_analysis_cache_v2`);
}
