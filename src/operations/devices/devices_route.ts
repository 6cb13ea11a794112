/**
 * The route `devices`, which lists the owner's devices, worst first. It works only while it is asked,
 * and shows a caller only the topics, tables and alerts that it can fetch elsewhere.
 */
import { MESSAGES, scopesAllow } from "../../auth/scopes.ts";
import { devicesOf } from "../../config/resolve/devices.ts";
import { descriptionsOf } from "../../config/resolve/values.ts";
import type { Settings } from "../../config/settings.ts";
import { HttpError, type HttpResponse } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import { inSlices } from "../../platform/async/steps.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { memory } from "../../platform/memory/account.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Caller } from "../access.ts";
import type { Actions } from "../actions.ts";
import type { Dashboard } from "../dashboard.ts";
import type { OperationsCall } from "../router.ts";
import { alertsFor } from "../v1/alerts.ts";
import { Listing, type Shape, visitAll } from "../v1/listing.ts";
import { PREVIEW_BYTES } from "../v1/payload.ts";
import { Days } from "./days.ts";
import type { DeviceLine } from "./line.ts";
import { linesOf } from "./lines.ts";
import { mergedSources } from "./merging.ts";
import { shownValues, valuesOf } from "./shown_values.ts";
import { StoredSources } from "./stored_sources.ts";
import { type TimedTopic, TreeSources } from "./tree_sources.ts";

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

/** A request waits this long for stored messages and rows, and then answers with `loading`. */
const WAIT_MS = { forAll: 500, forLastRows: 10_000, forPlots: 150 };

/** What was read is forgotten when nobody has asked for this long. */
const IDLE_MS = 60_000;

/** A list that took longer than this to make is kept for a multiple of its time. */
const KEPT = { fromMs: 50, factor: 5 };

const MOST = { topics: 100, alerts: 20, values: 12, valuesOfOne: 200, plots: 200 };

/** The estimated memory of a stored device, and of each of its values. */
const BYTES = { device: 600, value: 150 };

interface MadeList {
  readonly lines: readonly DeviceLine[];
  readonly gaps: { loading: boolean; overflowed: boolean; unreadable?: object };
}

/** Sorts `pump 2` before `pump 10`. */
const orderOf = (name: string) => name.toLowerCase().replace(/\d+/g, (it) => it.padStart(12, "0"));

export class DevicesRoute {
  #work: ReturnType<DevicesRoute["newWork"]> | undefined;
  #idle: Timer | undefined;
  /** A gateway's Will is known only while it is connected. */
  readonly #ofBridges = new Map<string, string>();

  constructor(
    private readonly dashboard: Dashboard,
    private readonly gate: Actions,
    private readonly settings: () => Settings,
  ) {}

