// Drives a headless Chromium for tests/interop/browser.ts: a command in JSON a line on standard input,
// an answer in JSON a line on standard output.
import { createInterface } from "node:readline";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { clickOn } from "./page_clicks.mjs";

const require = createRequire(process.env.PLAYWRIGHT);
const { chromium } = require("playwright-core");

/** Each new window would load hidden pages for its address bar and toolbar, which takes two seconds. */
const COSTLY_FEATURES = [
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
  "WebUIOmniboxFullPopup",
  "PreloadTopChromeWebUI",
  "InitialWebUI",
  "WebUIReloadButton",
  "SpareRendererForSitePerProcess",
];
/** Chromium reads only the last `--disable-features`, so this repeats Playwright's own list for Linux. */
const DISABLED_BY_PLAYWRIGHT = [
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsUpgrades",
  "HttpsFirstBalancedModeAutoEnable",
  "LensOverlay",
  "MediaRouter",
  "PaintHolding",
  "ThirdPartyStoragePartitioning",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "OptimizationHints",
  "NetworkTimeServiceQuerying",
  "AimEnabled",
  "PreconnectToSearch",
];

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: [
    "--no-sandbox",
    "--disable-gpu",
    `--disable-features=${[...DISABLED_BY_PLAYWRIGHT, ...COSTLY_FEATURES]}`,
  ],
});

let context;
let page;
let complaints = [];
let requests = [];

const commands = {
  /** A fresh profile, and the page at `url` in it; the status of the answer. */
  async open({ url, user, password, width, height, scheme, timeZone }) {
    await context?.close();
    complaints = [];
    requests = [];
    context = await browser.newContext({
      viewport: { width, height },
      colorScheme: scheme,
      timezoneId: timeZone,
      // The tests make their own certificates.
      ignoreHTTPSErrors: true,
      ...user === undefined ? {} : { httpCredentials: { username: user, password } },
    });
    page = await context.newPage();
    page.on("console", (message) => {
      if (["error", "warning"].includes(message.type())) complaints.push(message.text());
    });
    page.on("pageerror", (error) => complaints.push(String(error)));
    page.on("request", (request) => requests.push(request.url()));
    const response = await page.goto(url);
    return response.status();
  },
  async go({ url }) {
    await page.goto(url);
  },
  /** What the page complained of since it was opened, and what it asked for. */
  heard: () => ({ complaints, requests }),
  text: ({ selector }) => page.locator(selector).first().innerText(),
  texts: ({ selector }) => page.locator(selector).allInnerTexts(),
  async until({ selector, pattern }) {
    const matching = page.locator(selector).filter({ hasText: new RegExp(pattern) }).first();
    await matching.waitFor({ timeout: 60_000 });
    return await matching.innerText();
  },
  click: ({ selector }) => clickOn(page, selector),
  hover: ({ selector }) => page.locator(selector).first().hover(),
  /** Drags the mouse or a finger over the first fifth of an element. */
  async drag({ selector, finger }) {
    const { x, y, width, height } = await page.locator(selector).boundingBox();
    if (finger) {
      const session = await context.newCDPSession(page);
      const touch = (type, ...touchPoints) =>
        session.send("Input.dispatchTouchEvent", { type, touchPoints });
      await touch("touchStart", { x: x + 2, y: y + height / 2 });
      await touch("touchMove", { x: x + width / 5, y: y + height / 2 });
      return await touch("touchEnd");
    }
    await page.mouse.move(x + 2, y + height / 2);
    await page.mouse.down();
    await page.mouse.move(x + width / 5, y + height / 2, { steps: 3 });
    await page.mouse.up();
  },
  async download({ selector }) {
    const [file] = await Promise.all([page.waitForEvent("download"), page.click(selector)]);
    return await readFile(await file.path(), "utf8");
  },
  scheme: (media) => page.emulateMedia(media),
  fill: ({ selector, text }) => page.locator(selector).fill(text),
  choose: ({ selector, value }) => page.locator(selector).selectOption(value),
  press: ({ key }) => page.keyboard.press(key),
  evaluate: ({ expression }) => page.evaluate(expression),
  async screenshot({ path, height }) {
    const clip = height && { x: 0, y: 0, width: page.viewportSize().width, height };
    await page.screenshot({ path, clip, fullPage: true });
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { command, ...options } = JSON.parse(line);
  let answer;
  try {
    answer = { value: await commands[command](options) ?? null };
  } catch (error) {
    answer = { error: String(error) };
  }
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
await browser.close();
