/** Runs external programs and waits for them to exit. */

export interface CommandOptions {
  readonly cwd?: string;
  readonly env?: Record<string, string>;
  /** If true, the command gets only the variables in `env`. */
  readonly clearEnv?: boolean;
}

/**
 * Runs a command and returns its standard output.
 * @throws Error if the command is not found, or with its output if it fails
 */
export async function output(
  command: string,
  args: readonly string[],
  options: CommandOptions = {},
): Promise<string> {
  let result: Deno.CommandOutput;
  try {
    result = await new Deno.Command(command, {
      args: [...args],
      ...options,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).output();
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error(`there is no ${command} on PATH`, { cause: error });
  }
  const decoder = new TextDecoder();
  const stdout = decoder.decode(result.stdout);
  if (result.success) return stdout;
  const wrote = (stdout + decoder.decode(result.stderr)).trim();
  throw new Error(`${[command, ...args].join(" ")} ended with ${result.code}:\n${wrote}`);
}

/** Returns true if a program with this name is on PATH. */
export function onPath(name: string): boolean {
  return (Deno.env.get("PATH") ?? "").split(":").some((directory) => {
    try {
      return Deno.statSync(`${directory}/${name}`).isFile;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) {
        return false;
      }
      if (error instanceof Deno.errors.PermissionDenied) return false;
      throw error;
    }
  });
}
