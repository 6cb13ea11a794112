/** Makes a caller's list from the topics, tables and alerts that it can fetch elsewhere. */
import { MESSAGES, scopesAllow } from "../../auth/scopes.ts";
import { devicesOf } from "../../config/resolve/devices.ts";
import { descriptionsOf } from "../../config/resolve/values.ts";
import type { Settings } from "../../config/settings.ts";
import { Pace } from "../../platform/async/pace.ts";
import { inSlices } from "../../platform/async/steps.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { errorText } from "../../platform/log/log.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Actions } from "../actions.ts";
import type { Dashboard } from "../dashboard.ts";
import type { OperationsCall } from "../router.ts";
import { alertsFor } from "../v1/alerts.ts";
import { PREVIEW_BYTES } from "../v1/payload.ts";
import { DeviceIndex } from "./announced/device_index.ts";
import { AnnouncementReader, type TopicRights } from "./announced/reader.ts";
import type { BridgeTopics } from "./bridge_topics.ts";
import type { DeviceLine } from "./line.ts";
import { linesOf } from "./lines.ts";
import { mergedSources } from "./merging.ts";
import { StoredSources } from "./stored_sources.ts";
import { type TimedTopic, TreeSources } from "./tree_sources.ts";

/** A request waits this long for what is stored, and then answers with `loading`. */
const LONGEST_WAIT_MS = 5_000;

/** If more bytes of announcements are unread, the lines come first, and their names with a later answer. */
const MOST_AWAITED_BYTES = 4 * 1024 * 1024;

/** The recent rows of more devices are read after the answer, so that a large site's comes soon. */
const MOST_AWAITED = 200;

/** A list that took longer than `fromMs` to make is kept for a multiple of its time. */
const KEPT = { fromMs: 100, factor: 3 };

/**
 * A large list makes much garbage. If the event loop has no idle time to collect it in, publishers
 * wait for 100 ms and more. So only the first list, which the user waits for, is made at full speed.
 */
const GENTLY = { stretchMs: 4, pauseMs: 5 };

/** The estimated memory of a stored device, and of each of its values. */
const BYTES = { device: 600, value: 150 };

export const CONFIG = "/v1/operations/config";

export interface MadeList {
  readonly lines: readonly DeviceLine[];
  readonly announced: DeviceIndex;
  /** Says why messages or announcements may be missing. */
  readonly lacksMessages: string | undefined;
  /** True if all lines are only topics of channels, whose records may as well be invoices. */
  readonly isOfChannels: boolean;
  readonly gaps: { loading: boolean; overflowed: boolean; unreadable?: Record<string, string> };
}

export class ListMaker {
  readonly #stored: StoredSources;
  readonly #tree: TreeSources;
  readonly #announcements: AnnouncementReader | undefined;
  #isFirst = true;
  /** By their callers. */
  readonly #kept = new Map<string, { list: MadeList; settings: Settings; until: number }>();

  constructor(
    private readonly dashboard: Dashboard,
    private readonly gate: Actions,
    private readonly bridges: BridgeTopics,
  ) {
    const { clock } = dashboard.deps.broker.context;
    this.#stored = new StoredSources(clock);
    this.#tree = new TreeSources(clock);
    const { deps, topics } = dashboard;
    this.#announcements = topics && new AnnouncementReader(deps.broker, topics);
  }

  get bytes(): number {
    return this.#stored.tables.values().flatMap(({ devices }) => devices.values())
      .reduce(
        (sum, { size }) => sum + BYTES.device + size * BYTES.value,
        this.#announcements?.bytes ?? 0,
      );
  }

  /** Reads in the background what the last list has not waited for. */
  readOn(): void {
    void this.#stored.readRecent();
    void this.#announcements?.readOn();
  }

