/** Today's tests, as the successor of the last release. */
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { LATER_NOT_BLACK_BOX } from "./later_releases.ts";
import { blackBoxPaths, hashOf } from "./release.ts";

export const TODAY = fileURLToPath(new URL("../../", import.meta.url));

/**
 * These become the next release's `rewrittenHelpers`. A helper can still change, so its entry holds only
 * for the content that was read, whose `git hash-object` begins as given.
 */
const REWRITTEN_HELPERS = [
  [
    "interop/amqp/amqplib_client.mjs",
    "1a2f29c0",
    "It closes a worker's channel before its connection.",
  ],
  ["interop/page_clicks.mjs", "51e334b9", "It has the driver's click."],
  ["interop/page_driver.mjs", "5f65a031", "It opens a view's tab before it clicks the view."],
  ["support/house.ts", "15fca94f", "It also starts on a backup, and its folder may be in memory."],
  ["support/server.ts", "79bdfe19", "Its folder may be in memory."],
  ["upgrade/contents.ts", "13fc8461", "It lists a further release."],
];

/** Returns the entries that still hold, and names the others, since they make a tag slower. */
export function todaysRewrittenHelpers(listed = REWRITTEN_HELPERS): Record<string, string> {
  const holding: Record<string, string> = {};
  for (const [file, hash, change] of listed) {
    if (hashOf(`tests/${file}`).startsWith(hash)) holding[file] = change;
    else console.log(`compat: ${file} differs from its entry in today.ts, so its tests run twice`);
  }
  return holding;
}

/** Lists the files that may stand in for a released one. A tag runs all of them. */
export function todaysPaths(): string[] {
  const names = readdirSync(`${TODAY}tests`, { recursive: true, encoding: "utf8" });
  return blackBoxPaths(names.map((name) => `tests/${name}`), LATER_NOT_BLACK_BOX);
}
