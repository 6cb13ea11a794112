/**
 * Lets small test files share a process. A file that tests the source in its own process often takes
 * longer to load that source than to test it.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

/** More files would leave one batch running alone at the end. */
const FILES_IN_A_BATCH = 36;
/** A file of `long_tests.txt` takes the room of this many others. */
const WEIGHT_OF_A_LONG_FILE = 5;
/** So does a quick file with a broker on sockets, since each step of its clock waits in real time. */
const WEIGHT_OF_A_BROKER_FILE = 2;
const BROKERS_ON_SOCKETS = ["tests/support/house.ts", "tests/support/server.ts"];
const LONG_FILES = Deno.readTextFileSync(new URL("../long_tests.txt", import.meta.url))
  .match(/^[%t].*/gm)!.map((pattern) => new RegExp(`^${pattern.replace("%", ".*")}$`));
/** The quick files of these folders take only seconds in all, so they count as one folder. */
const SMALL_FOLDERS =
  /^tests\/(checks|http|listeners|manual|mosquitto|mqtt|readers|sparkplug|topics|upgrade)\//;
const BROKERS_IN_THE_PROCESS = ["tests/support/house.ts", "tests/broker/rig.ts"];
const EXECUTABLE = "tests/support/broker_process.ts";
/** A file that uses or changes the state of the whole process needs a process of its own. */
const PROCESS_WIDE = /memory\/account\.ts|Deno\.(chdir|env\.set|test\.(before|after))|prototype\./;
const RELATIVE_IMPORT = /^(?:import|export|\}) (?!type ).*"(\.[^"]+\.ts)";$/gm;

/** Returns the file and all files below tests/ that it imports, directly or not. */
function loadedBy(path: string, found = new Set<string>()): Set<string> {
  if (found.has(path) || !path.startsWith("tests/") || !existsSync(path)) return found;
  found.add(path);
  for (const [, target] of Deno.readTextFileSync(path).matchAll(RELATIVE_IMPORT)) {
    loadedBy(join(dirname(path), target), found);
  }
  return found;
}

function isLong(path: string): boolean {
  return LONG_FILES.some((pattern) => pattern.test(path));
}

function mayShareAProcess(path: string): boolean {
  if (path.startsWith("tests/interop/") || PROCESS_WIDE.test(Deno.readTextFileSync(path))) {
    return false;
  }
  if (!isLong(path) && !path.startsWith("tests/packaging/")) return true;
  const loaded = loadedBy(path);
  // A slow file that only starts the executable loads little, and would keep the others waiting.
  return BROKERS_IN_THE_PROCESS.some((broker) => loaded.has(broker)) || !loaded.has(EXECUTABLE);
}

function weightOf(path: string): number {
  if (isLong(path)) return WEIGHT_OF_A_LONG_FILE;
  const loaded = loadedBy(path);
  return BROKERS_ON_SOCKETS.some((broker) => loaded.has(broker)) ? WEIGHT_OF_A_BROKER_FILE : 1;
}

function folderOf(path: string): string {
  return SMALL_FOLDERS.test(path) && !isLong(path) ? "small" : path.split("/", 2).join("/");
}

/** Returns the files of each process, in the given order. Only files of one folder share a process. */
export function inBatches(paths: readonly string[]): string[][] {
  const batches: string[][] = [];
  const openByFolder = new Map<string, { files: string[]; weight: number }>();
  for (const path of paths) {
    if (!mayShareAProcess(path)) {
      batches.push([path]);
      continue;
    }
    const folder = folderOf(path);
    let batch = openByFolder.get(folder);
    if (batch === undefined || batch.weight >= FILES_IN_A_BATCH) {
      batch = { files: [], weight: 0 };
      openByFolder.set(folder, batch);
      batches.push(batch.files);
    }
    batch.files.push(path);
    batch.weight += weightOf(path);
  }
  return batches;
}
