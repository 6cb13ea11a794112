/** The overview of a broker without devices, in Chromium. Screenshots stay below run/operations. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { cheapHash } from "../auth/cheap_hash.ts";
import { InProcessServer, SECOND } from "../support/server.ts";
import { servers, tls, write } from "../support/tls_listeners.ts";
import { assertAccessible } from "./accessibility.ts";
import { Browser } from "./browser.ts";
import { assertFits } from "./page_width.ts";

const SHOTS = fileURLToPath(new URL("../../run/operations/", import.meta.url));

/** Runs a command in the site's folder, as a user who pastes it and then types `typed`. */
async function paste(site: InProcessServer, command: string, typed = ""): Promise<void> {
  const shell = new Deno.Command("bash", {
    args: ["-c", command],
    cwd: site.place.directory,
    stdin: "piped",
  }).spawn();
  await new Blob([typed]).stream().pipeTo(shell.stdin);
  assert.equal((await shell.status).code, 0, command);
}

Deno.test("the overview of a broker without devices", async (t) => {
  await using browser = Browser.start();
  const open = (site: InProcessServer, width = 1280) => {
    const url = `http://127.0.0.1:${site.operationsPort}/`;
    return browser.open({ url, user: "operator", password: "secret", width });
  };
  Deno.mkdirSync(SHOTS, { recursive: true });

  await t.step("a new site names its address, and its command makes the first line", async () => {
    await using site = await InProcessServer.start();
    await open(site);
    await browser.until("#connect", `mqtt://127.0.0.1:${site.port} no login`);
    await assertAccessible(browser);
    await browser.screenshot(`${SHOTS}new-site-1280.png`);
    await paste(site, await browser.text("#connect pre"));
    await browser.until(".device", "hello.*temperature 21.5");
    assert.deepEqual(await browser.texts("#connect"), []);
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("the command also works with TLS, a login and MQTT 5 alone", async () => {
    await using site = new InProcessServer();
    write(site.place, "ca.pem", servers.cert);
    const users = write(site.place, "users", `device:${cheapHash("se cret")}\n`);
    site.configure({
      listen: `tcp:\n  address: localhost:${site.port}\n  ${tls(site.place, "ecdsa")}`,
      mqtt: `password_file: ${users}\nmin_protocol_version: "5"`,
    });
    await site.start();
    await open(site, 390);
    await browser.until("#connect", `mqtts://localhost:${site.port} TLS, needs a login`);
    await assertFits(browser, 390);
    await browser.screenshot(`${SHOTS}new-site-390.png`);
    await paste(site, await browser.text("#connect pre"), "device\nse cret\n");
    await browser.until(".device", "temperature 21.5");
  });

  await t.step("a broker of jobs alone shows its queues", async () => {
    await using site = await InProcessServer.start({
      channels: "labels: {type: queue, filter: labels/#}",
    });
    await site.publish(["labels/1", { copies: 2 }], ["labels/2", { copies: 1 }]);
    await site.time.pass(2 * SECOND);
    await open(site);
    await browser.until("#queues-list tbody tr", "^labelslabels/#");
    await browser.until("#figures", "Last backupnone");
    assert.deepEqual(await browser.texts("#devices, #connect, #channels-list"), []);
    await assertAccessible(browser);
    await browser.screenshot(`${SHOTS}jobs-alone-1280.png`);
    assert.deepEqual((await browser.heard()).complaints, []);
  });

  await t.step("a broker of channels alone shows them first, until a device reports", async () => {
    await using site = await InProcessServer.start({ channels: "invoices: {type: append}" });
    await site.publish(["invoices/1", { total: 11.5 }], ["invoices/2", { total: 3 }]);
    await open(site);
    await browser.until("main:has(#channels-list):has(.device)", "Channels.*invoices/#.*Devices");
    await site.publish(["invoices/3", { smoke: true }]);
    await browser.until("main:not(:has(#channels-list))", "smoke: true");
    await site.publish(["invoices/3", { smoke: false }]);
    await browser.until("#channels-list", "invoices");
    await site.publish(["hall", { temperature: 20 }]);
    await browser.until("main:not(:has(#channels-list))", "temperature 20");
  });
});
