/** The version and build information of this program. */

/** The version of this broker. The release check fails if the git tag differs from it. */
export const VERSION = "0.2.0";

/**
 * The source revision of this build. The build script replaces the value. It must not exceed 24
 * bytes, the size of its field in the broker's snapshot files.
 */
export const REVISION = "dev";

/**
 * How the program is packaged: not at all (run from the sources), as the portable single file that
 * unpacks its runtime, as an executable made by `deno compile`, or as the bundle in the npm
 * package.
 */
export type BuildKind = "source" | "portable" | "compiled" | "npm";

/** The kind of this build. The build script replaces the value. */
export const BUILD: BuildKind = "source";

/** Returns the output of `--version`: version, revision, kind of build, runtime and platform. */
export function versionLine(): string {
  const { deno, v8 } = Deno.version;
  return `saguin ${VERSION} (${REVISION}, ${BUILD}, Deno ${deno}, V8 ${v8}, ${Deno.build.target})`;
}
