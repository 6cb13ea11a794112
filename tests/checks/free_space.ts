/** Checks that only one file measures disks, because it alone knows that some report no size. */
import { type Check, search } from "./tree.ts";

const HOME = "src/platform/free_space.ts";

export const freeSpace: Check = (tree) =>
  [...search(tree, /^(src\/.*|main|worker)\.ts$/, /\bstatv?fs(Sync)?\b|\bb(avail|free)\b|"df"/g)]
    .filter(({ path }) => path !== HOME)
    .map(({ place }) => `${place} would take a disk without a size for full; use ${HOME}`);
