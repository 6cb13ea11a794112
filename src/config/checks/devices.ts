/** Checks the ids and filters of `devices`. */
import { filterFault } from "../../topics/filter.ts";
import { idOfDevice } from "../resolve/devices.ts";
import type { Settings } from "../settings.ts";
import type { Findings } from "../yaml/finding.ts";
import { checkRepeats } from "./repeats.ts";

export function checkDevices(settings: Settings, findings: Findings): void {
  const entries = settings.list("devices");
  for (const entry of entries) {
    if (!entry.blamed && idOfDevice(entry) === undefined) {
      findings.add(entry.place, entry.path, "has neither id nor name; write at least one");
    }
    for (const filter of entry.texts("topics")) {
      const fault = filterFault(filter);
      if (fault === undefined) continue;
      const { place, path } = entry.settings.get("topics")!;
      findings.add(place, path, `is no topic filter: ${fault}`, filter);
    }
  }
  checkRepeats(entries, "device", idOfDevice, findings);
}