  private newWork() {
    const { clock, log } = this.dashboard.deps.broker.context;
    const stored = new StoredSources(clock);
    const bytes = () =>
      stored.tables.values().flatMap(({ devices }) => devices.values())
        .reduce((sum, { size }) => sum + BYTES.device + size * BYTES.value, 0);
    return {
      stored,
      tree: new TreeSources(clock),
      days: new Days(clock, log),
      /** By the rights of their callers. */
      lists: new Map<string, { list: MadeList; settings: Settings; until: number }>(),
      uncount: memory.add({
        name: "topic_tree",
        measure: (report) => report(bytes(), "broker", "page"),
        drop: () => this.forget(),
      }),
    };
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
    const work = this.#work ??= this.newWork();
    this.#idle?.cancel();
    this.#idle = timers.after(IDLE_MS, () => this.forget());
    const { lines, gaps } = await this.#list(work, call);
    const counts = { reporting: 0, firing: 0, dead: 0, low_battery: 0, hidden: 0 };
    await visitAll(lines, clock, (line) => {
      const { name, rank, entry, sources } = line;
      if (entry?.hidden) counts.hidden++;
      else {
        listing.total++;
        if (line.dead === null && line.heardMs > -Infinity) counts.reporting++;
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
      await endsWithin(work.days.queue, WAIT_MS.forPlots, timers);
      for (const { first, row } of plotted) {
        Object.assign(row.values[0] ?? {}, { day: work.days.of(ingest?.(), first) });
      }
    }
    return listing.answerWith(shown.map(({ row }) => row), { ...gaps, counts });
  }

  async #list(work: ReturnType<DevicesRoute["newWork"]>, { request, caller }: OperationsCall) {
    const { dashboard: { deps, topics }, gate } = this;
    const { clock, timers } = deps.broker.context;
    const seesTopics = topics !== undefined && gate.lookAtTopics(request, caller);
    const rights = JSON.stringify([seesTopics, caller]);
    const settings = this.settings();
    const kept = work.lists.get(rights);
    if (kept?.settings === settings && clock.monotonic() < kept.until) return kept.list;
    work.stored.refresh(deps.ingest?.(), settings);
    const tables = work.stored.tables.filter(({ layout }) =>
      scopesAllow(caller?.scopes, `/v1/operations/ingest/${layout.table}`)
    );
    const reading = Promise.all([seesTopics && topics.load(), tables[0] && work.stored.round]);
    await endsWithin(reading, WAIT_MS.forAll, timers);
    if (tables.some(({ isScanned }) => !isScanned)) {
      await endsWithin(work.stored.scanned, WAIT_MS.forLastRows, timers);
    }
    const began = clock.monotonic();
    const failures = [...work.stored.failures]
      .filter(([name]) => tables.some(({ layout }) => layout.table === name));
    const gaps = {
      loading: seesTopics && topics.isLoading || tables.some((it) => work.stored.isLoading(it)),
      overflowed: seesTopics && topics.overflowed || tables.some((it) => it.overflowed),
      unreadable: failures.length > 0 ? Object.fromEntries(failures) : undefined,
    };
    const messages = seesTopics ? await this.#messages(work.tree, caller) : [];
    const lines = await inSlices(linesOf({
      sources: await mergedSources(tables, messages, deps.broker.routes, new Pace(clock)),
      alerts: alertsFor(deps.alerts?.(), caller).filter(({ table, topic }) => table && topic),
      entries: devicesOf(settings),
      listsUnheard: scopesAllow(caller?.scopes, "/v1/operations/config"),
      descriptions: descriptionsOf(settings),
      ofBridges: this.#statusTopicsOfBridges(),
      nowMs: toMilliseconds(clock.wall()),
    }));
    const list = { lines, gaps };
    const tookMs = clock.monotonic() - began;
    if (tookMs > KEPT.fromMs && !gaps.loading) {
      work.lists.set(rights, { list, settings, until: clock.monotonic() + KEPT.factor * tookMs });
    }
    return list;
  }

  async #messages(tree: TreeSources, caller: Caller | undefined) {
    const topics: TimedTopic[] = [];
    await this.dashboard.topics!.visitLast((seen, atMs) => {
      if (caller?.reads?.(seen.topic) !== false) topics.push([seen, atMs]);
    });
    return tree.of(topics, this.gate.showsTopics(caller, MESSAGES) ? Infinity : PREVIEW_BYTES);
  }

  #statusTopicsOfBridges(): Set<string> {
    const { peers, sessions } = this.dashboard.deps.broker;
    const known = new Map(this.#ofBridges);
    this.#ofBridges.clear();
    for (const { note: { clientId } } of peers.gateways.values()) {
      const topic = sessions.get(clientId)?.will.armed?.topic ?? known.get(clientId);
      if (topic !== undefined) this.#ofBridges.set(clientId, topic);
    }
    return new Set(this.#ofBridges.values());
  }
}

function rowOf(line: DeviceLine, values: ReturnType<typeof shownValues>) {
  const { id, name, state, dead, entry, battery, heardMs, sources, alerts } = line;
  return {
    id,
    name,
    state,
    dead,
    hidden: entry?.hidden ?? false,
    low_battery: battery.isLow,
    battery: battery.percent,
    last_heard: heardMs > -Infinity ? new Date(heardMs) : null,
    topics: [...new Set(sources.map(({ topic }) => topic))].slice(0, MOST.topics).sort(),
    alerts: alerts.slice(0, MOST.alerts),
    values,
  };
}
