// The view of the broker's own charts: its traffic, its backlogs and what it takes of the machine.
import type { Content } from "../dom.ts";
import { plotSection } from "../plots.ts";

export function brokerView(): Content {
  return plotSection([
    "publishes",
    "deliveries",
    "connected",
    "refused",
    "queued",
    "dropped",
    "behind",
    "jobs",
    "bytes_in",
    "bytes_out",
    "memory",
    "disk_free",
  ]);
}
