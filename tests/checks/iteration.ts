/** Checks that rows of SQLite are iterated only by the function that notices errors. */
import { type Check, search } from "./tree.ts";

const HOME = "src/storage/sqlite/workers/connection/statements.ts";

export const iteration: Check = (tree) =>
  [...search(tree, /^src\/.*\.ts$/, /\.iterate\b|"iterate"/g)].filter(({ path }) => path !== HOME)
    .map(({ place }) => `${place} would take an error for the last row; use iterate of ${HOME}`);
