/** A broker in which two invariants fail three times each at SIGWINCH. */
import { run } from "../../src/cli/run.ts";
import { invariant } from "../../src/platform/invariant.ts";

Deno.addSignalListener("SIGWINCH", () => {
  for (const statement of "ababab") invariant(false, statement);
});
const worker = new URL("../../worker.ts", import.meta.url);
Deno.exit(await run(Deno.args, (name) => new Worker(worker, { type: "module", name })));
