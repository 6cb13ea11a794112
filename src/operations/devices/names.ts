/** Names devices and values by the ends of their paths. */
import type { Steps } from "../../platform/async/steps.ts";
import { isGeneric } from "./levels.ts";

/** Matches a part that says too little alone, such as the `0` of `relay/0`. */
const VAGUE = /^(\d{0,5}|\w|bridge)$/;

/** Longer ends are not compared. */
const MOST_PARTS = 8;

/**
 * Returns for each path its shortest end that no other has. Generic parts are left out, unless they
 * alone tell two paths apart.
 */
export function* shortNames(
  paths: readonly (readonly string[])[],
): Steps<string[]> {
  const names = new Array<string>(paths.length);
  const counts = new Map<string, number>();
  const ends: string[][] = [];
  for (const path of paths) {
    const parts = path.filter((part) => !isGeneric(part)).slice(-MOST_PARTS);
    const own = parts.map((_, i) => parts.slice(-1 - i).join("/"));
    for (const end of own) counts.set(end, (counts.get(end) ?? 0) + 1);
    yield void ends.push(own);
  }
  for (const [i, own] of ends.entries()) {
    const isVague = (end: string) => end.split("/").every((part) => VAGUE.test(part));
    names[i] = own.find((end) => counts.get(end) === 1 && !isVague(end)) ??
      paths[i].join("/");
    yield;
  }
  return names;
}
