/** Bridges to Debian's mosquitto, its own bridge to this broker, and a bridge in a browser. */
import assert from "node:assert/strict";
import { mosquitto, mosquittoWith } from "../../bench/support/brokers.ts";
import { crosses } from "../bridge/cargo.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { Ear, publish, rule, Site, to } from "../bridge/sites.ts";
import { freePort } from "../support/ports.ts";
import { Browser } from "./browser.ts";

for (const protocol_version of ["5", "3.1.1"]) {
  Deno.test(`D18.4 to mosquitto and back over MQTT ${protocol_version}`, async () => {
    await using far = await mosquitto.start();
    const rules = [rule("in", "$SYS/broker/version", { topic: "version" }), rule("both", "#")];
    await using site = await Site.start({ bridges: { up: to(far, rules, { protocol_version }) } });
    await site.bridge();
    for (const root of ["log", "state", "live"]) {
      await crosses(site, far, `${root}/up`, protocol_version === "5");
      await crosses(far, site, `${root}/down`, protocol_version === "5");
    }
    await site.broker.stop();
    await publish(far, "orders/a=1", { topic: "orders/b", payload: "2", qos: 2 });
    await site.broker.startAgain();
    using orders = await Ear.at(site, "orders/#");
    await orders.upTo(["orders/a=1", "orders/b=2"]);
    using version = await Ear.at(site, "version");
    assert.match(new TextDecoder().decode((await version.next()).payload), /^mosquitto/);
  });
}

for (const setting of ["", "bridge_protocol_version mqttv50"]) {
  Deno.test(`mosquitto's own bridge works with ${setting || "its defaults"}`, async () => {
    await using site = await Site.start();
    const port = freePort();
    await using far = await mosquittoWith(
      `listener ${port} 127.0.0.1\nallow_anonymous true\n` +
        `connection up\naddress 127.0.0.1:${site.port}\ntopic # both 2\n${setting}\n`,
      port,
      20,
    );
    using ready = await Ear.at(far, "ready");
    await publish(site, { topic: "ready", payload: "x", retain: true });
    await ready.upTo(["ready=x"]);
    for (const root of ["log", "live"]) {
      await crosses(far, site, `${root}/up`, setting !== "");
      await crosses(site, far, `${root}/down`, setting !== "");
    }
    assert.deepEqual(site.broker.lines.filter((line) => /refused a connection/.test(line)), []);
  });
}

Deno.test("D18.14 the reason stands on the page, as text", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { reasonCode: 0x86, properties: { reasonString: "<b>who?</b>" } };
  await using site = await Site.start({ bridges: { up: to(peer, [rule("out", "#")]) } });
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${site.operations}/#bridges` });
  await browser.until("body", "bad user name or password.*<b>who");
});
