import assert from "node:assert/strict";
import { AlertSite } from "../alerts/site.ts";
import { PageRequests } from "../operations/saved/page_requests.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

for (const inMemory of [false, true]) {
  Deno.test(`N100 after a clock step, a save doubles no row and brings no deleted one back; in memory: ${inMemory}`, async () => {
    await using site = await AlertSite.start(undefined, {
      clock: true,
      edit({ broker }) {
        broker.operations.edits_file = "edits.yaml";
        if (!inMemory) return;
        broker.storage.providers.ram = { type: "memory", snapshot_dir: "none" };
        broker.retained = { storage: "ram" };
      },
    });
    const page = new PageRequests(site.operations);
    using client = await WireClient.connected(site.broker.port);
    for (const topic of ["a/kept", "a/deleted", "b/later"]) {
      await client.publish({ topic, payload: "1", qos: 1, packetId: 1, retain: true });
      await client.expect("puback");
    }
    const save = (filter) =>
      page.change("add-route", { route: { filter, table: "t" }, retained: true });
    const rows = async () => (await page.get("ingest/t")).rows;
    await save("a/#");
    await page.delete("ingest/t?topic=a/deleted");
    for (const days of [2, -3]) {
      await site.setClock(days);
      const isMoved = ({ received_at }) =>
        Math.round((+new Date(received_at) - Date.now()) / 86_400_000) === days;
      await until("the step", async () => (await rows()).every(isMoved));
      await save("b/#");
      assert.deepEqual((await rows()).map((row) => `${row.topic} ${isMoved(row)}`).sort(), [
        "a/kept true",
        "b/later true",
      ]);
    }
  });
}
