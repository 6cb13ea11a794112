/** Bridges to Debian's mosquitto, its own bridge to this broker, and a bridge in a browser. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { mosquitto, mosquittoWith } from "../../bench/support/brokers.ts";
import { crosses } from "../bridge/cargo.ts";
import { BadLink, ScriptedPeer } from "../bridge/peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "../bridge/sites.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

for (const protocol_version of ["5", "3.1.1"]) {
  Deno.test(`a bridge carries messages to mosquitto and back over MQTT ${protocol_version}`, async () => {
    await using far = await mosquitto.start();
    const rules = [rule("in", "$SYS/broker/version", { topic: "version" }), rule("both", "#")];
    await using site = await BridgeSite.start({
      bridges: { up: to(far, rules, { protocol_version }) },
    });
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

/** A link that refuses a CONNECT with the protocol level of `try_private`, as a strict broker does. */
class StrictLink extends BadLink {
  readonly levels: number[] = [];

  protected override serve(near: Socket): void {
    near.once("data", (connect: Uint8Array) => {
      this.levels.push(connect[8]);
      if (connect[8] !== 4) return void near.end(Uint8Array.of(0x20, 2, 0, 1));
      super.serve(near);
      near.unshift(connect);
    });
  }
}

/** Returns the retained messages below `badge/`, as `topic=payload`. */
async function badges(site: BridgeSite): Promise<string[]> {
  using ear = await Ear.at(site, "badge/#");
  await publish(site, "badge/end=x");
  return (await ear.upTo(["badge/end=x"])).slice(0, -1).sort();
}

const badge = (name: string, payload: string) => ({
  topic: `badge/${name}`,
  payload,
  retain: true,
});

Deno.test("try_private brings live retained changes from mosquitto, also in an old session", async () => {
  await using far = await mosquitto.start();
  const plan = (more: object) => {
    const rules = [rule("in", "badge/#"), rule("both", "gate/#")];
    return { bridges: { up: to(far, rules, { protocol_version: "3.1.1", ...more }) } };
  };
  using remote = await Ear.at(far);
  await publish(far, badge("a", "valid"), badge("b", "valid"));
  await using site = await BridgeSite.start(plan({}));
  await site.bridge();
  {
    using ear = await Ear.at(site, "badge/#");
    await ear.upTo(["badge/a=valid", "badge/b=valid"]);
    await publish(far, badge("b", "visitor"));
    await ear.upTo(["badge/b=visitor"]);
    assert.deepEqual(await badges(site), ["badge/a=valid", "badge/b=valid"], "off by default");
  }

  await site.reload(plan({ try_private: true }));
  await until("the missed change", async () => (await badges(site)).includes("badge/b=visitor"));
  using ear = await Ear.at(site);
  await publish(far, badge("a", ""), badge("b", "staff"));
  await ear.upTo(["badge/a=", "badge/b=staff"]);
  assert.deepEqual(await badges(site), ["badge/b=staff"]);

  // The bridge's own message does not return, and an equal message of a remote client arrives.
  await publish(site, "gate/1=open");
  await remote.upTo(["gate/1=open"]);
  await publish(far, "gate/1=open", "gate/end=x");
  const heard = (await ear.upTo(["gate/end=x"])).filter((line) => line.startsWith("gate/1"));
  assert.equal(heard.length, 2);
});

Deno.test("a bridge connects without try_private if the peer refuses it", async () => {
  await using far = await mosquitto.start();
  using link = new StrictLink(far);
  const up = to(link, [rule("both", "#")], { try_private: true });
  await using site = await BridgeSite.start({ bridges: { up } });
  await site.bridge();
  await crosses(site, far, "live/up", false);
  await crosses(far, site, "live/down", false);
  assert.deepEqual(link.levels, [5, 0x84, 4]);
  assert.equal(await site.said(/refuses try_private/), 1);
});

for (const setting of ["", "bridge_protocol_version mqttv50"]) {
  Deno.test(`mosquitto's own bridge works with ${setting || "its defaults"}`, async () => {
    await using site = await BridgeSite.start();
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

Deno.test("the reason stands on the page, as text", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { reasonCode: 0x86, properties: { reasonString: "<b>who?</b>" } };
  await using site = await BridgeSite.start({ bridges: { up: to(peer, [rule("out", "#")]) } });
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${site.operations}/#bridges` });
  await browser.until("body", "bad user name or password.*<b>who");
});
