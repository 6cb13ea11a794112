/** Warns at a reload of what lower limits delete from the channels. It also sees those in memory. */
import type { Context } from "../../broker/context.ts";
import type { Configuration } from "../../config/configuration.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { errorText } from "../../platform/log/log.ts";
import {
  datedFrom,
  fromMilliseconds,
  type Nanoseconds,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import type { LatestStore } from "../../storage/contract.ts";
import type { AnyStore } from "../../storage/opening/unconfigured.ts";
import type { Message } from "../../storage/record.ts";
import {
  expiresByAge,
  limitedStores,
  lossByAge,
  lossBySize,
  oldestOf,
} from "../dry_run/channel_losses.ts";
import { withWait } from "../dry_run/losses.ts";

/** A database that does not answer must not hold up a reload. */
const READ_WAIT_MS = 5_000;

/** Call it before `now` applies. A failure is logged. */
export async function warnOfRetention(
  stores: readonly AnyStore[],
  running: Configuration,
  now: Configuration,
  { clock, log }: Context,
): Promise<void> {
  const byName = new Map(stores.map((store) => [store.channel, store]));
  const earlier = new Map(limitedStores(running).map((each) => [each.name, each]));
  const compare = async () => {
    for (const limited of limitedStores(now)) {
      const { name, type, periodMs = Infinity, bytes = Infinity } = limited;
      const store = byName.get(name);
      if (store?.kind !== type) continue;
      const before = earlier.get(name);
      const warn = (says: string) =>
        log.warn("the configuration takes messages out of a channel", {
          channel: name,
          how: withWait(says, now, type !== "queue"),
        });
      if (periodMs < (before?.periodMs ?? Infinity)) {
        const wall = clock.wall();
        const oldest = store.kind === "latest"
          ? await oldestExpired(store, wall, periodMs)
          : await oldestOf(limited, firstToExpire(store, wall), wall);
        if (oldest < toMilliseconds(wall) - periodMs) warn(lossByAge(limited, oldest));
      }
      if (store.kind === "append" && bytes < Math.min(store.bytes(), before?.bytes ?? Infinity)) {
        warn(lossBySize(limited, store.bytes()));
      }
    }
  };
  const failed = (error: string) =>
    log.warn("the stored channels were not compared with the file", { error });
  const compared = compare().catch((error) => failed(errorText(error)));
  if (!await endsWithin(compared, READ_WAIT_MS)) failed("the storage has not answered in time");
}

/** Returns a Unix time in ms, or Infinity. A trim that spares all reads the times without payloads. */
async function oldestExpired(
  store: LatestStore,
  now: Nanoseconds,
  periodMs: number,
): Promise<number> {
  let oldest = Infinity;
  const before = now - fromMilliseconds(periodMs);
  if (before <= 0n) return oldest;
  await store.trim(before, 0n, (_offset, at, topic) => {
    if (expiresByAge(store.channel, topic, at, now)) oldest = Math.min(oldest, toMilliseconds(at));
    return true;
  });
  return oldest;
}

/** Yields the first dated record, or the first job. */
async function* firstToExpire(
  store: Exclude<AnyStore, LatestStore>,
  now: Nanoseconds,
): AsyncIterable<Message> {
  if (store.kind === "queue") return yield* (await store.read(0, 1, 1)).map((job) => job.message);
  const page = await store.readFrom((await store.firstAtOrAfter(datedFrom(now))).offset, 1, 1);
  if (!page.belowFloor) yield* page.records.map(({ message }) => message);
}
