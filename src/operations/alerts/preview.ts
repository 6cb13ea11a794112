/** The route `ingest/<table>/alert-preview`, whose parameters are the keys of a rule. */
import type { Alerts } from "../../alerts/alerts.ts";
import { judgeDraft, type PreviewSources } from "../../alerts/preview/judge.ts";
import { deviceKey } from "../../alerts/readings.ts";
import { RunningTime } from "../../alerts/running_time.ts";
import { CONDITION_KEYS } from "../../config/checks/alerts.ts";
import { draftRule } from "../../config/edits/draft_rule.ts";
import type { IngestTable } from "../../config/ingest/table.ts";
import type { Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { Pace } from "../../platform/async/pace.ts";
import { reserveForAnswer } from "../answer_memory.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { BadParameter } from "../tables/parameters.ts";
import type { RulePreview } from "./answers.ts";
import { deviceChoices } from "./choices.ts";
import { sampleOf } from "./sample.ts";
import { lastMessagesAsRows, retainedRowsFor, type VisibleMessages } from "./unstored_rows.ts";

const MOST_LISTED = 100;
const WORK_BYTES = 8 * 1024 * 1024;

interface PreviewDependencies {
  readonly ingest: Ingest;
  readonly settings: Settings;
  readonly alerts: Alerts | undefined;
  readonly clock: Clock;
}

/** @throws BadParameter, StorageFailure */
export async function previewRule(
  table: IngestTable,
  query: URLSearchParams,
  { ingest, settings, alerts, clock }: PreviewDependencies,
  { mayRead, visitLast }: VisibleMessages,
): Promise<RulePreview> {
  const began = clock.monotonic();
  const keys = new Map<string, string | string[]>(query).set("table", table.name);
  if (query.has("devices")) keys.set("devices", query.getAll("devices"));
  const wantsLast = keys.get("last_messages") === "true" && keys.delete("last_messages");
  const withRetained = keys.get("retained") === "true" && keys.delete("retained");
  const isJudged = CONDITION_KEYS.some((key) => keys.has(key));
  // Until the form has a condition, one that passes over no reading finds the devices.
  if (!isJudged && keys.has("value")) keys.set("not_equals", "0");
  else if (!isJudged) keys.set("silent_for", "1h");
  const rule = draftRule(keys, settings);
  if ("fault" in rule) throw new BadParameter(rule.fault);
  const reservation = reserveForAnswer(WORK_BYTES);
  try {
    const retained = await retainedRowsFor(rule, ingest, withRetained ? mayRead : undefined);
    const pace = new Pace(clock);
    const sources: PreviewSources = {
      store: ingest.store,
      unstored: retained.rows,
      wills: await ingest.wills?.located(table),
      time: alerts?.time ?? new RunningTime(clock),
      isDismissed: (device) => alerts?.tables.isDismissed(table.name, device) ?? false,
    };
    const stored = await judgeDraft(rule, sources);
    const hasRows = stored.topics.length > 0;
    const last = wantsLast && !hasRows && stored.isComplete && rule.condition.kind !== "silence"
      ? await lastMessagesAsRows(rule, ingest, visitLast, pace)
      : undefined;
    const { rows: unstored, isCut } = last ?? retained;
    const read = { ...sources, unstored };
    const judged = last ? await judgeDraft(rule, read) : stored;
    const { devices, topics, isComplete } = judged;
    const ofAll = rule.devices ? await judgeDraft({ ...rule, devices: undefined }, read) : judged;
    const listed = devices.map(({ topic, by, value, receivedAt, holds, dismissed }) => ({
      topic,
      by,
      value: value ?? null,
      received_at: receivedAt === undefined ? null : new Date(receivedAt).toISOString(),
      meets: isJudged ? holds : null,
      dismissed,
    })).sort((a, b) => Number(b.meets) - Number(a.meets) || (deviceKey(a) < deviceKey(b) ? -1 : 1));
    return {
      devices: listed.slice(0, MOST_LISTED),
      total: listed.length,
      meeting: listed.filter(({ meets }) => meets).length,
      has_rows: hasRows,
      complete: isComplete && !isCut,
      choices: rule.by && deviceChoices(ofAll.devices, ofAll.countOf),
      unheard: rule.devices?.filter((name) =>
        !listed.some(({ by, received_at }) => by === name && received_at)
      ),
      ...await sampleOf(read.store, rule, topics, pace, unstored),
      took_ms: Math.round(clock.monotonic() - began),
    };
  } finally {
    reservation.release();
  }
}
