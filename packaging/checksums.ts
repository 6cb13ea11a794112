/** Generates dist/checksums.txt, which has the SHA-256 of every download of one version. */
import { createHash } from "node:crypto";

/**
 * Writes checksums.txt in the format that `sha256sum -c` reads. Returns the file names that it
 * lists.
 */
export function writeChecksums(dist: string, version: string): readonly string[] {
  const names = [...Deno.readDirSync(dist)].map(({ name }) => name)
    .filter((name) => isDownload(name, version)).sort();
  const text = names.map((name) => {
    const hash = createHash("sha256").update(Deno.readFileSync(`${dist}/${name}`)).digest("hex");
    return `${hash}  ${name}\n`;
  }).join("");
  Deno.writeTextFileSync(`${dist}/checksums.txt`, text);
  return names;
}

function isDownload(name: string, version: string): boolean {
  return (name.startsWith(`saguin-${version}-`) && name.endsWith(".tar.gz")) ||
    (name.startsWith(`saguin_${version}_`) && name.endsWith(".deb"));
}
