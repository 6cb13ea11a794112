/** The entry of the process. Its threads begin in the file beside it, in the sources as in a bundle. */
import { run } from "./src/cli/run.ts";

const WORKER = new URL(
  import.meta.url.endsWith(".ts") ? "worker.ts" : "worker.js",
  import.meta.url,
);

Deno.exit(await run(Deno.args, (name) => new Worker(WORKER, { type: "module", name })));
