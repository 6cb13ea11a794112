/** A site with a Sparkplug table, and the messages of its nodes. */
import { INT32, sparkplug } from "../ingest/sparkplug.ts";
import { AlertSite, type SiteOptions } from "./site.ts";

const ROUTE = {
  filter: "spBv1.0/#",
  table: "edge",
  payload: "sparkplug",
  levels: { kind: 3, node: 4, device: 5 },
  columns: { timestamp: "TIMESTAMP", temp: { type: "REAL", from: "metrics.T" } },
};

export const HOT = { table: "edge", value: "temp", above: 80 };
export const DEAD = { table: "edge", topic: "spBv1.0/+/NDEATH/+", value: "kind", equals: "NDEATH" };

export function siteWith(rules: object, options?: SiteOptions, keys: object = {}) {
  return AlertSite.start(
    { rules },
    {
      ...options,
      edit({ ingest }) {
        ingest.routes.push({ ...ROUTE, ...keys });
        // Stored files are opened long after they were made.
        for (const route of ingest.routes) route.retention_period = "none";
      },
    },
  );
}

/** Only a node has the metric bdSeq, so `value` is that for a node's birth and death. */
export function said(
  type: string,
  sender: string,
  value?: number,
  at = Date.now(),
  historical?: 1,
) {
  const name = /^N(BIRTH|DEATH)/.test(type) ? "bdSeq" : "T";
  const metrics = value === undefined ? [] : [{ name, type: INT32, int: value, at, historical }];
  return [`spBv1.0/g/${type}/${sender}`, sparkplug(at, ...metrics)] as const;
}
