/** The repository as the checks see it: texts by path, so that a test can hand them a small one. */

/** By path from the root. A file that is neither TypeScript nor otherwise commented has an empty text. */
export type Tree = ReadonlyMap<string, string>;

/** Answers what is wrong, one line each, beginning with the place. */
export type Check = (tree: Tree) => string[];

/** Something in a file, with the `path:line` of its beginning. */
export interface Found {
  readonly place: string;
  readonly text: string;
}

const FOLDERS = [".github", "bench", "fixtures", "packaging", "page", "rfcs", "src", "tests"];
const PLAIN_TEXTS = /(\.md|_tests\.txt)$/;
const SLASH_COMMENTS = /\.(ts|m?js|c|h|css)$/;
const HASH_COMMENTS = /(\.(sh|mk|py|yaml|service)|Makefile|Containerfile)$/;

/** @param root ends with a slash */
export function readTree(root: string): Tree {
  const tree = new Map<string, string>();
  const read = (folder: string) => {
    for (const { name, isDirectory, isFile } of Deno.readDirSync(root + folder)) {
      const path = folder + name;
      if (isDirectory && (folder !== "" || FOLDERS.includes(name))) read(path + "/");
      if (!isFile) continue;
      const isText = PLAIN_TEXTS.test(path) || SLASH_COMMENTS.test(path) ||
        HASH_COMMENTS.test(path);
      tree.set(path, isText ? Deno.readTextFileSync(root + path) : "");
    }
  };
  read("");
  return tree;
}

/** Every match of a global `pattern` in the files whose path `files` matches. */
export function* search(tree: Tree, files: RegExp, pattern: RegExp) {
  for (const [path, source] of tree) {
    if (!files.test(path)) continue;
    let line = 1;
    let at = 0;
    for (const match of source.matchAll(pattern)) {
      for (; at < match.index; at++) if (source[at] === "\n") line++;
      yield { path, place: `${path}:${line}`, match };
    }
  }
}

const COMMENT = /\/\/.*(?:\n *\/\/.*)*|\/\*[^]*?\*\//;
const QUOTED = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'/;
const TEMPLATE = /`(?:\\[^]|\$\{(?:[^{}]|\{[^{}]*\})*\}|[^`\\])*`/;
/** It is only stepped over, because it may hold quotes and slashes. */
const REGULAR_EXPRESSION =
  /\/(?<=(?:[(,=:[!&|?>]|return)\s*\/)(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\[\n])+\//;
/** The first group is a comment, and the second a string or a template. */
export const TOKEN = new RegExp(
  `(${COMMENT.source})|(${QUOTED.source}|${TEMPLATE.source})|${REGULAR_EXPRESSION.source}`,
  "g",
);

/** Every comment, each as one line. */
export function* comments(tree: Tree): Generator<Found> {
  for (const { place, match: [, comment] } of search(tree, SLASH_COMMENTS, TOKEN)) {
    if (comment !== undefined) yield { place, text: comment.replaceAll(/\n *(\/\/|\*)? */g, " ") };
  }
  for (const { place, match } of search(tree, HASH_COMMENTS, /(?<=^|\s)# .*/gm)) {
    yield { place, text: match[0] };
  }
}

/** Every string and template of the source files that `files` matches, without its quotes. */
export function* literals(tree: Tree, files: RegExp): Generator<Found> {
  for (const { place, match: [, , literal] } of search(tree, files, TOKEN)) {
    if (literal !== undefined) yield { place, text: literal.slice(1, -1) };
  }
}

/** Where `relative` leads from the file `from`. */
export function resolve(from: string, relative: string): string {
  return decodeURIComponent(new URL(relative, `file:///${from}`).pathname.slice(1));
}
