/** Runs the YAML library in short steps, so that a Save does not hold up the broker's clients. */
import { Composer, type CST, type Document, Lexer, Parser } from "yaml";
import type { Steps } from "../../platform/async/steps.ts";

const TOKENS_A_STEP = 1_000;

export function* lexing(text: string, take: (token: string) => void): Steps<void> {
  let count = 0;
  for (const token of new Lexer().lex(text)) {
    take(token);
    if (++count % TOKENS_A_STEP === 0) yield;
  }
}

/** Like the loader, it takes every value for a text. */
export function* parsing(text: string): Steps<Document> {
  const parser = new Parser();
  const tree: CST.Token[] = [];
  yield* lexing(text, (token) => tree.push(...parser.next(token)));
  tree.push(...parser.end());
  const [document] = new Composer({ schema: "failsafe" }).compose(tree, true, text.length);
  yield;
  return document;
}
