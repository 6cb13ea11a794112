/** Connections share pages for input and output. A page that is reused too early harms a payload. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { pinged, subscribed } from "../../support/clients.ts";
import { encodePublish } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { servers, tls } from "../../support/tls_listeners.ts";
import { WireClient } from "../../support/wire.ts";
import { tlsClient, webSocketClient } from "./clients.ts";

/** Together they are more than the kernel buffers for a reader. */
const MESSAGES_EACH = 40;

/** The sizes lie around those of the pages. */
const MESSAGE = fc.record({
  kib: fc.constantFrom(1, 16, 32, 64, 100, 100, 100, 128, 256, 512),
  beside: fc.integer({ min: -30, max: 2 }),
  qos: fc.constantFrom(0, 0, 0, 1),
  retain: fc.boolean(),
  pieceBytes: fc.integer({ min: 1_400, max: 150_000 }),
  firstPieceBytes: fc.integer({ min: 1, max: 12 }),
});

async function write(client: WireClient, writer: number): Promise<void> {
  const messages = await fc.sample(MESSAGE, {
    seed: writer,
    numRuns: MESSAGES_EACH,
    unbiased: true,
  });
  for (const [i, { kib, beside, qos, retain, pieceBytes, firstPieceBytes }] of messages.entries()) {
    const payload = Buffer.alloc(kib * 1024 + beside, `${writer} writes ${i}.`);
    const topic = `pictures/${writer}/${i}/${crc32(payload)}`;
    const packet = encodePublish({ topic, payload, qos, retain: retain && qos > 0 });
    await client.send(packet.subarray(0, firstPieceBytes));
    for (let at = firstPieceBytes; at < packet.length; at += pieceBytes) {
      await client.send(packet.subarray(at, at + pieceBytes));
    }
    if (qos > 0) await client.expectPuback(1);
  }
  await pinged(client);
}

async function read(client: WireClient, writers: number): Promise<void> {
  const counts = new Array(writers).fill(0);
  for (let left = writers * MESSAGES_EACH; left > 0; left--) {
    const { topic, payload, qos, packetId } = await client.expectPublish();
    const [, writer, i, checksum] = topic.split("/").map(Number);
    assert.equal(crc32(payload), checksum, `${topic} changed`);
    assert.equal(i, counts[writer]++);
    if (qos > 0) await client.puback(packetId);
  }
}

Deno.test("split payloads reach quick and stalled readers unharmed", async (t) => {
  const [tlsPort, wsPort] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      limits: "session_queue_bytes: 128MiB\nwrite_timeout: none",
      listen: `tcp:
  - {name: plain, address: "127.0.0.1:${place.port}"}
  - {name: tls, address: "127.0.0.1:${tlsPort}", ${tls(place, "ecdsa")}}
ws: {address: "127.0.0.1:${wsPort}"}`,
    })
  );
  const transports = {
    TCP: () => WireClient.open(broker.port),
    TLS: () => tlsClient(tlsPort, { trust: servers }),
    WebSocket: () => webSocketClient(wsPort),
  };
  for (const [name, openReader] of Object.entries(transports)) {
    await t.step(`over ${name}`, async () => {
      using clients = new DisposableStack();
      const [stalled, quick, ...writers] = await Promise.all(
        [openReader, openReader, ...Object.values(transports)].map(async (open, i) => {
          const client = clients.use(await open());
          await client.connect({ clientId: `client${i}` });
          await client.expectConnack();
          return client;
        }),
      );
      await subscribed(stalled, "pictures/#", 0, { retainHandling: 2 });
      await subscribed(quick, "pictures/#", 1, { retainHandling: 2 });
      await Promise.all([...writers.map(write), read(quick, writers.length)]);
      await read(stalled, writers.length);
    });
  }
});
