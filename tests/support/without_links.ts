const imports = { "node:sqlite": import.meta.resolve("./sqlite_without_links.ts") };

/** Deno's arguments to run a program, and its threads, with a `node:sqlite` that refuses links. */
export const RUN_WITHOUT_LINKS = [
  ..."run --quiet --cached-only --no-lock --node-modules-dir=manual --no-prompt".split(" "),
  ..."--allow-net --allow-read --allow-write --allow-sys --ignore-env".split(" "),
  "--v8-flags=--expose-gc",
  `--import-map=data:application/json,${encodeURIComponent(JSON.stringify({ imports }))}`,
];
