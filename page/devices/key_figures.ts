// The figures above the list of devices. Each links to the view that has more about it.
import { type Content, h } from "../dom.ts";
import { bytes, count, duration, exact, rate, some } from "../figures.ts";
import { type Status, statusFeed } from "../plots.ts";
import { feed, phone } from "../state.ts";
import { unmutedCount } from "../views/alerts.ts";
import type { ProviderRow } from "../views/storage.ts";
import type { DevicePage } from "./route.ts";

interface KeyFigure {
  readonly href: string;
  readonly value: string;
  readonly note?: string | false;
  readonly tone?: "warn" | "bad" | false;
}

function card(label: string, { href, value, note, tone }: KeyFigure): Content {
  return h(
    "a.panel",
    { key: label, href },
    h("span.label", null, label),
    h("strong", { class: tone }, value),
    note && [" ", h("span.note", null, note)],
  );
}

/** The rate is a mean over this time, because a few sensors send nothing in most seconds. */
const RATE_MS = 60_000;
let samples: Status[] = [];

function publishRate(status: Status): number | undefined {
  if (samples.at(-1) !== status) {
    samples = samples.filter(({ uptime_ms: at }) =>
      at < status.uptime_ms && at >= status.uptime_ms - RATE_MS
    );
    samples.push(status);
  }
  const ms = status.uptime_ms - samples[0].uptime_ms;
  const published = status.counters.publishes - samples[0].counters.publishes;
  return ms > 0 && published >= 0 ? 1_000 * published / ms : undefined;
}

function alertsFigure({ alerts_by_rule: rules = [] }: Status): KeyFigure {
  const firing = unmutedCount(rules);
  const muted = rules.reduce((sum, { muted = 0 }) => sum + muted, 0);
  const note = `firing${muted > 0 ? ` · ${exact(muted)} muted` : ""}`;
  return { href: "#alerts", value: count(firing), note, tone: firing > 0 && "bad" };
}

/** Of several disks, it shows the one with the least room. */
function diskFigure(providers: readonly ProviderRow[]): KeyFigure {
  const [least] = providers.filter(({ disk_free }) => disk_free !== undefined)
    .sort((a, b) => a.disk_free! - b.disk_free!);
  const note = least && `of ${bytes(least.disk_size)}`;
  return { href: "#storage", value: bytes(least?.disk_free), note };
}

/** Of several providers, it shows the oldest backup. */
function backupFigure(providers: readonly ProviderRow[] | undefined): KeyFigure {
  const href = "#storage";
  if (providers === undefined) return { href, value: "–" };
  const kept = providers.filter(({ backup_file }) => backup_file !== undefined);
  if (kept.length === 0) return { href, value: "none", note: "scheduled" };
  const isFailing = kept.some(({ backup_failing }) => backup_failing);
  const age = Math.max(...kept.map(({ backup_age_seconds }) => backup_age_seconds ?? Infinity));
  const unknown = kept.some(({ backup_file }) => backup_file === null) ? "none yet" : "unknown";
  return {
    href,
    value: age < Infinity ? duration(age) : unknown,
    note: [age < Infinity && "ago", isFailing && "failing"].filter(Boolean).join(" · "),
    tone: isFailing && "bad",
  };
}

function devicesFigure({ total, counts }: DevicePage): KeyFigure {
  const href = counts.dead > 0 ? "#overview?devices.only=dead" : "#overview";
  return phone.matches
    ? { href, value: `${count(counts.reporting)}${total < 1_000 ? `/${total}` : ""}` }
    : { href, value: count(counts.reporting), note: `of ${count(total)} report` };
}

/** An operator without the broker's status gets none, since the list has its own counts. */
export function keyFigures(devices: DevicePage | undefined): Content {
  const status = statusFeed().body;
  if (status === undefined) return undefined;
  const providers = feed<{ rows: ProviderRow[] }>("providers", "overview/providers", {
    everyMs: 10_000,
  }).body?.rows;
  const perSecond = rate(publishRate(status));
  return h(
    "section",
    { key: "figures", id: "figures", "aria-label": "Figures" },
    !!devices?.total && card("Devices", devicesFigure(devices)),
    card("Alerts", alertsFigure(status)),
    card("Messages", {
      href: "#broker",
      value: phone.matches ? `${perSecond}/s` : perSecond,
      note: `a second · ${some(status.gauges.connected, "client")}`,
    }),
    card("Disk left", diskFigure(providers ?? [])),
    card("Last backup", backupFigure(providers)),
  );
}
