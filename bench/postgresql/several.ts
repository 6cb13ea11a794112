/** A prototype of the hot path of several brokers: writers of one channel, and a follower that is notified. */
import assert from "node:assert/strict";
import postgres from "postgres";
import { Serial } from "../../src/platform/serial.ts";
import { rowsOf } from "../../src/storage/postgresql/statement.ts";
import { appendRecords } from "../../src/storage/postgresql/writes/publishes.ts";
import type { Server } from "../../tests/interop/postgresql/support/server.ts";
import { openProvider } from "../../tests/interop/postgresql/support/subject.ts";
import { whole } from "../support/measure.ts";
import { groupOf, repeated } from "./bare.ts";

const GROUP = 256;

export async function several(server: Server, ms: number): Promise<string[][]> {
  await using opened = await openProvider(server);
  const [follower, ...writers] = await Promise.all(
    Array.from({ length: 5 }, () => server.session(opened.schema)),
  );
  await follower.set({ enable_seqscan: "off" });
  let seen = 0;
  let arrived = () => {};
  const reads = new Serial();
  const follow = () =>
    reads.run(async () => {
      const select =
        `SELECT "offset", topic, payload FROM records WHERE channel = 'events' AND "offset" > $1 ORDER BY 1`;
      for (const [offset] of await rowsOf(follower, select, seen)) assert.equal(offset, ++seen);
      arrived();
    });
  const listener = postgres(server.url);
  await listener.listen("events", follow);
  const [one, many] = [groupOf(1), groupOf(GROUP)];
  const write = (writer: typeof follower, rows = many) =>
    writer.run([appendRecords("events", rows), ["NOTIFY events"]]);
  const lone = await repeated(
    ms,
    () => Promise.all([new Promise<void>((resolve) => arrived = resolve), write(writers[0], one)]),
  );
  const figures = [["from a lone write to the follower, p50", `${whole(lone.p50)} us`]];
  for (const count of [1, 2, 4]) {
    const [before, began] = [seen, performance.now()];
    await Promise.all(writers.slice(0, count).map((writer) => repeated(ms, () => write(writer))));
    await follow();
    figures.push([
      `records a second at the follower, ${count} writing`,
      whole(1000 * (seen - before) / (performance.now() - began)),
    ]);
  }
  await listener.end();
  await reads.ended();
  for (const session of [follower, ...writers]) await session.end();
  return figures;
}
