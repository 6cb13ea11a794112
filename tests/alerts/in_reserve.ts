import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

const LEAK = { rules: { leak: { table: "plant", value: "leak", equals: 1 } } };

export async function fullSite(options: SiteOptions = {}): Promise<AlertSite> {
  const site = await AlertSite.start(LEAK, {
    providerKeys: "max_bytes: 2MiB",
    edit: (document) => document.broker.limits = { max_message_size: "128KiB" },
    ...options,
  });
  for (const bytes of [100_000, 10_000, 500]) await fill(site, bytes);
  return site;
}

async function fill(site: AlertSite, bytes: number): Promise<void> {
  while ((await site.offer(["zigbee/filler", { more: "x".repeat(bytes) }]))[0] !== 0x97);
}

/** The reading itself finds no room, so no row can bring its alert back. */
export function reading(device: string, leak: number) {
  return [`plant/${device}`, { leak, more: "x".repeat(9_000) }] as const;
}

/** One alert flaps while a logger takes all free room. Then twenty fire, and max_bytes is raised. */
export async function alertsOutlastRestart(options?: SiteOptions): Promise<void> {
  await using site = await fullSite(options);
  for (let n = 1; n <= 400; n++) {
    await site.offer(reading("float", n % 2));
    if (n % 4 === 0) await fill(site, 500);
  }
  const pumps = Array.from({ length: 20 }, (_, n) => `pump${n + 10}`);
  for (const pump of pumps) await site.offer(reading(pump, 1));
  site.document.broker.storage.providers.store.max_bytes = "64MiB";
  await site.restart("stop");
  const { alerts } = await site.get("alerts");
  assert.deepEqual(alerts.map(({ topic }) => topic).sort(), pumps.map((pump) => `plant/${pump}`));
  await until("the alerts to be published", async () => {
    const states = await site.retained();
    return states["leak/plant/float"] === "resolved" &&
      pumps.every((pump) => states[`leak/plant/${pump}`] === "firing");
  });
}
