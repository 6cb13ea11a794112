/** Computes the small plots of the last day, one after another, and keeps them for some minutes. */
import type { Ingest } from "../../ingest/ingest.ts";
import { QueryLimitExceeded } from "../../ingest/queries/query.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { shownNumber } from "../../topics/descriptions.ts";
import { tableWithKeys } from "../tables/keys.ts";
import { BadParameter, readTableQuery } from "../tables/parameters.ts";
import { soundsLikeRest } from "../topics/measurements.ts";
import { isStateValue, numberOf, type PayloadValue } from "../topics/values.ts";
import type { LineValue } from "./shown_values.ts";

const HOUR_MS = 3_600_000;

/** Hours can come from a rollup. The last one has only begun. */
const HOURS = 24;

const FRESH_MS = 300_000;
const MOST_KEPT = 1_000;

const EXPECTED = [StorageFailure, QueryLimitExceeded, BadParameter];

type Day = (number | null)[];

export class Days {
  readonly #kept = new Map<string, { at: number; day?: Day }>();
  /** Settles when the plots that were asked for are there. */
  queue: Promise<void> = Promise.resolve();

  constructor(private readonly clock: Clock, private readonly log: Log) {}

  /** Returns what is known of a value's day, and asks for it if that is old. */
  of(ingest: Ingest | undefined, value: LineValue | undefined): Day | undefined {
    const { source, last, about } = value ?? {};
    if (!ingest || !last?.place) return undefined;
    const key = JSON.stringify([last.place, source!.topic, source!.by]);
    const kept = this.#kept.getOrInsertComputed(key, () => ({ at: -Infinity }));
    if (this.#kept.size > MOST_KEPT) this.#kept.delete(this.#kept.keys().next().value!);
    if (this.clock.monotonic() - kept.at > FRESH_MS) {
      kept.at = this.clock.monotonic();
      this.queue = this.queue.then(async () => {
        if (this.#kept.has(key)) kept.day = await this.#read(ingest, value!);
      }).catch((error) => {
        // The line goes without its plot. The device's large plot says what is wrong.
        if (EXPECTED.some((kind) => error instanceof kind)) return;
        this.log.error("a device's plot has failed", { error: errorText(error) });
      });
    }
    const scaled = isStateValue(last.value ?? 0) ? undefined : about;
    return kept.day?.map((raw) => raw === null ? null : shownNumber(scaled, raw));
  }

  async #read({ store, queries }: Ingest, { source, last }: LineValue): Promise<Day | undefined> {
    const { table, column } = last.place!;
    const place = store.tables.findIndex(({ name }) => name === table);
    if (place < 0) return undefined;
    const nowMs = toMilliseconds(this.clock.wall());
    const from = (Math.floor(nowMs / HOUR_MS) + 1 - HOURS) * HOUR_MS;
    const isState = isStateValue(last.value ?? 0);
    const kind = isState ? "changes" : "series";
    const parameters = new URLSearchParams([
      ["topic", source.topic],
      ["values", column],
      ["from", new Date(from).toISOString()],
      ...isState ? [] : [["every", "1h"], ["figures", "avg,last"]],
      ...Object.entries(source.by ?? {}).flatMap(([name, cell]) =>
        cell === null ? [] : [[`${name}.eq`, `${cell}`]]
      ),
    ]);
    const { table: keyed, keys } = await tableWithKeys(store, place, kind, parameters);
    const query = { ...readTableQuery(kind, place, keyed, parameters, nowMs), keys };
    using answer = await queries.ask(query, () => {});
    const rows = (await Array.fromAsync(answer.batches)).flat().sort((a, b) => a[0] - b[0]);
    const hours = Map.groupBy(rows, ([at]) => Math.max(0, Math.floor((at - from) / HOUR_MS)));
    // A value holds until the next one, and after the last one unless the device has fallen silent.
    const endMs = source.atMs! + (source.silentAfterMs ?? Infinity) < nowMs ? last.atMs : nowMs;
    // An hour shows that a door was open, however briefly, and open may be `false`.
    const leadOfTrueMs = rows.reduce(
      (sum, row, i) =>
        sum + (levelOf(row.at(-1)) ? 1 : -1) * ((rows[i + 1]?.[0] ?? nowMs) - row[0]),
      0,
    );
    const rarest = leadOfTrueMs > 0 ? Math.min : Math.max;
    let held = rows.length === 0 ? levelOf(last.value) : null;
    return Array.from({ length: HOURS }, (_, hour) => {
      const own = hours.get(hour) ?? [];
      const levels = isState
        ? [held, ...own.map((row) => levelOf(row.at(-1)))].filter((each) => each !== null)
        : [own[0]?.at(-2) ?? held].filter((each) => typeof each === "number");
      held = levelOf(own.at(-1)?.at(-1)) ?? held;
      return levels.length === 0 || from + hour * HOUR_MS > endMs ? null : rarest(...levels);
    });
  }
}

/** A word counts as 1 unless it says that the device is at rest. */
function levelOf(value: PayloadValue | null = null): number | null {
  return value === null ? null : numberOf(value) ?? Number(!soundsLikeRest(`${value}`));
}
