import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { ruleColumn } from "../../config/resolve/alerts.ts";
import { fieldsOf } from "../../config/resolve/fields.ts";
import { descriptionsOf } from "../../config/resolve/values.ts";
import { retentionsOf, type StatedRetention } from "../../config/retention.ts";
import { routesIn, rulesIn, type Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { Buckets, Zone } from "../../platform/time/buckets.ts";

function ingestRoutesOf(settings: Settings) {
  return routesIn(settings).map((route) => (
    {
      filter: route.text("filter")!,
      table: route.text("table")!,
      payload: route.text("payload"),
      storesCleared: route.flag("store_cleared"),
    }
  ));
}

const isSparkplug = ({ payload }: { payload?: string }) => payload === "sparkplug";

export function readsSparkplug(settings: Settings, table: string): boolean {
  return ingestRoutesOf(settings).some((each) => each.table === table && isSparkplug(each));
}

export function retentionFields(settings: Settings) {
  const stated = new Map(retentionsOf(settings).map((each) => [`${each.kind} ${each.name}`, each]));
  return (kind: StatedRetention["kind"], name: string) => {
    const found = stated.get(`${kind} ${name}`);
    if (found === undefined) return null;
    return { period_ms: found.periodMs ?? null, is_default: found.isDefault, says: found.says };
  };
}

/** Returns true if rows of different topics differ in one of the columns `by`. */
function tellsTopicsApart(table: IngestTable, filters: string[], by: readonly string[]): boolean {
  const levels = columnsOf(table).flatMap(({ name, source }) =>
    "level" in source && by.includes(name) ? source.level : []
  );
  return by.includes("_topic") || filters.length === 1 &&
      filters[0].split("/").every((level, i) =>
        level !== "#" && (level !== "+" || levels.includes(i + 1))
      );
}

/** Returns what the plots of a table show beside its rows: its values' descriptions, and its rules. */
function forPlots(table: IngestTable, filters: readonly string[], settings: Settings) {
  return {
    values: descriptionsOf(settings).touching(filters),
    rules: rulesIn(settings).filter((rule) => rule.text("table") === table.name).map((rule) => {
      const { title, topic, devices, above, below, equals, notEquals, silentForMs } = fieldsOf(
        rule,
        "alerts.rules.*",
      );
      const [column, by] = [rule.text("value"), rule.text("by")]
        .map((word) => word && ruleColumn(table, word)?.name);
      return {
        ...{ name: rule.name, title, topic, column, by, devices, above, below, equals },
        not_equals: notEquals,
        is_silence: silentForMs !== undefined,
      };
    }),
  };
}

/**
 * `rows` counts the written rows since startup, and `misfits` the values that did not fit.
 * @param plotted the table that gets the fields for its plots
 */
export function tableRows(
  ingest: Ingest | undefined,
  settings: Settings,
  plotted: string | null,
): object[] {
  const routes = Map.groupBy(ingestRoutesOf(settings), ({ table }) => table);
  const retention = retentionFields(settings);
  return ingest?.store.tables.map((table, i) => {
    const filters = routes.get(table.name)?.map(({ filter }) => filter) ?? [];
    const filling = ingest.store.unreadable?.(table.name) ?? [];
    return {
      table: table.name,
      filters,
      sparkplug: routes.get(table.name)?.some(isSparkplug) || undefined,
      store_cleared: routes.get(table.name)?.some((route) => route.storesCleared) || undefined,
      columns: columnsOf(table).map(({ name, type, source }) => (
        {
          name,
          type,
          ..."level" in source ? { level: source.level } : { path: source.path },
          filling: filling.includes(name) || undefined,
        }
      )),
      rows: ingest.tables[i]?.rows ?? 0,
      misfits: ingest.tables[i]?.report().reduce((sum, { count }) => sum + count, 0) ?? 0,
      retention: retention("table", table.name),
      rollups: (table.rollups ?? []).map(({ name, every, timeZone, time, by, values }) => ({
        table: name,
        every,
        every_ms: new Buckets(every, new Zone(timeZone)).widthMs,
        time_zone: timeZone,
        time,
        by,
        values,
        per_topic: tellsTopicsApart(table, filters, by),
        retention: retention("rollup", name),
      })),
      ...table.name === plotted && forPlots(table, filters, settings),
    };
  }) ?? [];
}
