/** Regenerates rfcs/manual/configuration.md. Run it from the root of the repository. */
import { writeReference } from "./reference.ts";

Deno.writeTextFileSync("rfcs/manual/configuration.md", writeReference());
