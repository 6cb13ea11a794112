import { fileURLToPath } from "node:url";

/** `make test` names a memory disk if the machine has one. Every other run uses the clone's disk. */
const PARENT = Deno.env.get("SAGUIN_TEST_DIR") ??
  fileURLToPath(new URL("../../run/tests/", import.meta.url));

/** Makes an empty folder for the files of a broker or provider in the test's own process. */
export function testFolder(): string {
  Deno.mkdirSync(PARENT, { recursive: true });
  return Deno.makeTempDirSync({ dir: PARENT });
}

/** Gives `use` an empty folder among the system's temporary files, and deletes it afterwards. */
export async function inDirectory(use: (path: string) => unknown): Promise<void> {
  const path = await Deno.makeTempDir();
  try {
    await use(path);
  } finally {
    await Deno.remove(path, { recursive: true });
  }
}
