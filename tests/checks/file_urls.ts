/** A URL writes a space as %20 and an umlaut as %C3%A4, so its `pathname` is not the path of a file. */
import { type Check, search } from "./tree.ts";

const OF_OWN_URL = /import\.meta\.(?:url|resolve\([^()]*\))[\s,]*\)\s*\.pathname/g;
const CHECKED = /\.(ts|m?js)$/;

export const fileUrls: Check = (tree) =>
  [...search(tree, CHECKED, OF_OWN_URL)].map(({ place }) =>
    `${place}: a URL's pathname is wrong in a folder with a space; use fileURLToPath of node:url`
  );
