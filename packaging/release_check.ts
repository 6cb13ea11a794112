/**
 * Checks a release. The git tag, the version constant, deno.json, the changelog and the headline
 * figures must have the same version, and the changelog must give the release date.
 *
 *     deno run -A packaging/release_check.ts v0.1.0 [NOTES_FILE]
 *
 * On a mismatch it prints the problems and exits with 1. Otherwise it writes the release's notes to
 * NOTES_FILE.
 */
import { VERSION } from "../src/version.ts";

export interface Stated {
  /** The git tag: `v` followed by the version. */
  readonly tag: string;
  /** The version in src/version.ts. */
  readonly constant: string;
  /** The version in deno.json. */
  readonly manifest: string;
  /** The text of CHANGELOG.md. */
  readonly changelog: string;
  /** The text of each of `HEADLINE_FILES`. */
  readonly headlines: Readonly<Record<string, string>>;
}

const HEADLINE_FILES = ["README.md", "bench/RESULTS.md", "bench/storing.svg"];
const MEASURED = /(?<=Measured with saguin )\S+/g;

/** Semantic Versioning 2.0.0 without build metadata, which is not used in tags or file names. */
const VERSION_FORM =
  /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-(0|[1-9]\d*|\d*[a-zA-Z-][\da-zA-Z-]*)(\.(0|[1-9]\d*|\d*[a-zA-Z-][\da-zA-Z-]*))*)?$/;

/**
 * Returns one sentence for each problem that blocks the release. The list is empty if there is
 * none.
 */
export function disagreements(stated: Stated): readonly string[] {
  const { tag, constant, manifest, changelog } = stated;
  const found: string[] = [];
  const version = tag.replace(/^v/, "");
  if (!tag.startsWith("v") || !VERSION_FORM.test(version)) {
    found.push(`the tag "${tag}" is no "v" and a semantic version`);
  }
  if (constant !== version) {
    found.push(`VERSION of src/version.ts is "${constant}", the tag says "${version}"`);
  }
  if (manifest !== version) {
    found.push(`"version" of deno.json is "${manifest}", the tag says "${version}"`);
  }
  const entry = newestEntry(changelog);
  if (entry === undefined) found.push("CHANGELOG.md has no entry");
  else if (entry.version !== version) {
    found.push(`the newest entry of CHANGELOG.md is "${entry.version}", the tag says "${version}"`);
  } else if (!isDay(entry.says)) {
    found.push(
      `CHANGELOG.md says "${entry.says}" of ${version}; a release has its day, as 2026-01-31`,
    );
  } else if (entry.text === "") found.push(`CHANGELOG.md says nothing about ${version}`);
  for (const [file, text] of Object.entries(stated.headlines)) {
    const other = (text.match(MEASURED) ?? ["no version"]).find((each) => each !== constant);
    if (other === undefined) continue;
    found.push(`the headline figures in ${file} are of ${other}; run make headline`);
  }
  return found;
}

/** Parses the first `## <version> - <date>` heading of the changelog and the text below it. */
export function newestEntry(
  changelog: string,
): { readonly version: string; readonly says: string; readonly text: string } | undefined {
  const [, first] = changelog.split(/^## /m);
  if (first === undefined) return undefined;
  const end = first.indexOf("\n");
  const heading = end < 0 ? first : first.slice(0, end);
  const dash = heading.indexOf(" - ");
  return {
    version: (dash < 0 ? heading : heading.slice(0, dash)).trim(),
    says: dash < 0 ? "" : heading.slice(dash + 3).trim(),
    text: end < 0 ? "" : first.slice(end).trim(),
  };
}

/** Returns the text of the release's page, from a changelog that `disagreements` has accepted. */
export function releaseNotes(changelog: string): string {
  return `${newestEntry(changelog)!.text}\n`;
}

function isDay(text: string): boolean {
  if (!/^\d{4}-\d{2}-\d{2}$/.test(text)) return false;
  const day = new Date(`${text}T00:00:00Z`);
  return !Number.isNaN(day.getTime()) && day.toISOString().startsWith(text);
}

if (import.meta.main) {
  const [tag = "", notes] = Deno.args;
  const read = (name: string) => Deno.readTextFileSync(new URL(`../${name}`, import.meta.url));
  const changelog = read("CHANGELOG.md");
  const manifest = (JSON.parse(read("deno.json")) as { version: string }).version;
  const headlines = Object.fromEntries(HEADLINE_FILES.map((file) => [file, read(file)]));
  const found = disagreements({ tag, constant: VERSION, manifest, changelog, headlines });
  for (const sentence of found) console.error(`release refused: ${sentence}`);
  if (found.length > 0) Deno.exit(1);
  if (notes !== undefined) Deno.writeTextFileSync(notes, releaseNotes(changelog));
}
