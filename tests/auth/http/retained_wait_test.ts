/** How long answers wait behind retained messages that a slow back end has to allow. */
import assert from "node:assert/strict";
import { tlsClient, webSocketClient } from "../../mqtt/listeners/clients.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { published } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { sleep } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { status, TestBackEnd } from "./back_end.ts";

const READ = 1;
/** The topics are long, so that their SUBSCRIBEs take many reads. */
const TOPICS = Array.from({ length: 40 }, (_, n) => `fleet/${"x".repeat(200)}/${n}`);

Deno.test("D17.17 many SUBSCRIBEs together keep answers back for a second", async () => {
  await using backEnd = new TestBackEnd(async ({ fields }) => {
    if (fields.acc === READ) await sleep(400);
    return status(200);
  });
  const [ws, tls] = [freePort(), freePort()];
  const trust = Certified.authority("test");
  await using broker = await BrokerProcess.start((place) => {
    const { cert, key } = trust.issue({ dns: ["localhost"] });
    Deno.writeTextFileSync(`${place.directory}/cert`, cert);
    Deno.writeTextFileSync(`${place.directory}/key`, key);
    const url = backEnd.origin;
    return configurationText(place, {
      provider: "memory",
      broker: `auth: {http: {dialect: go-auth, url: "${url}/user", acl_url: "${url}/acl"}}`,
      listen: `ws: {address: "127.0.0.1:${ws}"}
tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: tls, address: "127.0.0.1:${tls}", tls: {cert_file: cert, key_file: key}}`,
    });
  });
  const as = (name: string) => ({ clientId: name, userName: name, password: "word" });
  using writer = await WireClient.connected(broker.port, as("writer"));
  for (const topic of TOPICS) await published(writer, topic, "idle", { retain: true });

  const ways = {
    tcp: () => WireClient.open(broker.port),
    ws: () => webSocketClient(ws),
    tls: () => tlsClient(tls, { trust }),
  };
  for (const [way, open] of Object.entries(ways)) {
    using client = await open();
    await client.connect(as(way));
    await client.expectConnack();
    for (const [n, filter] of TOPICS.entries()) {
      await client.subscribe({ packetId: n + 1, subscriptions: [{ filter, qos: 0 }] });
    }
    await client.pingreq();
    await client.publish({ topic: "other", payload: "x", qos: 1, packetId: 99 });
    const got: string[] = [];
    while (!got.includes("pingresp") || !got.includes("puback")) {
      got.push((await client.next()).type);
    }
    const ahead = got.filter((type) => type === "publish").length;
    assert(ahead < TOPICS.length / 2, `${ahead} retained messages came first over ${way}`);
  }
});
