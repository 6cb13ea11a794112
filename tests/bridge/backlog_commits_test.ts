import { Buffer } from "node:buffer";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { SqliteProvider } from "../../src/storage/sqlite/provider.ts";
import { encodePublish } from "../support/mqtt_bytes.ts";
import { DAY, InProcessServer } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const MOST = 16;

class WithEndlessInterval extends SqliteProvider {
  constructor(options: ConstructorParameters<typeof SqliteProvider>[0]) {
    super({ ...options, publishCommit: { kind: "interval", intervalMs: DAY, maxRecords: MOST } });
  }
}

/** Each record names the one before it, as in a bridge's backlog. */
function chained(topic: string, first: number, last: number): Uint8Array {
  return Buffer.concat(Array.from({ length: last + 1 - first }, (_, n) => {
    const own = first + n;
    const content = { topic, payload: new TextEncoder().encode(`${own}`) };
    const labels = { id: crypto.randomUUID(), qos: 1, trail: "far", turn: { own, after: own - 1 } };
    const properties = { userProperties: headersOf(labels, content) };
    return encodePublish({ ...content, qos: 1, packetId: own, properties });
  }));
}

for (const topic of ["log/a", "rows/a"]) {
  Deno.test(`a bridge's backlog on ${topic} does not wait for the commit interval`, async () => {
    await using centre = await InProcessServer.start({
      channels: "log: {type: append}",
      ingest: "routes: [{filter: rows/#, table: t}]",
      sqlite: WithEndlessInterval,
    });
    using gateway = await WireClient.connected(centre.port, { clientId: "gateway" });
    await gateway.send(chained(topic, 1, MOST - 1));
    await gateway.expectSilence(100);
    await gateway.send(chained(topic, MOST, 2 * MOST));
    for (let packetId = 1; packetId <= MOST; packetId++) await gateway.expectPuback(packetId);
  });
}
