/**
 * The route `devices`, which lists the owner's devices, worst first. It works only while it is asked.
 */
import { scopesAllow } from "../../auth/scopes.ts";
import type { EditsStore } from "../../config/edits/change.ts";
import { EDITS_KEY, editsFileOf } from "../../config/edits/saved.ts";
import { descriptionsOf } from "../../config/resolve/values.ts";
import type { Settings } from "../../config/settings.ts";
import { HttpError, type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { maySave } from "../access.ts";
import type { Actions } from "../actions.ts";
import type { Dashboard } from "../dashboard.ts";
import type { OperationsCall } from "../router.ts";
import { Listing, type Shape, visitAll } from "../v1/listing.ts";
import { BridgeTopics } from "./bridge_topics.ts";
import { Days } from "./days.ts";
import { savedMarks } from "./history/offer.ts";
import { offerOf } from "./history/request.ts";
import type { DeviceLine } from "./line.ts";
import { CONFIG, ListMaker } from "./list_maker.ts";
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
    private readonly edits: EditsStore | undefined,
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

  /** Returns the caller's list, and a test for the lines that its query chooses. */
  async #choice(call: OperationsCall) {
    const { query } = call.request;
    const { clock, timers } = this.dashboard.deps.broker.context;
    const listing = new Listing<{ line: DeviceLine; name: string; rank: number; order: string }>(
      query,
      SHAPE,
      clock,
    );
    const [only, id] = [query.get("only"), query.get("id")];
    if (only !== null && only !== "hidden" && !Object.hasOwn(ONLY, only)) {
      throw new HttpError(400, `only is one of ${Object.keys(ONLY).join(", ")}, hidden`);
    }
    const work = this.#work ??= this.#begin();
    this.#idle?.cancel();
    this.#idle = timers.after(IDLE_MS, () => this.forget());
    const isChosen = (line: DeviceLine) => {
      const isWanted = id !== null
        ? line.id === id
        : (only === "hidden") === !!line.entry?.hidden && ONLY[only!]?.(line) !== false;
      return isWanted && listing.matches(line, listing.filters ? topicsOf(line).join(" ") : "");
    };
    return { work, listing, isChosen, list: await work.maker.list(call, this.settings()) };
  }

  /** Answers `devices/history`. */
  async offer(call: OperationsCall): Promise<HttpResponse> {
    const { deps, topics } = this.dashboard;
    const settings = this.edits?.written;
    if (!settings || !editsFileOf(settings)) throw new HttpError(404, `saving needs ${EDITS_KEY}`);
    const { caller } = call;
    // The offer changes nothing, and an operator without scopes may read all that it is made of.
    const mayRead = caller !== undefined && (caller.scopes === undefined || maySave(caller));
    if (!mayRead || !topics || !this.gate.isOnFor(caller.name)) {
      throw new HttpError(403, "only a login that may save gets this offer");
    }
    const { work, list, isChosen } = await this.#choice(call);
    work.maker.readOn();
    if (list.lacksMessages) throw new HttpError(503, list.lacksMessages);
    return jsonResponse(200, await offerOf(list, isChosen, settings, topics, deps));
  }

  async answer(call: OperationsCall): Promise<HttpResponse> {
    const { request: { query }, caller } = call;
    const { deps: { broker: { context: { clock, timers } }, ingest }, topics } = this.dashboard;
    const began = clock.monotonic();
    const { work, listing, isChosen, list } = await this.#choice(call);
    const { lines, gaps, isOfChannels } = list;
    const counts = { reporting: 0, firing: 0, dead: 0, hazard: 0, low_battery: 0, hidden: 0 };
    await visitAll(lines, clock, (line) => {
      const { name, rank, entry } = line;
      if (entry?.hidden) counts.hidden++;
      else {
        listing.total++;
        if (line.dead === null && line.heardMs > -Infinity) counts.reporting++;
        if (line.hasHazard) counts.hazard++;
        for (const key of ["firing", "dead", "low_battery"] as const) {
          if (ONLY[key](line)) counts[key]++;
        }
      }
      if (isChosen(line)) listing.keep({ line, name, rank, order: orderOf(name) });
    });
    const descriptions = descriptionsOf(this.settings());
    const mayKnow = topics && !list.lacksMessages && scopesAllow(caller?.scopes, CONFIG);
    const isSaved = mayKnow &&
      savedMarks(this.edits?.written ?? this.settings(), topics, list.announced);
    const pace = new Pace(clock);
    const shown = [];
    for (const { line } of await listing.rows()) {
      const all = valuesOf(line, descriptions);
      const named = all.findLastIndex(({ announced }) => announced) + 1;
      const most = query.has("id") ? Infinity : Math.max(MOST.values, named);
      const values = all.slice(0, Math.min(most, MOST.valuesOfOne));
      const row = rowOf(line, shownValues(line, values), isSaved ? isSaved(line) : null);
      shown.push({ first: values[0], row });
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

/** A device that has not been heard has the topics of its announced values. */
function topicsOf({ sources, devices }: DeviceLine): string[] {
  const known = sources.length > 0 ? sources : devices.flatMap(({ values }) => values);
  return [...new Set(known.map(({ topic }) => topic))];
}

function rowOf(line: DeviceLine, values: ReturnType<typeof shownValues>, saved: boolean | null) {
  const { id, name, state, dead, diedMs, entry, battery, heardMs, devices, alerts } = line;
  return {
    id,
    name,
    state,
    dead,
    dead_since: diedMs === undefined ? null : new Date(diedMs),
    hidden: entry?.hidden ?? false,
    announced: devices.some(({ name }) => name !== undefined),
    saved,
    low_battery: battery.isLow,
    battery: battery.percent,
    last_heard: heardMs > -Infinity ? new Date(heardMs) : null,
    topics: topicsOf(line).slice(0, MOST.topics).sort(),
    alerts: alerts.slice(0, MOST.alerts),
    values,
  };
}
