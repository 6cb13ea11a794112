/** What the recogniser of value templates accepts, held against Jinja2 itself. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type Formula, resultOf } from "../../src/operations/devices/announced/formula.ts";
import { recognise } from "../../src/operations/devices/announced/template.ts";
import { LONGEST_STATE, type PayloadValue } from "../../src/operations/topics/values.ts";
import { documentOf } from "../../src/storage/tables/document.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";

type Text = fc.Arbitrary<string>;

/** Joins the literal parts with one sample of each generator. */
function text(parts: TemplateStringsArray, ...holes: Text[]): Text {
  return fc.tuple(...holes).map((filled) => String.raw({ raw: parts }, ...filled));
}

const any = (...texts: string[]): Text => fc.constantFrom(...texts);

/** The rare ones are mostly those that must be refused. */
const mostly = (usual: Text, rare: Text): Text =>
  fc.oneof({ arbitrary: usual, weight: 6 }, { arbitrary: rare, weight: 1 });

const SOURCES: [spelling: string, payloadOf: (value: PayloadValue) => string][] = [
  ["value", String],
  ["value", String],
  ["value_json", String],
  ["value_json.a", (a) => JSON.stringify({ a })],
  ["value_json.get('a')", (a) => JSON.stringify({ a })],
  ["value_json.a['b c'][1]", (it) => JSON.stringify({ a: { "b c": [7, it] } })],
  ['value_json.get("a", {}).b.0', (it) => JSON.stringify({ a: { b: [it] } })],
  ["value_json[0].a", (a) => JSON.stringify([{ a }])],
  ["value_json['items']", (items) => JSON.stringify({ items })],
  ["value_json.values", (values) => JSON.stringify({ values })],
];

const VALUES: PayloadValue[] = [
  ...[0, 1, 2, -1, 10, 0.5, -0.5, 1.5, -2.5, 21.37, 1234.5, true, false],
  ...["", "0", "1", "10", "2.5", "010", "true", "ON", "on", " ON", "no error", "ON, no error"],
  `${"long ".repeat(14)}no error`,
];

const NUMBER = mostly(any("1", "2", "10", "0.5", "2.5", "1e3", "0.001"), any("0", "-1", "-2.5"));
const LITERAL = fc.oneof(
  any("0", "1", "2", "-1", "1.5", "1.0", "true", "False", "none"),
  any("'ON'", '"on"', "'1'", "'0'", "'2.5'", "'010'", "'true'", "''", "'error'", "'no error'"),
);
const WORD = mostly(any("'ON'", '"OFF"', "' wet '", "1", "true", "None"), any("1.0", "''", "1+1"));
const FILTER = mostly(
  any(
    ...["float", "float", "float(0)", "float(default=0)", "int", "int(0)", "round", "round(1)"],
    ...["round(2, 'floor')", "default(0)", "d('x')", "default(0, true)", "default('', true)"],
    ...["is_defined", "string", "trim", "multiply(0.1)", "string | truncate(254, True, '', 0)"],
  ),
  any(
    ...["int(0, 16)", "int(base=16)", "round(-1)", "abs", "lower", "default(5, true)"],
    ...["trim('1')", "truncate(3)", "multiply(-1)", "length"],
  ),
);
const OPERATOR = mostly(any("+", "-", "*", "/"), any("//", "%", "**", "~"));

/** In these templates, `X` stands for the source. */
const { reading: READING } = fc.letrec<{ reading: string }>((tie) => {
  const reading = tie("reading");
  const constant = mostly(
    NUMBER,
    fc.oneof(text`${NUMBER} | ${FILTER}`, text`(${NUMBER} ${OPERATOR} ${NUMBER})`),
  );
  return {
    reading: fc.oneof(
      { maxDepth: 4 },
      any("X", "X | float", "X | int"),
      text`${reading} | ${FILTER}`,
      text`(${reading}) | ${FILTER}`,
      text`${reading} ${OPERATOR} ${constant}`,
      text`(${reading}) ${OPERATOR} ${constant}`,
      text`${constant} ${OPERATOR} ${reading}`,
      text`${any("float", "int")}(${reading}${any("", ", 0")})`,
      text`${any("-", "1 - -", "2 * ")}(${reading})`,
    ),
  };
});

const TESTED = mostly(any("X", "X", "X", "X | float", "X | int"), READING);
const ORDER = any(">", ">=", "<", "<=");
const LIMIT = any("0", "1", "-1", "0.5", "-0.5", "-2", "2", "10");
const DEFINED = any("X is defined", "value_json is defined and X is defined", "X is not defined");
const SIMPLE_TEST = fc.oneof(
  TESTED,
  DEFINED,
  text`${TESTED} ${any("==", "!=")} ${LITERAL}`,
  text`${LITERAL} ${any("==", "in", "not in")} ${TESTED}`,
  text`${TESTED} ${ORDER} ${mostly(LIMIT, LITERAL)}`,
  text`${LIMIT} ${ORDER} ${TESTED}`,
  text`${TESTED} ${any("in", "not in")} [${LITERAL}, ${LITERAL}]`,
  text`${TESTED} in (${LITERAL}, ${LITERAL})`,
);
const TEST = mostly(
  text`${any("", "", "not ")}${SIMPLE_TEST}`,
  text`${fc.oneof(DEFINED, SIMPLE_TEST)} ${any("and", "and", "or")} ${SIMPLE_TEST}`,
);
const BODY = fc.oneof(any("open", " shut\n"), text` {{ ${WORD} }}`);
const KEY = fc.oneof(any("0", "1", "2", "10"), any("'ON'", "'on'"), LITERAL);
const DICT = text`{${KEY}: ${WORD}, ${KEY}: "b", ${KEY}: 'c'}`;
const FALLBACK = any("", " | default(X)", " | default('other')");
const IF = any("{% if", "{%- if", "{%if");

