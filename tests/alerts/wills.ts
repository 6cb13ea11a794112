/** What a Will means to alerts and to `last`, for either database. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

const HOUR = 3_600_000;

const LINKS = {
  filter: "links/#",
  table: "links",
  columns: { ts: "TIMESTAMP", id: "TEXT", state: "TEXT", temp: "REAL" },
};

/** Loses a connection with this Will, and resolves when that is a row. */
export async function dies(site: AlertSite, topic: string, said: object) {
  const newest = async () => (await site.get("ingest/links?limit=1")).rows[0]?.id;
  const before = await newest();
  const will = { topic, payload: JSON.stringify(said), qos: 1, retain: true };
  (await WireClient.connected(site.broker.port, { will }))[Symbol.dispose]();
  await until("the Will's row", async () => await newest() !== before);
}

export function siteWithLinks(rules: object, options?: SiteOptions) {
  return AlertSite.start(
    { rules },
    {
      ...options,
      edit: ({ ingest }) =>
        ingest.routes.push(LINKS, { filter: "hubs/+", table: "links", each: "items" }),
    },
  );
}

export async function assertWillsOutrank(options?: SiteOptions) {
  const lost = { table: "links", value: "state", equals: "lost" };
  const hot = { table: "links", value: "temp", above: 80 };
  await using site = await siteWithLinks({ lost, hot }, options);
  const last = async (query: string, column = "state") =>
    (await site.get(`ingest/links/last?${query}`)).rows.map((row) => row[column]);
  const now = Date.now();
  const wills = { early: now - HOUR, ahead: now + 48 * HOUR, undated: undefined };
  for (const [name, ts] of Object.entries(wills)) {
    await site.publish([`links/${name}`, { ts: now, state: "up", temp: 20 }]);
    await dies(site, `links/${name}`, { ts, state: "lost" });
    await site.expect(`lost/links/${name} firing lost`);
  }
  await site.restart("kill");
  assert.deepEqual(await last(""), ["lost", "lost", "lost"]);
  assert.deepEqual(await last("values=state,temp", "temp"), [20, 20, 20]);
  assert.deepEqual(await last("topic=links/early", "time"), [new Date(wills.early).toISOString()]);
  site.document.alerts.rules.again = lost;
  await site.reload();
  await site.expect(...Object.keys(wills).map((name) => `again/links/${name} firing lost`));

  // The Will had no temperature, so an older one is a stored reading, as it is without a Will.
  for (const name of Object.keys(wills)) {
    await site.publish([`links/${name}`, { ts: now - 2 * HOUR, state: "back", temp: 99 }]);
    await site.expect(`lost/links/${name} resolved back`, `again/links/${name} resolved back`);
  }
  assert.deepEqual(await last("values=state"), ["back", "back", "back"]);
  assert.deepEqual(await last("values=temp", "temp"), [20, 20, 20]);

  // A message that only has the payload of a Will is ordered by its time.
  await site.publish(["links/early", { ts: now + 1, state: "up" }]);
  await site.publish(["links/early", { ts: wills.early, state: "lost" }]);
  assert.deepEqual(await last("topic=links/early"), ["up"]);

  await site.publish(...["a", "b", "c"].map((id) => ["links/all", { ts: now, id, state: "up" }]));
  await site.publish(["links/all", { ts: now - HOUR, id: "c", state: "stored" }]);
  for (const id of ["a", "b"]) await dies(site, "links/all", { ts: now - HOUR, id, state: "off" });
  assert.deepEqual(await last("topic=links/all&by=id"), ["off", "off", "up"]);
  site.document.alerts.rules = { off: { ...lost, by: "id", equals: "off" } };
  await site.restart("kill");
  await site.expect("off/links/all/a firing off", "off/links/all/b firing off");
  await site.publish(["links/all", { ts: now - 2 * HOUR, id: "a", state: "back" }]);
  await site.expect("off/links/all/a resolved back");

  const items = ["d", "e"].map((id) => ({ id, state: "up" }));
  await site.publish(["hubs/h", { ts: now, items }]);
  const gone = items.map((item) => ({ ...item, state: "gone" }));
  await dies(site, "hubs/h", { ts: now - HOUR, items: gone });
  assert.deepEqual(await last("topic=hubs/h&by=id"), ["gone", "gone"]);
}
