/** The page's view of the run-time users, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { PASSWORD, UserSite } from "../auth/users/site.ts";
import { ShortStart } from "../operations/short_start.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));
const MAC = "AA:BB:CC:00:11:22";
const MARKUP = "<img src=x onerror=alert(1)>";

Deno.test("the page adds, changes, disables and removes a user", async () => {
  await using site = await UserSite.open();
  await using browser = Browser.start();
  await site.add(MARKUP, "guest");
  await site.add("gateway".repeat(20));
  Deno.mkdirSync(SHOTS, { recursive: true });
  const open = (user: string, width: number) =>
    browser.open({ url: `${site.url}/#users`, user, password: PASSWORD, width, height: 700 });
  const press = (label: string) =>
    browser.click(`tr:has-text('${MAC}') button:text-is('${label}')`);
  const confirm = async (outcome: string) => {
    await browser.click("#confirm");
    await browser.until("#notice", outcome);
  };

  await open("admin", 1280);
  await browser.click("button:text-is('Add user')");
  await browser.fill("[name=name]", "hub");
  await browser.fill("[name=password]", PASSWORD);
  await browser.click("[name=roles][value=sensor]");
  await browser.press("Enter");
  await browser.until("dialog .failure", "Not done: a password file has this name");
  await browser.screenshot(`${SHOTS}users-add.png`);
  await browser.fill("[name=name]", MAC);
  await confirm("was added");
  await browser.until("tr", `${MAC}.*enabled.*sensor`);
  await browser.screenshot(`${SHOTS}users-1280.png`);
  using device = await site.connected(MAC);

  await press("Change");
  await browser.fill("[name=password]", "another");
  await browser.click("[name=roles][value=panel]");
  await confirm("was changed");
  await device.expectClose(0x87);
  assert.equal(await site.code(MAC, { password: "another" }), 0);
  await browser.until("tr", `${MAC}.*sensor, panel`);
  await press("Change");
  for (const role of ["sensor", "panel"]) await browser.click(`[name=roles][value=${role}]`);
  await browser.screenshot(`${SHOTS}users-no-role.png`);
  await browser.click("#confirm");
  await browser.until("tr", `${MAC}.*may do nothing`);
  await site.post("change", MAC, { roles: ["sensor", "panel"] });
  await browser.until("tr", `${MAC}.*sensor, panel`);
  await press(MAC);
  await browser.until("#grants", "sensor.*write.*panel.*read");
  await browser.screenshot(`${SHOTS}users-details.png`);
  await browser.click("dialog button:text-is('Disable')");
  await confirm("was disabled");
  assert.equal(await site.code(MAC, { password: "another" }), 0x86);
  await press("Enable");
  await confirm("was enabled");
  await press("Remove");
  await confirm("was removed");
  assert.deepEqual(await site.names("filter=AA:BB"), []);

  await open("admin", 390);
  await browser.until("main", "<img src=x");
  await browser.screenshot(`${SHOTS}users-390.png`);
  await assertFits(browser, 390);
  assert.equal(await browser.evaluate("document.images.length"), 0);

  await open("everything", 1280);
  await browser.until("#users-scope", "--passwd scope");
});

Deno.test("without an ACL file the page adds a user who may do everything, or nothing", async () => {
  await using start = await ShortStart.open("auth: {users: {}}");
  await using browser = Browser.start();
  await browser.open({ url: start.link });
  await browser.go(`${start.url}/#users`);
  for (const [userName, code] of [["plain", 0], ["barred", 0x87]] as const) {
    await browser.click("button:text-is('Add user')");
    await browser.fill("[name=name]", userName);
    await browser.fill("[name=password]", PASSWORD);
    if (code !== 0) await browser.choose("[name=byFile]", "nothing");
    await browser.click("#confirm");
    await browser.until("#notice", `${userName} was added`);
    using client = await WireClient.connected(start.port, { userName, password: PASSWORD });
    await client.subscribe({ subscriptions: [{ filter: "#", qos: 0 }] });
    await client.expectSuback(1, [code]);
  }
});
