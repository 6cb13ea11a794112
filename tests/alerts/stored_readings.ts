/** Sends caches and Sparkplug history to a real broker, with a kill in the middle of each. */
import { sparkplug } from "../ingest/sparkplug.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

const INT32 = 3;

/** More than a start reads of a topic that has no upload. */
const UPLOADED = 130;

export async function assertStoredReadings(options: SiteOptions): Promise<void> {
  const rules = {
    cache: { table: "plant", value: "temp", above: 80 },
    dated: { table: "dated", value: "temp", above: 80 },
    plain: { table: "plain", value: "metrics.Temp", above: 80 },
  };
  const columns = { timestamp: "TIMESTAMP", temp: { type: "INTEGER", from: "metrics.Temp" } };
  await using site = await AlertSite.start(
    { rules },
    {
      ...options,
      edit: ({ ingest }) =>
        ingest.routes.push(
          { filter: "spBv1.0/g/NDATA/#", table: "dated", payload: "sparkplug", columns },
          { filter: "spBv1.0/g/NDATA/#", table: "plain", payload: "sparkplug" },
        ),
    },
  );
  const began = Date.now();
  const send = (name: string, temp: number, times: number[], historical?: 1) => {
    const samples = times.map((at) => ({ name: "Temp", type: INT32, int: temp, at, historical }));
    return site.publish(
      ...times.map((ts) => [`plant/${name}`, { ts, temp }] as const),
      [`spBv1.0/g/NDATA/${name}`, sparkplug(historical ? Date.now() : times[0], ...samples)],
    );
  };
  const changes = (name: string, change: string) =>
    [`cache/plant/${name}`, `dated/spBv1.0/g/NDATA/${name}`, `plain/spBv1.0/g/NDATA/${name}`]
      .map((alert) => `${alert} ${change}`);
  const upload = async (hoursAgo: number) => {
    const from = began - hoursAgo * 3_600_000;
    const times = Array.from({ length: UPLOADED }, (_, n) => from + n * 600_000);
    await send("hot", 20, times, 1);
    await send("cool", 99, times, 1);
  };

  await send("hot", 96, [began - 60_000]);
  await send("cool", 21, [began - 60_000]);
  await site.expect(...changes("hot", "firing 96"));
  await upload(100);
  await site.restart("kill");
  await upload(50);
  // History that is newer than the last counted reading counts.
  await send("hot", 30, [began - 50_000], 1);
  await send("cool", 85, [began - 50_000], 1);
  await site.expect(...changes("hot", "resolved 30"), ...changes("cool", "firing 85"));
}
