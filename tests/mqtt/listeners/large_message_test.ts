/** A large message is written in pieces, whose buffers are reused or freed at once. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { published, subscribed } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { freePort } from "../../support/ports.ts";
import { servers, tls } from "../../support/tls_listeners.ts";
import { WireClient } from "../../support/wire.ts";
import { tcpConnection, tlsConnection, WebSocketCarriage } from "./clients.ts";

const FIRMWARE = Array.from({ length: 100_000 }, (_, n) => n).join();

Deno.test("a large retained message arrives whole over TCP, TLS and WebSocket at once", async () => {
  const [tlsPort, wsPort] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: secure, address: "127.0.0.1:${tlsPort}", ${tls(place, "ecdsa")}}
ws: {address: "127.0.0.1:${wsPort}"}`,
    })
  );
  using publisher = await WireClient.connected(broker.port);
  await published(publisher, "firmware", FIRMWARE, { retain: true });
  const dials = [
    () => tcpConnection(broker.port),
    () => tlsConnection(tlsPort, { trust: servers }),
    async () => WebSocketCarriage.open(await tcpConnection(wsPort)),
  ];
  await Promise.all([...dials, ...dials].map(async (dial, n) => {
    using device = WireClient.over(await dial());
    await device.connect({ clientId: `device-${n}` });
    await device.expectConnack();
    await subscribed(device, "firmware");
    assert.ok(text(await device.expectPublish("firmware")) === FIRMWARE);
  }));
});
