/**
 * The entry point of the process. Worker threads start in the `worker` file next to this one, both
 * in the sources and in a bundle.
 */
import { run } from "./src/cli/run.ts";
import { lastingScript } from "./src/platform/worker_script.ts";
import { BUILD } from "./src/version.ts";

const WORKER = new URL(
  import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js",
  import.meta.url,
);

const script = BUILD === "portable" || BUILD === "npm" ? lastingScript(WORKER) : () => WORKER;

Deno.exit(await run(Deno.args, (name) => new Worker(script(), { type: "module", name })));
