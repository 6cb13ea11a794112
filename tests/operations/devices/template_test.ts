/** The forms of value templates, and the bounds of their recogniser. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type RawTest, resultOf } from "../../../src/operations/devices/announced/formula.ts";
import { LONGEST_TEMPLATE, recognise } from "../../../src/operations/devices/announced/template.ts";
import { LONGEST_STATE, type PayloadValue } from "../../../src/operations/topics/values.ts";
import { BARE_FIELD, type FieldPath } from "../../../src/topics/descriptions.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";

const BARE = [BARE_FIELD];

function results(template: string, ...raws: PayloadValue[]) {
  return raws.map((raw) => resultOf(recognise(template)!, raw));
}

Deno.test("a path is read in each of its spellings, with harmless filters and defaults", () => {
  const paths: [string, FieldPath][] = [
    ["{{ value }}", BARE],
    [" {{-value_json-}}\n{# a comment #}", BARE],
    ["{{ value_json.a['b c'][1] }}", ["a", "b c", 1]],
    ["{{ value_json.get('a', {}).get(\"b\").0.1 }}", ["a", "b", 0, 1]],
    ["{{ value_json[2].value }}", [BARE_FIELD, 2, "value"]],
    ["{{ value_json['values'].wärme }}", ["values", "wärme"]],
    ["{{ value_json['}}'].now }}", ["}}", "now"]],
    ["{{ value_json.a | is_defined | d(0) | trim }}", ["a"]],
    ["{{ value_json.a | default('', True) | string | truncate(200, True, '', 0) }}", ["a"]],
    ["{{ value_json.a if value_json.a is defined else 0 }}", ["a"]],
    ["{{ value_json.a.b if value_json.a is defined and value_json.a.b is defined }}", ["a", "b"]],
    ["{% if value_json.a is defined %} {{ value_json['a'] }} {% endif %}", ["a"]],
  ];
  for (const [template, path] of paths) {
    assert.deepEqual(recognise(template), { form: "raw", path }, template);
  }
});

Deno.test("arithmetic with constants is a scale and an offset", () => {
  const formulas: [string, scale: number, offset: number][] = [
    ["value | float", 1, 0],
    ["int(value, 0) | round(1, default=0)", 1, 0],
    ["value|float/8", 0.125, 0],
    ["((float(value) * 9)|round(0)) + 1", 9, 1],
    ["(float(value|float) * 2.5) | round(2)", 2.5, 0],
    ["(value_json - 32) * 5 / 8", 0.625, -20],
    ["value_json + 2 * 3", 1, 6],
    ["value | multiply(4) / 2 | round(1)", 2, 0],
    ["10 - -value_json", 1, 10],
  ];
  for (const [expression, scale, offset] of formulas) {
    const formula = { form: "number", path: BARE, scale, offset };
    assert.deepEqual(recognise(`{{ ${expression} }}`), formula, expression);
  }
  assert.deepEqual(
    results("{{ value | float * 2 + 1 }}", 3, "03", "ON", true, "", 1e308, "1".repeat(64)),
    [7, 7, undefined, undefined, undefined, undefined, undefined],
  );
});

Deno.test("a choice has one test, and a negation swaps its words", () => {
  const tests: [string, RawTest, isSwapped?: true][] = [
    ["value_json.a", { is: "true" }],
    ["not value_json.a", { is: "true" }, true],
    ["value_json.a == 'x'", { is: "among", values: ["x"] }],
    ["value_json.a != 1", { is: "among", values: [1, true] }, true],
    ["value_json.a in ['x', 5]", { is: "among", values: ["x", 5] }],
    ["value_json.a > -2", { is: ">", limit: -2 }],
    ["value_json.a < 2", { is: ">=", limit: 2 }, true],
    ["2 <= value_json.a | float", { is: ">=", limit: 2 }],
    ["value_json.a | int > 0", { is: ">=", limit: 1 }],
    ["'x' not in value_json.a", { is: "containing", text: "x" }, true],
    ["value_json is defined and value_json.a is defined", { is: "defined" }],
  ];
  for (const [condition, test, isSwapped] of tests) {
    const [yes, no] = isSwapped ? ["dry", "wet"] : ["wet", "dry"];
    for (
      const template of [
        `{{ 'wet' if ${condition} else "dry" }}`,
        `{%- if ${condition} -%} wet {% else %}\n{{ 'dry' }}{%endif%}`,
      ]
    ) {
      const formula = { form: "choice", path: ["a"], test, yes, no };
      assert.deepEqual(recognise(template), formula, template);
    }
  }
});

Deno.test("a bare payload is text to a template, whatever type a table gives it", () => {
  assert.deepEqual(results("{{ 'a' if value == '1' else 'b' }}", 1, true, "ON"), ["a", "b", "b"]);
  assert.deepEqual(results("{{ 'a' if value == 'true' else 'b' }}", true, 1), ["a", "b"]);
  assert.deepEqual(results("{{ 'a' if value else 'b' }}", 0, false, ""), ["a", "a", "b"]);
});

Deno.test("a string that was cut may have held the text that is sought", () => {
  const cut = (start: string) => start.padEnd(LONGEST_STATE, ".");
  assert.deepEqual(
    results("{{ 'a' if 'fine' in value else 'b' }}", cut("fine"), cut("bad"), "bad", 5),
    ["a", undefined, "b", "b"],
  );
});

Deno.test("a table gives the word of a key, and nothing for other values", () => {
  for (
    const template of [
      `{{ {0: "Idle",7: "Smoke"}[value_json.value] | default(value_json.value) }}`,
      `{{ {0: "Idle", 7: "Fire", 7: "Smoke"}[value_json.value] | default('Idle') }}`,
      `{% set m = {None: None, 0: 'Idle', 7: 'Smoke'} %}{{ m[value_json["value"]] }}`,
    ]
  ) {
    const words = [["0", "Idle"], ["7", "Smoke"]];
    assert.deepEqual(recognise(template), { form: "table", path: ["value"], words }, template);
    assert.deepEqual(results(template, 7, 8, "7"), ["Smoke", undefined, undefined]);
  }
});

Deno.test("what could give a wrong number or word is unknown", () => {
  const expressions = [
    ...["value * 2", "value_json | string * 2", "value | int(0, 16)", "value | int(base=16)"],
    ...["value_json * 0", "100 - value_json", "value_json / 0", "1 / value_json"],
    ...["value_json // 2", "value_json % 2", "value_json ** 2", "value_json + value_json"],
    ...["value_json * 0.001 | round(2)", "value_json | round(-2)", "value_json | d(5, true)"],
    ...["value | lower", "value | truncate(5)", "value[0]", "value.split(',')[1]"],
    ...[
      ...["value == 1", "value == '1.0'", "value > 1", "value | int == 1", "value | trim == 'a'"],
      ...["0 < value_json < 9", "value_json is defined and value_json != 1"],
    ].map((test) => `'a' if ${test} else 'b'`),
    ...["value_json if value_json > 0 else 0", "{1: 'a'}[value]", "{1.5: 'a'}[value | int]"],
    ...[
      "value_json is defined and value_json",
      "value }} W {{ ''",
      `${"(".repeat(40)}value${")".repeat(40)}`,
    ],
  ];
  for (const expression of expressions) {
    assert.deepEqual(recognise(`{{ ${expression} }}`), { form: "unknown", path: BARE }, expression);
  }
  const alwaysDefined = "{{ 'a' if value_json.get('a') is defined else 'b' }}";
  assert.deepEqual(recognise(alwaysDefined), { form: "unknown", path: ["a"] });
});

Deno.test("a template is not recognised unless it is whole, and reads one value and no clock", () => {
  const templates = [
    ...["", "value", "{{ 5 }}", "{{ other.value }}", "{{ value_json.a * value_json.b }}"],
    "{{ value_json.a if value_json.b is defined else 0 }}",
    "{{ value_json.a | default(value_json.b) }}",
    ...["{{ value_json.values[0] }}", "{{ value_json.update.state }}"],
    ...["{{ now() - value_json.up }}", "{{ value | as_timestamp }}"],
    ...["{{ value", "{{ value | d('a) }}", "{{ value }}{#", "{{ value }}{%"],
    "{{ value }}".padEnd(LONGEST_TEMPLATE + 1),
  ];
  for (const template of templates) assert.equal(recognise(template), undefined, template);
  assert.equal(recognise("{{ value }}".padEnd(LONGEST_TEMPLATE))?.form, "raw");
});

const PIECES = [
  ..."{{ }} {% %} {# #} { } ( ) [ ] ' \" \\ . , : | - + * / = == > 0 1.5 1e999 'a' '' m".split(" "),
  ..."value value_json .a .get if else endif set not and in is defined None constructor".split(" "),
  ..."float int round default multiply truncate float( |round( |d( |multiply( \ud800".split(" "),
];

const WHOLE = [
  "{{ ( float ( value , 0 ) * 2 - 1 ) | round ( 1 ) | multiply ( 2 ) | truncate ( 200 ) }}",
  "{{ value_json .a [ 0 ] | d ( 0 , true ) if value_json .get ( 'a' , 1 ) is defined else 0 }}",
  "{% if not value_json .a in [ 1 , 'a' ] %} a {% else %} {{ 'b' }} {% endif %}",
  "{% set m = { 0 : 'a' , 'b' : 'c' } %} {{ m [ value_json .a ] | default ( 'a' ) }}",
];

Deno.test("no string makes the recogniser throw, and no value its formula", async () => {
  const pieces = (maxLength: number) => fc.array(fc.constantFrom(...PIECES), { maxLength });
  const damaged = fc.tuple(fc.constantFrom(...WHOLE), fc.nat(30), fc.nat(3), pieces(2))
    .map(([whole, at, count, put]) => whole.split(" ").toSpliced(at, count, ...put).join(" "));
  const template = fc.oneof(
    fc.string({ unit: "binary" }),
    pieces(12).map((some) => some.join("")),
    pieces(8).map((some) => `{{ ${some.join(" ")} }}`),
    fc.tuple(pieces(3), fc.nat(LONGEST_TEMPLATE / 4))
      .map(([some, count]) => `{{ ${`${some.join(" ")} `.repeat(count)} value }}`),
    { arbitrary: damaged, weight: 8 },
  );
  await fc.assert(
    fc.property(template, fc.oneof(fc.string(), fc.double(), fc.boolean()), (template, raw) => {
      const formula = recognise(template);
      const result = formula && resultOf(formula, raw);
      if (formula?.form === "number") assert(result === undefined || Number.isFinite(result));
    }),
    { seed: seeded("templates never throw").seed | 0, numRuns: 8000 * CAMPAIGN },
  );
});

/** Each is a start, a part that is repeated, and an end. */
const LONG: [string, string, string][] = [
  ["", "{", ""],
  ["", "{##}", "{{ value }}"],
  ["", "{{ value }}", ""],
  ["", "{% if value %}", ""],
  ["{{", " ", "'"],
  ["{{ '", "\\'", ""],
  ["{{ ", "(", "value }}"],
  ["{{ ", "not ", "value }}"],
  ["{{ ", "1 if value else ", "0 }}"],
  ["{{ value_json", ".a", " }}"],
  ["{{ value_json", ".get('a')", " }}"],
  ["{{ value_json", "+1", " }}"],
  ["{{ value", "|int", " }}"],
  ["{{ ", "value_json.a~", "1 }}"],
  ["{{ ", "value is defined and ", "value }}"],
  ["{{ value_json.a in [", "1,", "] }}"],
  ["{{ {", "1:'a',", "}[value_json.a] }}"],
  ["{{ {'", "1", "x':'a'}[value] }}"],
];

/** The fastest of several runs is the one that the machine disturbed least. */
function leastTime(template: string, repeats: number): number {
  return Math.min(...Array.from({ length: 7 }, () => {
    const start = performance.now();
    for (let i = 0; i < repeats; i++) recognise(template);
    return performance.now() - start;
  }));
}

Deno.test("one long template takes about as long as short ones of the same total length", () => {
  // Quadratic time would make the ratio 32, and linear time makes it 1.
  const [parts, mostRatio] = [32, 8];
  for (const [start, part, end] of LONG) {
    const ofLength = (length: number) =>
      start + part.repeat((length - start.length - end.length) / part.length) + end;
    const isLinear = (length: number) =>
      leastTime(ofLength(length), 1) <
      mostRatio * leastTime(ofLength(LONGEST_TEMPLATE / parts), parts);
    for (const length of [LONGEST_TEMPLATE, 100 * LONGEST_TEMPLATE]) {
      assert([1, 2, 3].some(() => isLinear(length)), `${start}${part}… of ${length} characters`);
    }
  }
});
