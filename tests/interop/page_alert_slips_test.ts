/** The alert form does not promise an alert that would never come, in Chromium. */
import assert from "node:assert/strict";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { FirstHour } from "../support/first_hour.ts";
import { freePort } from "../support/ports.ts";
import { Browser } from "./browser.ts";

Deno.test("the alert form catches the slips of a hasty user", async (t) => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  const port = freePort();
  hour.edit((text) =>
    text.replace(/^defaults:.*/m, "")
      .replace(/^broker:\n/m, `$&  amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}\n`)
  );
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/`;
  await browser.open({ url, user: operator.userName, ...operator, width: 375, height: 600 });
  const openForm = async (topic: string) => {
    await browser.go(`${url}#topics?topic=${topic}`);
    await browser.until("#keep-history", topic.split("/")[0]);
    await browser.evaluate(`new MutationObserver(() => {
      globalThis.wasEarly ||= !!document.querySelector("#plot:has(.unknown) #add-alert:enabled");
    }).observe(document.body, { subtree: true, childList: true, attributes: true })`);
    await browser.click("#save-history");
    await browser.click("#plot:has([data-kind]) #add-alert");
  };
  const pick = async (value: string) => {
    await browser.click(`#seen-values :text-is("${value}")`);
    return await browser.until("#rule-sentence", `${value}.*, (and|but) `);
  };
  await hour.publish(device, "tele/plug/LWT", "Online", true);
  await openForm("tele/plug/LWT");

  await t.step(
    "the form cannot be opened before it is known that the value is a state",
    async () => {
      assert.equal(await browser.evaluate("wasEarly"), false);
    },
  );

  await t.step("a rule that fires for a living device is questioned", async () => {
    assert.match(await pick("Offline"), /did you mean Online\?/);
    assert.doesNotMatch(await pick("Online"), /did you mean/);
    const prefix = `getComputedStyle(document.querySelector("#seen-values button"), "::before")`;
    assert.equal(await browser.evaluate(`${prefix}.content`), '"not "');
  });

  await t.step("a wrong spelling of the state that was not sent yet is pointed out", async () => {
    await browser.fill("dialog [name=limit]", "offline");
    assert.match(await browser.until("#rule-preview", "offline"), /probably send Offline/);
  });

  await t.step("a bad message that got no row promises no alert", async () => {
    await hour.publish(device, "cellar/probe", '{"leak":true}');
    await openForm("cellar/probe");
    assert.match(await pick("true"), /would fire if the last message came again/);
  });

  await t.step("an AMQP sender is promised rows and alerts like any other", async () => {
    using client = await AmqpClient.connected(port, { user: device.userName, ...device });
    await client.call(amqp.confirmSelect(1), "select-ok");
    await client.call(amqp.publish(1, "amq.topic", "mill.m1", '{"jam":false}'), "ack");
    await openForm("mill/m1");
    assert.match(await pick("true"), /would not fire/);
    assert.match(await browser.text("body"), /the next message/);
  });
});
