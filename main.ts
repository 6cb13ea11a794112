/**
 * The entry point of the process. Worker threads start in the `worker` file next to this one, both
 * in the sources and in a bundle.
 */
import { run } from "./src/cli/run.ts";

const WORKER = new URL(
  import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js",
  import.meta.url,
);

Deno.exit(await run(Deno.args, (name) => new Worker(WORKER, { type: "module", name })));
