/** Translates the manual's commands for the folder of `--init`, by the table in install.md. */
import { ROOT } from "./pages.ts";

const ROWS = [
  ...Deno.readTextFileSync(`${ROOT}rfcs/manual/install.md`).matchAll(
    /^\| `([^`]+)` \| `([^`]+)` \|$/gm,
  ),
];

export function forTrial(text: string): string {
  return ROWS.reduce((text, [, site, trial]) => text.replaceAll(site, trial), text).replaceAll(
    "sudo ",
    "",
  );
}
