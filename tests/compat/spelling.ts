/** Removes from a test's code what cannot change what it asks for: its name, its rigs' names and its layout. */
import { TOKEN } from "../checks/tree.ts";
import { ID } from "../coverage_of_rules.ts";

const BEFORE_NAME = /(?:Deno\.test(?:\.ignore)?|\bt(?:est)?\.step|\boverBoth)\(\s*$/;
/** A name that stands in a table or goes to another helper is known only by the ids before its sentence. */
const LEADING_IDS = new RegExp(
  String.raw`^(.(?:\$\{[^}]+\}:? )?)${ID}(?:,? (?:to |and )?${ID})*[:,]? (?=.*[a-z]{3})`,
);
const LAYOUT = new RegExp(String.raw`${TOKEN.source}|(,\s*(?=[)\]}])|\s+)|(;|(?<=[>)] )\{)`, "g");
const PLACEHOLDER = /(?<=\$\{)(?:[^{}]|\{[^{}]*\})*(?=\})/g;

/** The names that rigs had up to 0.6.0, with today's. */
const RENAMED_RIGS = Object.entries({
  Site: /\b((BackEnd|Bridge|Card|Rights|User)Site|(Edited|Suggesting)Server|GatewayAndCentre)\b/g,
  Plant: /\b(Ingest|Operated)Plant\b/g,
  Rig: /\b(Core|Flusher|Launcher|WriteQueue)Rig\b/g,
  Server: /\b(InProcess|Postgres)Server\b/g,
});

export function withFormerRigs(code: string): string {
  return RENAMED_RIGS.reduce((text, [former, todays]) => text.replace(todays, former), code);
}

/** Empties the names of tests and steps. */
export function withoutNames(code: string): string {
  return code.replace(TOKEN, (token, _comment, literal, at) => {
    if (literal === undefined) return token;
    const isName = BEFORE_NAME.test(code.slice(Math.max(0, at - 40), at));
    return isName ? '""' : literal.replace(LEADING_IDS, "$1");
  });
}

/** Puts each statement on one line, without spaces or trailing commas. Strings and patterns keep theirs. */
export function withoutLayout(code: string): string {
  return code.replace(LAYOUT, (token, comment, literal, spacing, lineEnd) => {
    if (comment ?? spacing) return "";
    if (lineEnd) return `${lineEnd}\n`;
    return literal?.startsWith("`") ? literal.replace(PLACEHOLDER, withoutLayout) : token;
  });
}
