/** Checks that the source reaches some parts of the runtime only through the file that wraps them. */
import { type Check, search } from "./tree.ts";

const SOURCE = /^(main|worker|src\/.*)\.ts$/;

const WRAPPERS = [{
  file: "src/storage/sqlite/file/open_database.ts",
  does: "follows symbolic links",
  // These statements open a file too.
  wrapped:
    /"node:sqlite"(?<!^import type [^;]*)|^(?! *(?:\/?\*|\/\/)).*\b(?:ATTACH|VACUUM INTO)\b/gm,
}, {
  file: "src/platform/tls/client.ts",
  does: "does not trust the runtime's own roots",
  wrapped:
    /"node:http[s2]"|\bconnect\b[\w\s,]*\} from "node:tls"|Deno\.(?:connect|start)Tls|new WebSocket\(|(?:await|return|void|=>?) fetch\(/g,
}];

export const wrappers: Check = (tree) =>
  WRAPPERS.flatMap(({ file, does, wrapped }) =>
    [...search(tree, SOURCE, wrapped)]
      .filter(({ path }) => path !== file)
      .map(({ place }) => `${place} bypasses ${file}, which ${does}`)
  );
