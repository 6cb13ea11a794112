/** The changes to released tests of the page's words and buttons, which are no interface. */
import type { Exception, Replacement } from "./exception.ts";

export const PAGE_BUTTONS: Exception = {
  file: "interop/page_test.ts",
  reason: "the page's wording or layout",
  detail: "Offer again is called Retry, and a closed button is shown and says what opens it.",
  replace: [
    [`"Offer again"`, `"Retry"`],
    [`"Offer all again"`, `"Retry all"`],
    [`"Offered `, `"Retried `],
    [`texts("dialog button")`, `texts("dialog button:not(.closed)")`],
  ],
};

export const PAGE_SUGGESTION: Exception = {
  file: "interop/page_topics_test.ts",
  reason: "the page's wording or layout",
  detail: "A topic without a table shows one suggestion, and that is a table.",
  replace: [
    [`'filter: "home/#"'`, `"filter: home/[+]"`],
    [
      `await browser.click("button:text-is('Suggest a table')");`,
      `await published(device, "yard/shed", marked);
      await go("topics", { topic: "yard/shed" });`,
    ],
    [`"dialog", "from: `, `"#keep-history", "from: `],
  ],
};

export const FOLDED_YAML: Exception = {
  file: "interop/first_hour_test.ts",
  reason: "the page's wording or layout",
  detail: "Beside Save, the YAML of a suggestion and its steps unfold on request.",
  replace: [[
    `const offered = await browser.text("#keep-history pre");`,
    `await browser.click("#offer-details summary");
    const offered = await browser.text("#keep-history pre");`,
  ]],
};

export const PRESELECTED_TOPIC: Exception = {
  file: "interop/page_topics_test.ts",
  reason: "the page's wording or layout",
  detail:
    "For a single value the page preselects its own topic, so the wider filter needs a click.",
  replace: [[
    `await browser.until("#keep-history", "filter: home/[+]");`,
    `await browser.click(".choices [value='home/+']");
    await browser.until("#keep-history", "filter: home/[+]");`,
  ]],
};

/** It waits for the new page, because a click could still reach the one that is being reloaded. */
export const FOLDED_YAML_OF_SENSORS: Exception = {
  ...FOLDED_YAML,
  file: "interop/page_alerts_test.ts",
  replace: [[
    `await browser.evaluate("location.reload()");`,
    "await browser.open({ url: `${page}#topics?topic=radio`, user: operator.userName, ...operator });\n" +
    `  await browser.click("#offer-details summary");`,
  ]],
};

const NO_PRESET_STATE = {
  reason: "a corrected wrong result",
  detail: "The alert form took the present state for the bad one, and now waits for a click on it.",
} as const;

function pickBefore(step: string, value: string): Replacement {
  return [step, `await browser.click("#seen-values :has-text('${value}')");\n${step}`];
}

export const PICKED_STATES: readonly Exception[] = [
  {
    ...NO_PRESET_STATE,
    file: "interop/page_saving_test.ts",
    replace: [
      pickBefore(`await browser.fill("dialog [name=name]", "mode");`, "broker: "),
      pickBefore(
        `await browser.until("dialog", "begins with the next message[^]*value: contact`,
        "true",
      ),
    ],
  },
  {
    ...NO_PRESET_STATE,
    file: "interop/page_single_values_test.ts",
    replace: [[
      `await browser.until("dialog", pattern);`,
      `if (pattern.endsWith("equals: Home")) await browser.click("#seen-values :text-is('Home')");
      await browser.until("dialog", pattern);`,
    ]],
  },
];

export const RANGE_OF_A_RULE: Exception = {
  file: "interop/page_saving_test.ts",
  reason: "a test that forbids additions",
  detail: "The alert's form also offers a range.",
  replace: [[`"dialog option"`, `"dialog option:not([value=outside])"`]],
};

export const NAME_OF_A_PIN: Exception = {
  file: "interop/page_week_test.ts",
  reason: "the page's wording or layout",
  detail: "The pencil describes the value for everyone, and has a button for the pin alone.",
  replace: [[
    "[aria-label='Name and unit']`);",
    "[aria-label='Name and unit']`);\nawait press(\"Only this pin\");",
  ]],
};
