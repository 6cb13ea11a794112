// Clicks for page_driver.mjs, and for the drivers of the releases, whose page had a tab for each view.

/** The views that have a link only while their tab is open. */
const VIEWS_OF_TABS = {
  Topics: /tables/i,
  Broker: /clients|refused|channels|readers|queues|exchanges|bridges|gateways|storage/i,
  Settings: /users/i,
};

/** Clicks an element. For the header's link to a view of another tab, it opens that tab first. */
export async function clickOn(page, selector) {
  const target = page.locator(selector).first();
  const tab = /^(nav|header) a/.test(selector) &&
    Object.keys(VIEWS_OF_TABS).find((name) => VIEWS_OF_TABS[name].test(selector));
  if (tab && !await target.isVisible()) await page.click(`#tabs a:has-text('${tab}')`);
  await target.click();
}
