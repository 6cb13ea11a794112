/** Makes an executable of the bundled program with `deno compile`. */
import { output } from "./command.ts";
import { ENTRY, type Program } from "./program.ts";
import type { Target } from "./targets.ts";

/** The flags that the compiled kind has besides `runFlags`. Its stand-in starts with them too. */
export const COMPILED_FLAGS = [
  ...["--quiet", "--no-check", "--no-config", "--no-lock", "--no-npm"],
  // The code cache lies in the shared temporary folder. Another user could put bytecode there,
  // and the executable would run it, even as root.
  "--no-code-cache",
];

/** Returns the permissions and V8 flags that every kind of build runs with. */
export function runFlags(root: string): readonly string[] {
  return Deno.readTextFileSync(`${root}/packaging/run_flags`).trim().split("\n");
}

/**
 * Writes the executable. Without `denortBin`, Deno takes the base binary from its cache or
 * downloads it.
 */
export async function compile(
  target: Target,
  program: Program,
  flags: readonly string[],
  executable: string,
  denortBin: string | undefined,
): Promise<void> {
  const { DENORT_BIN: _, ...environment } = Deno.env.toObject();
  if (denortBin !== undefined) environment.DENORT_BIN = denortBin;
  await output(Deno.execPath(), [
    "compile",
    ...COMPILED_FLAGS,
    ...flags,
    `--target=${target.triple}`,
    `--output=${executable}`,
    ...program.files.filter((file) => file !== ENTRY).map((file) => `--include=${file}`),
    ENTRY,
  ], { cwd: program.directory, env: environment, clearEnv: true });
}
