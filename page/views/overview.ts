import type { Content } from "../dom.ts";
import { pinnedPlots } from "../plot/pins.ts";
import { alertsOfOverview, needsAttention } from "./problems.ts";

export function overviewView(): Content {
  return [alertsOfOverview(), needsAttention(), pinnedPlots()];
}
