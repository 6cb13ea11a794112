import { fileURLToPath } from "node:url";

/** `make test` names a memory disk if the machine has one. Every other run uses the clone's disk. */
const PARENT = Deno.env.get("SAGUIN_TEST_DIR") ??
  fileURLToPath(new URL("../../run/tests/", import.meta.url));

/** Makes an empty folder for the files of a broker or provider in the test's own process. */
export function testFolder(): string {
  Deno.mkdirSync(PARENT, { recursive: true });
  return Deno.makeTempDirSync({ dir: PARENT });
}
