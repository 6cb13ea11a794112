/**
 * Converts a semantic version to a Debian version. A pre-release gets a tilde, so that it sorts
 * before the release.
 */
export function debianVersion(version: string): string {
  return version.replace("-", "~");
}

/**
 * Returns the file name of a Debian package. The name has the semantic version, because GitHub
 * replaces a tilde in the name of a download with a dot.
 */
export function debianFileName(version: string, architecture: string): string {
  return `saguin_${version}_${architecture}.deb`;
}
