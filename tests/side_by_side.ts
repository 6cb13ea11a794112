/**
 * Runs the named test files side by side (see `support/lanes.ts`).
 *
 *     deno run --allow-all tests/side_by_side.ts test [--flag of deno test]... FILE...
 */
import { runSideBySide } from "./support/lanes.ts";

const command = Deno.args.filter((word) => !word.endsWith(".ts"));
const files = Deno.args.filter((word) => word.endsWith(".ts"))
  .map((name) => ({ name, args: [...command, name] }));
Deno.exit(await runSideBySide(files) ? 0 : 1);
