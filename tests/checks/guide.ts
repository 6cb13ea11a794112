/** The manual's index begins with the guide, which stays short enough to be read in half an hour. */
import { type Check, resolve } from "./tree.ts";

const INDEX = "rfcs/manual/README.md";
const PAGES = 6;
/** Counted as `wc -w` does, so with examples and tables. */
const MAX_WORDS = 6_300;

export const guide: Check = (tree) => {
  const [, part = ""] = tree.get(INDEX)!.split(/^## /m);
  if (!part.startsWith("Guide\n")) return [`${INDEX} does not begin with the guide`];
  const pages = [...part.matchAll(/\]\((.+?)\)/g)].map(([, link]) => resolve(INDEX, link));
  const words = pages.flatMap((page) => tree.get(page)?.match(/\S+/g) ?? []).length;
  const findings: string[] = [];
  if (pages.length !== PAGES) {
    findings.push(`${INDEX} the guide has ${pages.length} pages instead of ${PAGES}`);
  }
  if (words > MAX_WORDS) {
    findings.push(
      `${INDEX} the guide has ${words} words; move what exceeds ${MAX_WORDS} to other pages`,
    );
  }
  return findings;
};
