// The first view: what needs attention, a few figures, the devices, what happened and the pins.
import { whatHappened } from "../devices/happened.ts";
import { keyFigures } from "../devices/key_figures.ts";
import { deviceList, firstLines, listedDevices } from "../devices/list.ts";
import { withoutDevices } from "../devices/without_devices.ts";
import { type Content, h } from "../dom.ts";
import { pinnedPlots } from "../plot/pins.ts";
import { place } from "../state.ts";
import { alertsOfOverview, needsAttention } from "./problems.ts";

/** devices.css puts a column beside the list on a wider screen. */
const oneColumn = matchMedia("(width < 1150px)");

export function overviewView(): Content {
  const devices = listedDevices();
  const { body } = devices;
  const isEmpty = body !== undefined && body.total + body.counts.hidden === 0 && !body.loading &&
    !body.unreadable;
  // A phone has no room for both, and the first lines of the list name the same alerts.
  const listNamesAlerts = body !== undefined && body.counts.firing > 0 &&
    body.total >= firstLines();
  const areAlertsOnTop = isEmpty || oneColumn.matches && !listNamesAlerts;
  const arePinsWanted = place().query.has("pin");
  return [
    areAlertsOnTop && alertsOfOverview(),
    needsAttention(body !== undefined && body.counts.dead + body.counts.low_battery > 0),
    arePinsWanted && pinnedPlots(),
    keyFigures(body),
    isEmpty ? withoutDevices() : h(
      "div.columns",
      { key: "columns" },
      deviceList(devices),
      h(
        "div.side",
        null,
        !areAlertsOnTop && alertsOfOverview(),
        !oneColumn.matches && whatHappened(),
      ),
    ),
    !arePinsWanted && pinnedPlots(),
    (isEmpty || oneColumn.matches) && whatHappened(),
  ];
}
