/**
 * The entry point of the process. Worker threads start in the `worker` file next to this one, both
 * in the sources and in a bundle.
 */
import { run } from "./src/cli/run.ts";
import { followStartFolder } from "./src/platform/start_folder.ts";
import { lastingScript } from "./src/platform/worker_script.ts";
import { BUILD } from "./src/version.ts";

const WORKER = new URL(
  import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js",
  import.meta.url,
);

const script = BUILD === "portable" || BUILD === "npm" ? lastingScript(WORKER) : () => WORKER;

function spawn(name: string): Worker {
  followStartFolder();
  return new Worker(script(), { type: "module", name });
}

Deno.exit(await run(Deno.args, spawn));
