/** The version and build information of this program. */

/** The version of this broker. The release check fails if the git tag differs from it. */
export const VERSION = "0.9.0";

/**
 * The source revision of this build. The build script replaces the value. It must not exceed 24
 * bytes, the size of its field in the broker's snapshot files.
 */
export const REVISION = "dev";

/**
 * How the program is packaged:
 *
 * - `source`: not packaged; it runs from the source code.
 * - `portable`: a single file that unpacks its own runtime.
 * - `compiled`: an executable made by `deno compile`.
 * - `npm`: the bundle in the npm package.
 */
export type BuildKind = "source" | "portable" | "compiled" | "npm";

/**
 * How this program was built. The value is "source" when it runs from source code; the build script
 * replaces it.
 */
export const BUILD: BuildKind = "source";

/** Returns the output of `--version`: version, revision, kind of build, runtime and platform. */
export function versionLine(): string {
  const { deno, v8 } = Deno.version;
  return `saguin ${VERSION} (${REVISION}, ${BUILD}, Deno ${deno}, V8 ${v8}, ${Deno.build.target})`;
}
