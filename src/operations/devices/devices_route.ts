/**
 * The route `devices`, which lists the owner's devices, worst first. It works only while it is asked.
 */
import { descriptionsOf } from "../../config/resolve/values.ts";
import type { Settings } from "../../config/settings.ts";
import { HttpError, type HttpResponse } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Actions } from "../actions.ts";
import type { Dashboard } from "../dashboard.ts";
import type { OperationsCall } from "../router.ts";
import { Listing, type Shape, visitAll } from "../v1/listing.ts";
import { BridgeTopics } from "./bridge_topics.ts";
import { Days } from "./days.ts";
import type { DeviceLine } from "./line.ts";
import { ListMaker } from "./list_maker.ts";
import { shownValues, valuesOf } from "./shown_values.ts";

const SHAPE: Shape = {
  texts: ["name"],
  figures: [],
  order: ["rank", "order"],
  size: { name: "limit", most: 1_000 },
};

const ONLY: Readonly<Record<string, (line: DeviceLine) => boolean>> = {
  firing: ({ state }) => state === "firing",
  dead: ({ dead }) => dead !== null,
  low_battery: ({ battery }) => battery.isLow,
};

/** A request waits for its plots until it is this old. The others come with a later answer. */
const PLOTS_MS = 150;

/** What was read is forgotten when nobody has asked for this long. */
const IDLE_MS = 60_000;

const MOST = { topics: 100, alerts: 20, values: 12, valuesOfOne: 200, plots: 200 };

/** Sorts `pump 2` before `pump 10`. */
const orderOf = (name: string) => name.toLowerCase().replace(/\d+/g, (it) => it.padStart(12, "0"));

export class DevicesRoute {
  #work: { maker: ListMaker; days: Days; uncount(): void } | undefined;
  #idle: Timer | undefined;
  readonly #bridges = new BridgeTopics();

  constructor(
    private readonly dashboard: Dashboard,
    private readonly gate: Actions,
    private readonly settings: () => Settings,
  ) {}

  #begin() {
    const { clock, log } = this.dashboard.deps.broker.context;
    const maker = new ListMaker(this.dashboard, this.gate, this.#bridges);
    const uncount = memory.add({
      name: "topic_tree",
      measure: (report) => report(maker.bytes, "broker", "page"),
      drop: () => this.forget(),
    });
    return { maker, days: new Days(clock, log), uncount };
  }

  /** Call it after stored data was deleted. */
  forget(): void {
    this.#idle?.cancel();
    this.#work?.uncount();
    this.#work = undefined;
  }

  async answer(call: OperationsCall): Promise<HttpResponse> {
    const { query } = call.request;
    const { broker: { context: { clock, timers } }, ingest } = this.dashboard.deps;
    const listing = new Listing<{ line: DeviceLine; name: string; rank: number; order: string }>(
      query,
      SHAPE,
      clock,
    );
    const [only, id] = [query.get("only"), query.get("id")];
    if (only !== null && only !== "hidden" && !Object.hasOwn(ONLY, only)) {
      throw new HttpError(400, `only is one of ${Object.keys(ONLY).join(", ")}, hidden`);
    }
    const began = clock.monotonic();
    const work = this.#work ??= this.#begin();
    this.#idle?.cancel();
    this.#idle = timers.after(IDLE_MS, () => this.forget());
    const { lines, gaps, isOfChannels } = await work.maker.list(call, this.settings());
    const counts = { reporting: 0, firing: 0, dead: 0, hazard: 0, low_battery: 0, hidden: 0 };
    await visitAll(lines, clock, (line) => {
      const { name, rank, entry, sources } = line;
      if (entry?.hidden) counts.hidden++;
      else {
        listing.total++;
        if (line.dead === null && line.heardMs > -Infinity) counts.reporting++;
        if (line.hasHazard) counts.hazard++;
        for (const key of ["firing", "dead", "low_battery"] as const) {
          if (ONLY[key](line)) counts[key]++;
        }
      }
      const isWanted = id !== null
        ? line.id === id
        : (only === "hidden") === !!entry?.hidden && ONLY[only!]?.(line) !== false;
      const topics = listing.filters ? sources.map(({ topic }) => topic).join(" ") : "";
      if (isWanted && listing.matches(line, topics)) {
        listing.keep({ line, name, rank, order: orderOf(name) });
      }
    });
    const descriptions = descriptionsOf(this.settings());
    const pace = new Pace(clock);
    const shown = [];
    for (const { line } of await listing.rows()) {
      const values = valuesOf(line, descriptions).slice(0, id ? MOST.valuesOfOne : MOST.values);
      shown.push({ first: values[0], row: rowOf(line, shownValues(line, values)) });
      await pace.yieldIfDue();
    }
    if (query.has("day", "true")) {
      const plotted = shown.slice(0, MOST.plots);
      for (const { first } of plotted) work.days.of(ingest?.(), first);
      const leftMs = began + PLOTS_MS - clock.monotonic();
      if (leftMs > 0) await endsWithin(work.days.queue, leftMs, timers);
      for (const { first, row } of plotted) {
        Object.assign(row.values[0] ?? {}, { day: work.days.of(ingest?.(), first) });
      }
    }
    work.maker.readOn();
    return listing.answerWith(shown.map(({ row }) => row), {
      ...gaps,
      counts,
      only_channels: isOfChannels,
    });
  }
}

function rowOf(line: DeviceLine, values: ReturnType<typeof shownValues>) {
  const { id, name, state, dead, diedMs, entry, battery, heardMs, sources, alerts } = line;
  return {
    id,
    name,
    state,
    dead,
    dead_since: diedMs === undefined ? null : new Date(diedMs),
    hidden: entry?.hidden ?? false,
    low_battery: battery.isLow,
    battery: battery.percent,
    last_heard: heardMs > -Infinity ? new Date(heardMs) : null,
    topics: [...new Set(sources.map(({ topic }) => topic))].slice(0, MOST.topics).sort(),
    alerts: alerts.slice(0, MOST.alerts),
    values,
  };
}
