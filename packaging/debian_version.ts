/**
 * Converts a semantic version to a Debian version. A pre-release gets a tilde, so that it sorts
 * before the release.
 */
export function debianVersion(version: string): string {
  return version.replace("-", "~");
}
