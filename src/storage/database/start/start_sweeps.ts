import type { Log } from "../../../platform/log/log.ts";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { BROADCAST_LOG, type Hold, type PulledBackPosition } from "../../contract.ts";
import { readerEnded } from "../../sessions/readers.ts";
import { DatabaseAppend } from "../stores/append.ts";
import type { ChannelPosition, StoredHold } from "../requests/messages.ts";
import type { ReadPool } from "../requests/read_pool.ts";
import { STOP_NUMBERS } from "./stop_numbers.ts";
import type { WriteQueue } from "../writes/queue.ts";

const ROWS_PER_DROP = 500;

interface SweepDependencies {
  readonly reads: ReadPool;
  readonly writes: WriteQueue;
  readonly stores: ReadonlyMap<string, unknown>;
}

export async function positionsOfStopNumbers(reads: ReadPool): Promise<ChannelPosition[]> {
  const found: ChannelPosition[] = [];
  for (;;) {
    const after = [STOP_NUMBERS, found.at(-1)?.reader ?? ""] as const;
    const page = await reads.read<ChannelPosition[]>({ op: "sessionPositions", after });
    found.push(...page.filter(({ channel }) => channel === STOP_NUMBERS));
    if (page.at(-1)?.channel !== STOP_NUMBERS) return found;
  }
}

/**
 * Returns the number deleted.
 * @param secure is called at the end if stop numbers were among them
 */
export async function sweepPositions(
  { reads, writes, stores }: SweepDependencies,
  held: (clientId: string) => boolean,
  now: Nanoseconds,
  maxExpiry: number,
  secure: () => Promise<unknown>,
): Promise<number> {
  let dropped = 0;
  let hadNumbers = false;
  let after: readonly [string, string] = ["", ""];
  for (;;) {
    const page = await reads.read<ChannelPosition[]>({ op: "sessionPositions", after });
    if (page.length === 0) break;
    hadNumbers ||= page.some(({ channel }) => channel === STOP_NUMBERS);
    const last = page[page.length - 1];
    after = [last.channel, last.reader];
    // Cursors in the broadcast log are deleted together with their session, not here.
    const ended = page.filter((row) =>
      row.channel === STOP_NUMBERS ||
      row.channel !== BROADCAST_LOG && readerEnded(row, held, now, maxExpiry)
    );
    for (let at = 0; at < ended.length; at += ROWS_PER_DROP) {
      const rows = ended.slice(at, at + ROWS_PER_DROP);
      dropped += await writes.write<number>("maintenance", { op: "dropPositions", rows });
    }
    for (const { channel, reader } of ended) {
      const store = stores.get(channel);
      if (store instanceof DatabaseAppend) store.positions.delete(reader);
    }
  }
  if (hadNumbers) await secure();
  return dropped;
}

export async function recoverHolds(
  { reads, writes, stores }: SweepDependencies,
  keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
): Promise<{ readonly kept: readonly StoredHold[]; readonly abandoned: number }> {
  const kept: StoredHold[] = [];
  let abandoned = 0;
  let after: readonly [string, string, number] = ["", "", 0];
  for (;;) {
    const page = await reads.read<StoredHold[]>({ op: "holds", after });
    if (page.length === 0) return { kept, abandoned };
    const last = page[page.length - 1];
    after = [last.channel, last.clientId, last.packetId];
    const gone: StoredHold[] = [];
    for (const hold of page) {
      if (stores.has(hold.channel) && keep(hold.channel, hold)) kept.push(hold);
      else gone.push(hold);
    }
    for (let at = 0; at < gone.length; at += ROWS_PER_DROP) {
      const rows = gone.slice(at, at + ROWS_PER_DROP);
      abandoned += await writes.write<number>("maintenance", { op: "dropHolds", rows });
    }
  }
}

/**
 * An edited, merged or damaged database can contain positions past the end of their channel, whose
 * consumers would skip new messages.
 */
export async function pullBackPositions(
  stores: Iterable<unknown>,
  log: Log,
): Promise<PulledBackPosition[]> {
  const pulledBack: PulledBackPosition[] = [];
  for (const store of stores) {
    if (!(store instanceof DatabaseAppend) || store.channel === BROADCAST_LOG) continue;
    const { channel } = store;
    const end = store.next();
    for (const [reader, position] of store.positions) {
      if (position <= end) continue;
      log.warn("a position lies past the end of its channel; its reader goes on from the end", {
        channel,
        reader,
        position,
        end,
      });
      const { expiry, lastSeen, filterProgress } = (await store.position(reader))!;
      const emptied = filterProgress && { filterProgress: {} };
      await store.savePosition({ reader, offset: end, expiry, lastSeen, ...emptied }, "departed");
      pulledBack.push({ channel, reader, position, end });
    }
  }
  return pulledBack;
}
