// Draws a device's state, values and battery, for its line and for its own view.
import { type Content, h } from "../dom.ts";
import { exact, inLegend } from "../figures.ts";
import { badge } from "../table.ts";
import type { Device, DeviceValue } from "./route.ts";

export function valueText({ value, unit, label }: DeviceValue): string {
  if (label !== undefined) return label;
  return typeof value === "number" ? `${inLegend(value)} ${unit ?? ""}`.trim() : String(value);
}

/** A value goes without its name only if its label or its unit tells it from the others. */
export function mainValues({ values }: Device): Content {
  const shown = values.filter(({ main }) => main);
  return shown.map((each, i) => {
    const { name, value, unit, label, hazard } = each;
    const isNumber = typeof value === "number";
    const isClear = label === undefined
      ? isNumber && unit && !shown.some((other) => other !== each && other.unit === unit)
      : !shown.some((other) => other !== each && other.label === label);
    return h(
      "span",
      { title: name },
      i > 0 && " · ",
      !isClear && h("bdi", null, name, isNumber && label === undefined ? " " : ": "),
      h("strong", { class: hazard && "hazard" }, h("bdi", null, valueText(each))),
    );
  });
}

/** A badge names every state but `ok`, so only that needs a name for a screen reader. */
export function stateDot({ state, low_battery: isLow, values }: Device): Content {
  const isDoubtful = isLow || values.some(({ hazard }) => hazard);
  return state === "ok"
    ? h("span.state", { class: isDoubtful ? "warn" : "good", role: "img", "aria-label": "ok" })
    : h("span.state", { class: state === "firing" ? "bad" : "ring" });
}

export function stateBadges(device: Device): Content {
  const { state, dead, alerts, low_battery: isLow, hidden, values } = device;
  const [first] = alerts;
  const isMuted = alerts.length > 0 && alerts.every(({ muted_until }) => muted_until);
  const title = [
    first?.title ?? first?.rule ?? state,
    alerts.length > 1 && `+${alerts.length - 1}`,
  ];
  return [
    state === "firing" && badge(title.filter(Boolean).join(" "), "bad"),
    isMuted && badge("muted"),
    dead && badge(dead, "warn"),
    state !== "firing" && values.some(({ hazard }) => hazard) && badge("detected", "warn"),
    state === "unknown" && badge("not heard"),
    isLow && state !== "firing" && badge("low battery", "warn"),
    hidden && badge("hidden"),
  ];
}

export function batteryGauge({ battery, low_battery: isLow }: Device): Content {
  if (battery === null && !isLow) return undefined;
  const width = Math.max(1, Math.min(14, 0.14 * (battery ?? 0)));
  return h(
    "span.gauge",
    { class: isLow && "bad" },
    h(
      "svg",
      { viewBox: "0 0 21 11", role: "img", "aria-label": "battery" },
      h("path", { d: "M.5.5h17v10H.5zM19.5 3.5v4", fill: "none", stroke: "currentColor" }),
      h("path", { d: `M2 2h${width.toFixed(1)}v7H2z`, fill: "currentColor" }),
    ),
    battery === null ? "low" : `${exact(battery)} %`,
  );
}
