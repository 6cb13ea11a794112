/**
 * Decides whether the setting that would fix one misfit is offered. It must help most of the recent
 * values, leave those that fit as they are, and let the broker start.
 */
import type { IngestRoute } from "../config/configuration.ts";
import { columnsOf, type IngestTable } from "../config/ingest/table.ts";
import type { IngestStore } from "../storage/contract/ingest.ts";
import type { Advice } from "./misfit_advice.ts";
import { EVERY_ROW } from "./maintenance/removal.ts";

const RECENT_VALUES = 64;

/** These settings only read more values, so they change none that fits already. */
const ONLY_ADDS = /^(decimal|time_zone|columns):/;

const FEW = "Most recent values are not like this one, so change no setting. Check the device.";

/** What became of the last values of one column, or of the last payloads of a table. */
export class RecentValues {
  /** A fitting value stays in the table, however many misfits follow it. */
  anyFitted = false;
  readonly #topics: string[] = [];
  readonly #settings: (string | null)[] = [];
  #next = 0;

  /** @param advice undefined if the value fits */
  add(topic: string, advice: Advice | undefined): void {
    if (advice === undefined) this.anyFitted = true;
    this.#topics[this.#next] = topic;
    this.#settings[this.#next] = advice?.setting ?? null;
    this.#next = (this.#next + 1) % RECENT_VALUES;
  }

  /**
   * @param topic counts only that topic's values. If busier topics have pushed them all out, nothing
   *   speaks against the setting.
   */
  mostNeed(setting: string, topic?: string): boolean {
    const needed = this.#settings.filter((_, i) =>
      topic === undefined || this.#topics[i] === topic
    );
    return needed.length === 0 ||
      2 * needed.filter((each) => each === setting).length > needed.length;
  }
}

/** Returns true if one of the table's last rows has a value in one of these columns. */
export async function hasRecentValue(
  store: IngestStore,
  table: number,
  columns: readonly string[],
): Promise<boolean> {
  const [newest] = (await store.query({ table, conditions: [], limit: 1 })).rows;
  const from = (newest?.id ?? 0) - RECENT_VALUES;
  const { name } = store.tables[table];
  const scan = store.scan({
    ...EVERY_ROW,
    table: name,
    time: "_id",
    from,
    to: from + RECENT_VALUES + 1,
    columns,
  });
  const rows = (await Array.fromAsync(scan)).flat();
  return rows.some(([, , ...cells]) => cells.some((cell) => cell !== null));
}

interface Circumstances {
  readonly table: IngestTable;
  readonly routes: readonly IngestRoute[];
  readonly column: string;
  readonly topic: string;
  readonly recent: RecentValues;
}

/** Returns the advice as it is, or without its setting and with the reason as its `fix`. */
export function offered(advice: Advice, around: Circumstances): Advice {
  const fix = advice.setting === null ? undefined : objection(advice.setting, around);
  return fix === undefined ? advice : { ...advice, fix, setting: null };
}

function objection(setting: string, around: Circumstances): string | undefined {
  const { recent, topic, column } = around;
  // One device of many may need such a setting, so its own values decide.
  if (ONLY_ADDS.test(setting)) return recent.mostNeed(setting, topic) ? undefined : FEW;
  if (!recent.mostNeed(setting)) {
    return recent.anyFitted && recent.mostNeed(setting, topic) ? keepApart(column) : FEW;
  }
  return recent.anyFitted ? keepApart(column) : conflict(setting, around);
}

function keepApart(column: string): string {
  return column === "doc"
    ? "Other payloads fit this table. Give these a route and a table of their own."
    : "Other values fit this column, so leave it as it is. Add a second column for these.";
}

/** Returns why the broker would not start with the setting. */
function conflict(setting: string, { table, routes, column }: Circumstances): string | undefined {
  const [key] = setting.split(":");
  if (key === "payload" || key === "each") {
    const allowed = key === "each" ? [undefined, "cbor", "influx"] : [undefined];
    const isFree = routes.every(({ each, payload, validIf }) =>
      !each && allowed.includes(payload) && !(validIf && setting === "payload: sparkplug")
    );
    return isFree ? undefined : "Compare the route's payload and each with what the device sends.";
  }
  if (key !== "type") return undefined;
  const rollup = table.rollups?.find(({ time, by, values }) =>
    [time, ...by, ...values].includes(column)
  );
  if (rollup) {
    return `The rollup ${rollup.name} needs this column. Add a second one for these values.`;
  }
  const { source } = columnsOf(table).find(({ name }) => name === column)!;
  const hasOptions = "path" in source &&
    (source.decimalComma || source.timeZone || source.format || source.unit);
  return hasOptions
    ? "Check the device, or add a column of another type for these values."
    : undefined;
}
