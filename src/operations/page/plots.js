// Draws small plots of the broker's history. Pointing at a time in one plot shows the values at
// that time in all of them.
import { h } from "./dom.js";
import { bytes, clockTime, count, rate } from "./figures.js";
import { change, feed, place, setQuery, state, withQuery } from "./state.js";

const PLOT_WIDTH = 1_000;
const PLOT_HEIGHT = 100;
/** The shortest time span of a plot. A longer history is stretched to fill the width. */
const SHORTEST_SPAN_MS = 300_000;

const SERIES = {
  publishes: ["Publishes per second", rate],
  deliveries: ["Deliveries per second", rate],
  bytes_in: ["Received per second", bytes],
  bytes_out: ["Sent per second", bytes],
  refused: ["Refused per second", rate],
  dropped: ["Dropped per second", rate],
  connected: ["Connected clients", count],
  away: ["Offline sessions", count],
  queued: ["Queued for clients", count],
  behind: ["Largest reader lag", count],
  jobs: ["Jobs", count],
  dead_letters: ["Dead letters", count],
  amqp_ready: ["In AMQP queues", count],
  memory: ["Memory", bytes],
  stored: ["Stored", bytes],
  disk_free: ["Disk left", bytes],
  bridge_lag: ["Lag", count],
  bridge_up: ["Link", (up) => ["down", "up"][up] ?? "–"],
  group_lag: ["Group lag", count],
};

export function statusFeed() {
  return feed("status", "overview/status");
}

/**
 * Draws the History section.
 * @param kinds the keys of `SERIES` to plot
 */
export function plotSection(kinds) {
  const hours = place().query.get("hours") ?? "24";
  const { body, error } = feed(
    `history ${kinds}`,
    withQuery("overview/history", { series: kinds, hours }),
    { everyMs: 20_000 },
  );
  const names = kinds.flatMap((kind) =>
    Object.keys(body?.series ?? {}).filter((name) => name.split(":")[0] === kind).sort()
  );
  const range = (each) =>
    h("button", {
      "aria-pressed": String(each === hours),
      onclick: () => setQuery({ hours: each }),
    }, `${each} h`);
  return (names.length > 0 || error?.status !== undefined) &&
    h(
      "section",
      { key: "history", "aria-label": "History" },
      h(
        "div.title",
        null,
        h("h2", null, "History"),
        h("div.ranges", null, ["1", "6", "24"].map(range)),
      ),
      error?.status && h("p.panel.empty", null, error.message),
      h("div.plots", null, names.map((name) => plot(name, body))),
    );
}

/**
 * Returns the current value of a series from the status route, which is newer than the last point
 * of the history.
 */
function presentValue(name) {
  const { body, before } = statusFeed();
  const ms = body?.uptime_ms - before?.uptime_ms;
  return ms > 0 && name in body.counters
    ? 1_000 * (body.counters[name] - before.counters[name]) / ms
    : body?.gauges[name];
}

/** Returns a round number at or above `most`, for the top of the vertical axis. */
function scaleTop(most, as) {
  if (most <= 0 || most < 1 && as !== rate) return 1;
  const unit = as === bytes ? 1024 ** Math.floor(Math.log2(most) / 10) : 1;
  const power = unit * 10 ** Math.floor(Math.log10(most / unit));
  return power * [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= most);
}

/**
 * Splits a series into runs of consecutive points, so that the line has a gap where the broker was
 * not running.
 */
function runsOf({ times, step_ms: step }, values) {
  const runs = [];
  times.forEach((time, i) => {
    if (values[i] === null) return;
    if (runs.length === 0 || time - times[runs.at(-1).at(-1)] > 1.5 * step) runs.push([]);
    runs.at(-1).push(i);
  });
  return runs;
}

const curves = new WeakMap();

/**
 * Returns the SVG paths of a series. They are cached for each response, because moving the pointer
 * redraws the page many times a second.
 */
function curveOf(history, values, as) {
  if (curves.has(values)) return curves.get(values);
  const { times } = history;
  const end = times.at(-1);
  const span = Math.max(SHORTEST_SPAN_MS, end - times[0]);
  const top = scaleTop(Math.max(...values), as);
  const x = (time) => (PLOT_WIDTH * (1 - (end - time) / span)).toFixed(1);
  const point = (i) => `${x(times[i])} ${(PLOT_HEIGHT * (1 - values[i] / top)).toFixed(1)}`;
  const runs = runsOf(history, values).map((
    run,
  ) => [`M${run.map(point).join("L")}h0`, x(times[run[0]])]);
  const line = runs.map(([path]) => path).join("");
  const area = runs.map(([path, left]) => `${path}V${PLOT_HEIGHT}H${left}z`).join("");
  curves.set(values, { end, span, top, x, point, line, area });
  return curves.get(values);
}

/** Returns the index of the sample nearest to `time`, or undefined if `time` is in a gap. */
function sampleAt({ times, step_ms: step }, values, time) {
  let [best, distance] = [undefined, step];
  times.forEach((each, i) => {
    if (values[i] !== null && Math.abs(each - time) <= distance) {
      [best, distance] = [i, Math.abs(each - time)];
    }
  });
  return best;
}

function plot(name, history) {
  const [kind, ...of] = name.split(":");
  const [words, as] = SERIES[kind];
  const label = of.length === 0 ? words : `${words}: ${of.join(":")}`;
  const values = history.series[name];
  const { end, span, top, x, point, line, area } = curveOf(history, values, as);
  const { pointedAt } = state;
  const pointed = pointedAt && sampleAt(history, values, pointedAt);
  const value = pointedAt ? values[pointed] : presentValue(name) ?? values.at(-1);
  const time = history.times[pointed] ?? pointedAt;
  return h(
    "figure.panel",
    { key: name, "data-series": name },
    h("figcaption", { title: label }, label),
    h(
      "div.reading",
      null,
      h("strong", null, as(value)),
      time && h("span", null, `at ${clockTime(time)}`),
    ),
    h("div.scale.top", null, as(top)),
    h(
      "svg",
      {
        viewBox: `0 0 ${PLOT_WIDTH} ${PLOT_HEIGHT}`,
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `${label}, from 0 to ${as(top)}`,
        tabindex: 0,
        ...pointing(end, span),
      },
      h("path.grid", {
        d: [0, 0.5, 1].map((share) => `M0 ${share * PLOT_HEIGHT}H${PLOT_WIDTH}`).join(""),
      }),
      h("path.area", { d: area }),
      h("path.line", { d: line }),
      time && h("path.pointer", { d: `M${x(time)} 0V${PLOT_HEIGHT}` }),
      pointed !== undefined && h("path.point", { d: `M${point(pointed)}h0` }),
    ),
    h(
      "div.scale.times",
      null,
      [1, 0.5, 0].map((share) => h("span", null, clockTime(end - share * span))),
    ),
  );
}

function pointing(end, span) {
  const at = (time) => change({ pointedAt: time && Math.min(end, Math.max(end - span, time)) });
  const follow = ({ clientX, currentTarget }) => {
    const { right, width } = currentTarget.getBoundingClientRect();
    at(end - span * (right - clientX) / width);
  };
  return {
    onpointermove: follow,
    onpointerdown: follow,
    onpointerleave: () => at(undefined),
    onblur: () => at(undefined),
    onkeydown({ key }) {
      const way = { ArrowLeft: -1, ArrowRight: 1 }[key];
      if (way) at((state.pointedAt ?? end) + way * span / 96);
    },
  };
}
