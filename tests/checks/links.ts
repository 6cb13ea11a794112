/** Links and paths in pages and comments lead somewhere, and the manual's index leads to all its pages. */
import { type Check, comments, resolve, search, type Tree } from "./tree.ts";

const PAGES = /\.md$/;
const INDEX = "rfcs/manual/README.md";
/** A path from the root, or the end of the path of a source file or a page. */
const PATH =
  /(?<![\w/.*<>$@:}-])(?:\.\.?\/)*((?:src|tests|bench|fixtures|packaging|rfcs)\/[\w./-]*|\w[\w./-]*\.(?:ts|md|sh)\b)(?![\w./-]*[*<{])/g;

function anchors(page: string): string[] {
  return [...page.replaceAll(/^```[^]*?^```/gm, "").matchAll(/^#+ (.*)/gm)].map(([, title]) =>
    title.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-")
  );
}

/** Every way to name a file or a folder: each run of levels of a path, and a numbered page by number. */
function names(tree: Tree): Set<string> {
  const all = new Set<string>();
  for (const path of tree.keys()) {
    const levels = path.split("/");
    for (let from = 0; from < levels.length; from++) {
      for (let to = from + 1; to <= levels.length; to++) all.add(levels.slice(from, to).join("/"));
    }
    all.add(path.replace(/^(rfcs\/\d{4}).*/, "$1"));
  }
  return all;
}

/** Returns the page that must link to a file of the manual. */
function listerOf(file: string): string {
  return file === INDEX || file.endsWith(".png") ? "README.md" : INDEX;
}

export const links: Check = (tree) => {
  const findings: string[] = [];
  const unlisted = new Set([...tree.keys()].filter((path) => path.startsWith("rfcs/manual/")));
  for (const { path, place, match: [, link] } of search(tree, PAGES, /\]\((?!\w+:)([^)\s]+)\)/g)) {
    const target = resolve(path, link);
    const [, anchor] = link.split("#");
    if (path === listerOf(target)) unlisted.delete(target);
    if (!tree.has(target)) findings.push(`${place} the link ${link} leads to no file`);
    else if (anchor !== undefined && !anchors(tree.get(target)!).includes(anchor)) {
      findings.push(`${place} the link ${link} leads to no heading`);
    }
  }
  return [...findings, ...[...unlisted].map((page) => `${listerOf(page)} has no link to ${page}`)];
};

export const paths: Check = (tree) => {
  const known = names(tree);
  const lines = [...search(tree, PAGES, /.+/g)].map(({ place, match }) => ({
    place,
    text: match[0].replaceAll(/\]\(.*?\)/g, "]"),
  }));
  return [...lines, ...comments(tree)].flatMap(({ place, text }) =>
    [...text.matchAll(PATH)].map(([, path]) => path.replace(/[./]+$/, ""))
      .filter((path) => !known.has(path))
      .map((path) => `${place} there is no ${path}`)
  );
};
