import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { retentionsOf, type StatedRetention } from "../../config/retention.ts";
import { routesIn, type Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { Buckets, Zone } from "../../platform/time/buckets.ts";

export function ingestRoutesOf(settings: Settings) {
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

/** `rows` counts the written rows since startup, and `misfits` the values that did not fit. */
export function tableRows(ingest: Ingest | undefined, settings: Settings): object[] {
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
    };
  }) ?? [];
}
