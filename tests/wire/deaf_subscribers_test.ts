/**
 * Subscribers that read nothing, that are slow, or that are dead stop no publisher, and cost a bounded
 * amount of memory. What they do to its latency is for bench/deaf_subscribers.ts.
 */
import assert from "node:assert/strict";
import { burdened, CASES, patientBroker, publish } from "../support/deaf_subscribers.ts";
import { WireClient } from "../support/wire.ts";

const PUBLISHES = 10_000;
const MIB = 1024 * 1024;
/** Half a session's bound is on the wire and half waits; five of them, and what the heap makes of it. */
const GROWTH_MIB = 128;

for (const [provider, level] of CASES) {
  Deno.test(`I16 publishes past subscribers that read nothing are all acknowledged, in bounded memory (${provider}, ${level})`, async () => {
    await using broker = await patientBroker(provider);
    using publisher = await WireClient.connected(broker.port, { clientId: "publisher" });
    await publish(publisher, `${level}/x`, PUBLISHES / 2);
    const before = broker.residentBytes();
    const subscribers = await burdened(broker.port, `${level}/#`, 1);
    await publish(publisher, `${level}/x`, PUBLISHES);
    const growth = (broker.residentBytes() - before) / MIB;
    for (const client of subscribers) client.close();
    assert.ok(growth < GROWTH_MIB, `memory grew by ${growth.toFixed(0)} MiB`);
  });
}