  async list({ request, caller }: OperationsCall, settings: Settings): Promise<MadeList> {
    const { deps, topics } = this.dashboard;
    const { clock } = deps.broker.context;
    const seesTopics = topics !== undefined && this.gate.lookAtTopics(request, caller);
    const key = JSON.stringify([seesTopics, caller]);
    const kept = this.#kept.get(key);
    if (kept?.settings === settings && clock.monotonic() < kept.until) return kept.list;
    this.#stored.configure(deps.ingest?.(), settings);
    const tables = this.#stored.tables.filter(({ layout }) =>
      scopesAllow(caller?.scopes, `/v1/operations/ingest/${layout.table}`)
    );
    const longest = this.gate.showsTopics(caller, MESSAGES) ? Infinity : PREVIEW_BYTES;
    const reads = caller?.reads;
    const rights = seesTopics ? { key, reads, source: reads && settings, longest } : undefined;
    const { announced, lacksMessages, gaps } = await this.#read(rights, tables);
    const began = clock.monotonic();
    const messages = rights ? await this.#messages(rights) : [];
    const pace = this.#isFirst
      ? new Pace(clock)
      : new Pace(clock, GENTLY.stretchMs, GENTLY.pauseMs);
    this.#isFirst = false;
    const steps = linesOf({
      sources: await mergedSources(tables, messages, deps.broker.routes, pace),
      alerts: alertsFor(deps.alerts?.(), caller).filter(({ table, topic }) => table && topic),
      entries: devicesOf(settings),
      listsUnheard: scopesAllow(caller?.scopes, CONFIG),
      descriptions: descriptionsOf(settings),
      announced,
      ofBridges: this.bridges.of(deps.broker),
      nowMs: toMilliseconds(clock.wall()),
    });
    const lines = await inSlices(steps, pace);
    const isOfChannels = tables.length === 0 && lines.length > 0 &&
      lines.every(({ sources }) => sources.some(({ topic }) => deps.broker.routes.holder(topic)));
    const list = { lines, announced, lacksMessages, gaps, isOfChannels };
    const tookMs = clock.monotonic() - began;
    if (tookMs > KEPT.fromMs) {
      this.#kept.set(key, { list, settings, until: clock.monotonic() + KEPT.factor * tookMs });
    }
    return list;
  }

  /**
   * Brings the tree, the announcements and the tables up to date, and says what is still missing.
   * @param rights undefined for a caller who sees no topics
   */
  async #read(
    rights: TopicRights | undefined,
    tables: StoredSources["tables"],
  ): Promise<Pick<MadeList, "announced" | "lacksMessages" | "gaps">> {
    const { deps, topics } = this.dashboard;
    const stored = this.#stored;
    const unreadable: Record<string, string> = {};
    const note = (error: unknown) => void (unreadable[""] = errorText(error));
    let announced: DeviceIndex | undefined;
    const readRows = async () => {
      await stored.scan();
      if (stored.unread <= MOST_AWAITED) await stored.readRecent();
    };
    const readMessages = async (rights: TopicRights) => {
      await topics!.loadMessages();
      const reader = this.#announcements!;
      const isQuick = await reader.look() <= MOST_AWAITED_BYTES;
      if (isQuick) announced = await reader.devices(rights, note);
      // The first scan keeps a thread of the storage busy, so the messages are parsed meanwhile.
      if (tables.some(({ isScanned }) => !isScanned)) await this.#messages(rights);
    };
    const reading = Promise.all([
      rights && readMessages(rights).catch(note),
      tables.length > 0 && readRows(),
    ]);
    const isRead = await endsWithin(reading, LONGEST_WAIT_MS, deps.broker.context.timers);
    for (const { layout: { table } } of tables) {
      if (stored.failures.has(table)) unreadable[table] = stored.failures.get(table)!;
    }
    const lacksNames = rights !== undefined && announced === undefined && !unreadable[""];
    return {
      announced: announced ?? (rights && this.#announcements!.known(rights)) ?? new DeviceIndex(),
      lacksMessages: rights === undefined
        ? "you may not see the topics"
        : lacksNames
        ? "the announcements are still being read"
        : unreadable[""],
      gaps: {
        loading: !isRead || lacksNames || tables.some((table) => stored.isLoading(table)),
        overflowed: rights !== undefined && topics!.overflowed ||
          tables.some((table) => table.overflowed),
        unreadable: Object.keys(unreadable).length > 0 ? unreadable : undefined,
      },
    };
  }

  async #messages({ reads, longest }: TopicRights) {
    const topics: TimedTopic[] = [];
    await this.dashboard.topics!.visitKnown((seen, atMs) => {
      if (reads?.(seen.topic) !== false) topics.push([seen, atMs]);
    });
    return this.#tree.of(topics, longest);
  }
}
