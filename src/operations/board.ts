/** The figures of the page: a survey that all who ask within a second share, and their history. */
import type { Broker } from "../broker/broker.ts";
import type { Configuration } from "../config/configuration.ts";
import { Pace } from "../platform/pace.ts";
import type { Provider } from "../storage/contract.ts";
import { Disks } from "./history/disks.ts";
import { History, type Reading } from "./history/history.ts";
import { type Survey, Surveyor } from "./survey.ts";
import { channelRow, owed, providerRow, totalsBody } from "./v1/overview.ts";
import type { AmqpView, BridgeRow } from "./views.ts";
import { TopicsRoute } from "./topics/route.ts";

const FRESH_MS = 1_000;

/** Bridges, groups and providers that have plots of their own. */
const MOST_PLOTTED = 12;

export interface BoardParts {
  readonly broker: Broker;
  readonly configuration: Configuration;
  /** Undefined where AMQP is not configured. */
  readonly amqp?: AmqpView;
  /** Undefined where there is no bridge. */
  readonly bridges?: () => readonly BridgeRow[];
}

export class Board {
  readonly surveyor: Surveyor;
  readonly history: History;
  /** Without actions nobody may see payloads, so none is copied. */
  readonly topics: TopicsRoute | undefined;
  readonly #disks: Disks;
  #survey: Promise<Survey> | undefined;
  #surveyedAt = 0;
  /** Rates are measured against it. */
  #before: Survey | undefined;
  #rates = new Map<string, number>();

  constructor(readonly parts: BoardParts) {
    const { broker, configuration } = parts;
    this.surveyor = new Surveyor(broker, configuration);
    this.topics = configuration.operations?.actions ? new TopicsRoute(broker) : undefined;
    this.#disks = new Disks(configuration);
    this.history = new History(broker.context, this.#mostLasting(), () => {
      this.changed();
      return this.reading();
    });
  }

  #mostLasting(): Provider {
    const { broker: { providers }, configuration } = this.parts;
    const all = [providers.get(configuration.session.storage)!, ...providers.values()];
    return all.find(({ kind }) => kind !== "memory") ??
      all.find(({ name }) => this.#disks.folderOf(name) !== undefined) ?? all[0];
  }

  /** The next survey is a new one. */
  changed(): void {
    this.#survey = undefined;
  }

  survey(): Promise<Survey> {
    const { clock } = this.parts.broker.context;
    if (this.#survey === undefined || clock.monotonic() - this.#surveyedAt >= FRESH_MS) {
      this.#surveyedAt = clock.monotonic();
      this.#survey = this.surveyor.survey(new Pace(clock)).then((survey) => this.#measure(survey));
    }
    return this.#survey;
  }

  #measure(survey: Survey): Survey {
    const before = this.#before ??= survey;
    const ms = survey.takenAt - before.takenAt;
    if (ms < FRESH_MS) return survey;
    survey.channels.forEach(({ name, published }, i) => {
      this.#rates.set(name, 1_000 * (published - before.channels[i].published) / ms);
    });
    return this.#before = survey;
  }

  async channels(onlyQueues: boolean): Promise<object[]> {
    return (await this.survey()).channels.filter(({ type }) => !onlyQueues || type === "queue").map(
      (
        channel,
      ) =>
        Object.assign(channelRow(channel), {
          per_second: this.#rates.get(channel.name) ?? null,
          ...channel.type === "queue" &&
            { records: channel.depth, open_dead_letters: channel.openLetters },
        }),
    );
  }

  providers() {
    return this.surveyor.providers().map((provider) => {
      const disk = this.#disks.of(provider.name);
      return { ...providerRow(provider), disk_free: disk?.free, disk_size: disk?.size };
    });
  }

  async reading(): Promise<Reading> {
    const { broker, amqp } = this.parts;
    const survey = await this.survey();
    const { sessions, channels } = survey;
    const totals = totalsBody(survey.counters);
    const queues = channels.filter((channel) => channel.type === "queue");
    const logs = channels.filter((channel) => channel.type === "append");
    return {
      takenAt: survey.takenAt,
      counters: {
        publishes: totals.publishes_received + (amqp?.counters.published ?? 0),
        deliveries: totals.deliveries_sent,
        bytes_in: totals.bytes_received,
        bytes_out: totals.bytes_sent,
        refused: broker.context.counters.recentRefusals.total,
        dropped: totals.deliveries_dropped,
      },
      gauges: {
        connected: sessions.connected.v5 + sessions.connected.v311 +
          (amqp?.counters.connections ?? 0),
        away: sessions.offline,
        queued: sessions.queuedMessages,
        behind: logs.reduce((most, log) => Math.max(most, owed(log)), 0),
        jobs: queues.reduce((sum, { depth }) => sum + depth, 0),
        dead_letters: queues.reduce((sum, { openLetters }) => sum + openLetters, 0),
        ...amqp && { amqp_ready: [...amqp.queues()].reduce((sum, { ready }) => sum + ready, 0) },
        memory: Deno.memoryUsage().rss,
        ...this.#byName(survey),
      },
    };
  }

  #byName({ groups }: Survey): Record<string, number> {
    const gauges: Record<string, number> = {};
    for (const { provider, bytes, disk_free } of this.providers().slice(0, MOST_PLOTTED)) {
      gauges[`stored:${provider}`] = bytes;
      if (disk_free !== undefined) gauges[`disk_free:${provider}`] = disk_free;
    }
    const bridges = (this.parts.bridges?.() ?? []).toSorted((a, b) =>
      b.lag_records - a.lag_records
    );
    for (const { name, lag_records, connected } of bridges.slice(0, MOST_PLOTTED)) {
      gauges[`bridge_lag:${name}`] = lag_records;
      gauges[`bridge_up:${name}`] = Number(connected);
    }
    const byGroup = Map.groupBy(groups.groups, ({ group }) => group.slice(0, 64));
    for (const [name, rows] of byGroup.entries().take(MOST_PLOTTED)) {
      gauges[`group_lag:${name}`] = rows.reduce((sum, row) => sum + row.lag_records, 0);
    }
    return gauges;
  }
}
