// The first view: what needs attention, a few figures, the devices, what happened and the pins.
import { whatHappened } from "../devices/happened.ts";
import { keyFigures } from "../devices/key_figures.ts";
import { deviceList, firstLines, listedDevices } from "../devices/list.ts";
import type { DevicePage } from "../devices/route.ts";
import { queuesAndChannels, withoutDevices } from "../devices/without_devices.ts";
import { type Content, h } from "../dom.ts";
import { pinnedPlots } from "../plot/pins.ts";
import { place } from "../state.ts";
import { alertsOfOverview, needsAttention, rulesOfOverview } from "./problems.ts";

/** devices.css puts a column beside the list on a wider screen. */
const oneColumn = matchMedia("(width < 1150px)");

/** Returns true if each rule that fires does so on a line, or if more lines fire than are shown. */
function namesAlerts({ rows, counts }: DevicePage): boolean {
  const named = new Set(rows.flatMap(({ alerts }) => alerts.map(({ rule }) => rule)));
  const hasMore = counts.firing > rows.filter(({ alerts }) => alerts.length > 0).length;
  return counts.firing > 0 &&
    rulesOfOverview().every(({ rule, first }) => named.has(rule) || hasMore && first.table);
}

export function overviewView(): Content {
  const devices = listedDevices();
  const { body } = devices;
  const isEmpty = body !== undefined && body.total + body.counts.hidden === 0 && !body.loading &&
    !body.unreadable;
  // A phone has no room for both a long list and the alerts.
  const areAlertsOnTop = isEmpty ||
    oneColumn.matches && !(body && body.total >= firstLines() && namesAlerts(body));
  const hasTroubles = body !== undefined &&
    (["dead", "hazard", "low_battery"] as const).some((key) => body.counts[key] > 0);
  const arePinsWanted = place().query.has("pin");
  return [
    areAlertsOnTop && alertsOfOverview(),
    needsAttention(hasTroubles),
    arePinsWanted && pinnedPlots(),
    keyFigures(body),
    !isEmpty && body?.only_channels && !hasTroubles && queuesAndChannels(),
    isEmpty ? withoutDevices() : h(
      "div.columns",
      { key: "columns" },
      deviceList(devices),
      h(
        "div.side",
        null,
        !areAlertsOnTop && alertsOfOverview(),
        !oneColumn.matches && whatHappened(body),
      ),
    ),
    !arePinsWanted && pinnedPlots(),
    (isEmpty || oneColumn.matches) && whatHappened(body),
  ];
}
