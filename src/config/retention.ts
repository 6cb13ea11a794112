/** Says how long each channel, table and rollup keeps its data, and whether that is a default. */
import { DEAD_LETTER_SUFFIX } from "../topics/dead_letter.ts";
import { type Block, routesByTable, routesIn, type Settings } from "./settings.ts";
import { tableYieldOf, yieldOf } from "./unwritten_period.ts";
import { writeDuration, writeSize } from "./values/units.ts";

export interface StatedRetention {
  readonly kind: "channel" | "table" | "rollup";
  readonly name: string;
  /** The key that sets the period, such as `retention_period`. */
  readonly key: string;
  /** Undefined if nothing leaves because of its age. */
  readonly periodMs: number | undefined;
  /** True if no period is written at all, so that old data goes when its room is needed. */
  readonly yields: boolean;
  /** True if the period is not written at the channel, table or rollup itself. */
  readonly isDefault: boolean;
  /** The size above which an `append` channel deletes its oldest records. */
  readonly bytes: number | undefined;
  /** All of that in words, such as `keeps rows for 30d (default retention_period)`. */
  readonly says: string;
}

/** Lists the channels by name, each queue followed by its dead letters, and then the tables. */
export function retentionsOf(settings: Settings): StatedRetention[] {
  const providers = settings.block("broker").block("storage").list("providers");
  const stated: StatedRetention[] = [];
  for (const block of settings.list("channels").toSorted((a, b) => a.name < b.name ? -1 : 1)) {
    const provider = providers.find(({ name }) => name === block.text("storage"));
    const lost = provider?.text("type") === "memory" && provider.text("snapshot_dir") === undefined;
    for (const each of ofChannel(block)) {
      stated.push(lost ? { ...each, says: `${each.says}; a stop loses them` } : each);
    }
  }
  for (const [name, own] of routesByTable(routesIn(settings))) {
    const route = own.find((each) => each.settings.get("retention_period")?.written) ?? own[0];
    const table = retention("table", name, "rows", route);
    const { yieldAboveBytes: bytes } = tableYieldOf(route, settings);
    const size = bytes
      ? `, or the table exceeds ${writeSize(bytes)} (default_retention_bytes)`
      : "";
    stated.push({ ...table, says: table.says + size });
    for (const rollup of own.flatMap((each) => each.list("rollups"))) {
      stated.push(retention("rollup", rollup.text("table")!, "rows", rollup));
    }
  }
  return stated;
}

function ofChannel(block: Block): StatedRetention[] {
  const { name } = block;
  const type = block.text("type");
  if (type !== "queue") {
    return [retention("channel", name, type === "latest" ? "values" : "records", block)];
  }
  return [
    retention("channel", name, "unfinished jobs", block, "job_expires_after"),
    retention("channel", name + DEAD_LETTER_SUFFIX, "dead letters", block, "dlq_retention_period"),
  ];
}

function retention(
  kind: StatedRetention["kind"],
  name: string,
  things: string,
  block: Block,
  key = "retention_period",
): StatedRetention {
  const isWritten = (key: string) => block.settings.get(key)?.written === true;
  const source = (key: string) => `(${isWritten(key) ? "" : "default "}${key})`;
  const periodMs = block.number(key);
  const bytesKey = key.replace(/period$/, "bytes");
  const bytes = bytesKey === key ? undefined : block.number(bytesKey);
  const yields = bytesKey !== key && yieldOf(block, key).yieldAfterMs !== undefined;
  const limit = periodMs === undefined ? "with no time limit" : `for ${writeDuration(periodMs)}`;
  const period = yields ? `until their room is needed (no ${key})` : `${limit} ${source(key)}`;
  const size = bytes === undefined ? "" : `, up to ${writeSize(bytes)} ${source(bytesKey)}`;
  const says = `keeps ${things} ${period}${size}`;
  return { kind, name, key, periodMs, yields, isDefault: !isWritten(key), bytes, says };
}