const TEMPLATE = fc.oneof(
  { arbitrary: text`${any("{{ ", "{{", " {{- ")}${READING}${any(" }}", "-}}\n")}`, weight: 4 },
  { arbitrary: text`{{ ${WORD} if ${TEST} else ${WORD} }}`, weight: 2 },
  { arbitrary: text`${IF} ${TEST} %}${BODY}{% else -%}${BODY}{% endif %}`, weight: 2 },
  text`{{ ${READING} if ${mostly(DEFINED, TEST)}${any("", " else 0")} }}`,
  text`${IF} ${DEFINED} %} {{ ${READING} }} ${any("", "{% else %}0")}{% endif %}`,
  text`{{ ${DICT}[${TESTED}]${FALLBACK} }}`,
  text`{% set m = ${DICT} %}{{ m[${TESTED}]${FALLBACK} }}`,
);

async function renderedByJinja(cases: readonly object[]): Promise<(string | null)[][]> {
  const python = new Deno.Command("/usr/bin/python3", {
    args: [`${import.meta.dirname}/template_jinja.py`],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const [{ success, stdout }] = await Promise.all([
    python.output(),
    new Blob([JSON.stringify(cases)]).stream().pipeTo(python.stdin),
  ]);
  assert(success, "Jinja2 did not run; tests/interop/install/clients.sh installs it");
  return JSON.parse(new TextDecoder().decode(stdout));
}

function rawValueOf(payload: string, { path }: Formula): PayloadValue {
  let value = documentOf(new TextEncoder().encode(payload)).parsed;
  for (const step of path) value = (value as Record<string, unknown> | undefined)?.[step];
  assert(value !== undefined && typeof value !== "object", `${payload} has no value at ${path}`);
  return typeof value === "string" ? value.slice(0, LONGEST_STATE) : value as PayloadValue;
}

function agrees(result: PayloadValue, rendered: string | null, form: Formula["form"]): boolean {
  if (rendered === null) return false;
  if (form === "choice" || form === "table") return result === rendered;
  if (typeof result === "string") return rendered.slice(0, LONGEST_STATE) === result.trim();
  if (typeof result === "boolean") return rendered.toLowerCase() === String(result);
  return Math.abs(parseFloat(rendered) - result) <= 1e-9 * Math.max(1, Math.abs(result));
}

/** These are the cases in which Home Assistant gets no reading, while the raw value is one. */
function isNoReading(
  { pattern, source, formula }: { pattern: string; source: string; formula: Formula },
  raw: PayloadValue,
  rendered: string | null,
): boolean {
  if (!raw && /default\((0|''), true\)/.test(pattern) && /^0?$/.test(`${rendered}`)) return true;
  if (typeof raw !== "string" || source === "value") return false;
  // A bare word is no JSON, so `value_json` is undefined.
  if (source === "value_json") return formula.form !== "choice" || "limit" in formula.test;
  // Python cannot calculate with a number in quotes, unless the template converts it.
  const isNumeric = formula.form === "number" ||
    formula.form === "choice" && "limit" in formula.test;
  return isNumeric && !/X \| (float|int)|(float|int)\(X[,)]/.test(pattern);
}

Deno.test("a recognised template gives what Jinja gives, apart from rounding", async () => {
  const generated = await fc.sample(fc.tuple(TEMPLATE, fc.constantFrom(...SOURCES)), {
    seed: seeded("templates and Jinja").seed | 0,
    numRuns: 6000 * CAMPAIGN,
  });
  const accepted = generated.flatMap(([pattern, [source, payloadOf]]) => {
    const template = pattern.replaceAll("X", source);
    const formula = recognise(template);
    if (formula === undefined || formula.form === "unknown") return [];
    const isRounded = formula.form !== "number";
    return [{ pattern, source, template, formula, isRounded, payloads: VALUES.map(payloadOf) }];
  });
  const renderings = await renderedByJinja(accepted);

  const agreed = { raw: 0, number: 0, choice: 0, table: 0, unknown: 0 };
  const differences: string[] = [];
  let excused = 0;
  accepted.forEach((each, i) => {
    const { template, formula, payloads } = each;
    payloads.forEach((payload, j) => {
      const [raw, rendered] = [rawValueOf(payload, formula), renderings[i][j]];
      const result = resultOf(formula, raw);
      if (result === undefined) return;
      if (agrees(result, rendered, formula.form)) agreed[formula.form]++;
      else if (isNoReading(each, raw, rendered)) excused++;
      else differences.push(`${template} on ${payload} gives ${result}, but in Jinja ${rendered}`);
    });
  });
  console.log({ generated: generated.length, accepted: accepted.length, agreed, excused });
  assert.equal(differences.length, 0, differences.slice(0, 20).join("\n"));
  assert(accepted.length > generated.length / 4, "a quarter of the templates is accepted");
  for (const form of ["raw", "number", "choice", "table"] as const) {
    assert(agreed[form] > 200, `the form ${form} was compared`);
  }
});
