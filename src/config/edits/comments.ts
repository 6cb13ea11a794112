/**
 * The YAML library ties each comment to a node. It drops the comment with that node, and indents it
 * like the node. A rule that was paused with `#` must survive both.
 */
import { isDeepStrictEqual } from "node:util";
import { CST } from "yaml";
import type { Steps } from "../../platform/async/steps.ts";
import { lexing, parsing } from "./parsing.ts";

interface YamlLine {
  /** The line without its comment. It is empty if the line has nothing else. */
  readonly code: string;
  readonly comment: string | undefined;
  readonly indent: string;
  /** The number of earlier lines that have code. */
  readonly place: number;
  text: string | undefined;
}

function* linesOf(yaml: string): Steps<YamlLine[]> {
  const comments = new Map<number, string>();
  let line = 0;
  let before = "";
  yield* lexing(yaml, (token) => {
    if (token.startsWith("#") && before !== CST.SCALAR) comments.set(line, token);
    line += token.split("\n").length - 1;
    before = token;
  });
  let place = 0;
  return yaml.split("\n").map((text, i) => {
    const comment = comments.get(i);
    const code = text.slice(0, text.length - (comment?.length ?? 0)).trimEnd();
    const indent = /^ */.exec(text)![0];
    return { code, comment: comment?.trimEnd(), indent, place: code ? place++ : place, text };
  });
}

function* meaningOf(yaml: string): Steps<unknown> {
  const document = yield* parsing(yaml);
  return document.errors.length === 0 ? document.toJSON() : undefined;
}

/**
 * Returns `changed` with every comment of `written`. A dropped one stands where the change begins.
 * @param unchanged the file as the library prints it without the change
 */
export function* withComments(written: string, unchanged: string, changed: string): Steps<string> {
  const original = yield* linesOf(written);
  const printed = yield* linesOf(unchanged);
  const lines = yield* linesOf(changed);
  const [own, old, next] = [original, printed, lines].map((all) => all.filter(({ code }) => code));
  let start = 0;
  while (start < next.length && next[start].code === old[start]?.code) start++;
  // The library lays out a file anew if it has another indentation or wrapped lines.
  const keepsLines = own.length === old.length;
  const indents = new Map(keepsLines ? own.map((line, i) => [line.indent, old[i].indent]) : []);
  const isIndentedAnew = indents.entries().some(([from, to]) => from !== to);
  const indentOf = ({ indent, place }: YamlLine) =>
    indents.get(indent) ??
      (isIndentedAnew && indent > own[place - 1]?.indent ? `${old[place - 1].indent}  ` : indent);
  // New keys of the item above go before a paused item, which would take them when it is resumed.
  const depth = original.filter(({ code, comment, place }) => !code && comment && place === start)
    .map((line) => indentOf(line).length || /^# */.exec(line.comment!)![0].length - 1)
    .reduce((least, each) => Math.min(least, each), Infinity);
  let end = start;
  while (end - start < next.length - old.length && next[end]?.indent.length > depth) end++;
  const kept = Map.groupBy(lines, ({ comment }) => comment);
  const moved: { place: number; text: string }[] = [];
  let dropped = "";
  for (const line of original.filter(({ comment }) => comment)) {
    const { code, comment, indent, place } = line;
    const now = kept.get(comment)?.shift();
    if (now === undefined) dropped += `${comment}\n`;
    else if (code || !keepsLines && indent && !now.code) continue;
    const printedAt = now ? now.place + Number(now.code !== "") : start;
    const wanted = {
      place: !keepsLines || place > start ? printedAt : place === start ? end : place,
      text: indentOf(line) + comment,
    };
    if (now?.code === "" && now.place === wanted.place) now.text = wanted.text;
    else {
      if (now) now.text = now.code || undefined;
      moved.push(wanted);
    }
  }
  const before = Map.groupBy(moved, ({ place }) => next[place] ?? lines.at(-1));
  const inPlace = lines.flatMap((line) => [...before.get(line) ?? [], line])
    .flatMap(({ text }) => text ?? []).join("\n");
  // Inside a text of several lines, a comment would become part of the value.
  return inPlace === changed ||
      isDeepStrictEqual(yield* meaningOf(inPlace), yield* meaningOf(changed))
    ? inPlace
    : changed + dropped;
}
