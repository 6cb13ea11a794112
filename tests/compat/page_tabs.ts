/** How the tests of releases with a tab for each view find their way on today's page. */
import type { Exception, Replacement } from "./exception.ts";

const reason = "the page's wording or layout";
const CLICKS = import.meta.resolve("../interop/page_clicks.mjs");

const clickOnTab = (view: string) => `await browser.click("nav a[href='#${view}']");`;

function afterOpeningTopics(step: string): Replacement {
  return [step, `${clickOnTab("topics")}\n${step}`];
}

export const VIEWS_IN_TABS: Exception = {
  file: "interop/page_driver.mjs",
  reason,
  detail: "Several views share a tab, which is opened first.",
  replace: [
    ["page.locator(selector).first().click()", "clickOn(page, selector)"],
    ["const require =", `import { clickOn } from "${CLICKS}";\nconst require =`],
  ],
};

export const CHARTS_VIEW: Exception = {
  file: "interop/page_test.ts",
  reason,
  detail: "The broker's charts have a view of their own, and the overview's tab is named Home.",
  replace: [
    [`overview: "Disk left",`, `overview: "Needs attention", broker: "Disk left",`],
    [
      `"nav [aria-current]", name.slice(1, 6)`,
      "`nav [aria-current][href='#${name.split(\"?\")[0]}']`, " +
      'name === "overview" ? "Home" : name.slice(1, 6)',
    ],
    [`view("overview");\n      await browser.hover`, `view("broker");\n      await browser.hover`],
    [
      `await browser.until("main", "Bridge headquarters is down[^]*Disk left");`,
      `await view("broker");
    await browser.until("main", "Disk left");
    await view("overview");
    await browser.until("main", "Bridge headquarters is down");`,
    ],
  ],
};

export const CARDS_UNDER_TOPICS: Exception = {
  file: "interop/page_topics_test.ts",
  reason,
  detail: "Only the view Topics has the cards of the latest messages.",
  replace: ["await browser.click(`.recent", `await shown("latest",`]
    .map(afterOpeningTopics),
};

export const ROW_OF_TABS: Exception = {
  file: "interop/first_hour_test.ts",
  reason,
  detail: "The links to a tab's views stand in a row of their own.",
  replace: [["querySelectorAll('nav a')", "querySelectorAll('#tabs a')"]],
};

export const WIDTH_OF_CHARTS: Exception = {
  file: "interop/page_test.ts",
  reason,
  detail: "The broker's charts have a view of their own.",
  replace: [[
    `view("overview");\n    await browser.until("[data-series`,
    `view("broker");\n    await browser.until("[data-series`,
  ]],
};

const OFFLINE = `await browser.until("[data-series=connected] .reading", "1 offline");`;

const CHART_OF_CLIENTS: Exception = {
  ...WIDTH_OF_CHARTS,
  file: "interop/page_folded_alerts_test.ts",
  replace: [[OFFLINE, [clickOnTab("broker"), OFFLINE, clickOnTab("overview")].join("\n")]],
};

export const CHARTS_BESIDE_PINS: Exception = {
  ...WIDTH_OF_CHARTS,
  file: "interop/page_week_test.ts",
  replace: [[
    `await browser.until("main", "Pinned plots[^]*Publishes per second");`,
    `await go("#broker");
      await browser.until("main", "Publishes per second");
      await go("#overview");
      await browser.until("main", "Pinned plots");`,
  ]],
};

export const CARD_BELOW_A_PATH: Exception = {
  ...CARDS_UNDER_TOPICS,
  file: "interop/recipes/proxies_test.ts",
  replace: [
    `await browser.click("main a[title='hall/lux']");`,
    `await browser.until("main", "hall/lux");`,
  ].map(afterOpeningTopics),
};

const CARD_OF_A_METER: Exception = {
  ...CARDS_UNDER_TOPICS,
  file: "interop/page_single_values_test.ts",
  replace: [afterOpeningTopics(`await browser.until("main", "power 19.0029");`)],
};

/** What the releases since 1c7a1f63 need beside `LATER_EXCEPTIONS`. */
export const MOVED_VIEWS = [
  ROW_OF_TABS,
  CHARTS_BESIDE_PINS,
  CARD_BELOW_A_PATH,
  CARD_OF_A_METER,
  WIDTH_OF_CHARTS,
  CHART_OF_CLIENTS,
];
