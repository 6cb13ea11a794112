/** Scenes in which two sizes grow together. A cost that is their product shows only here. */
import assert from "node:assert/strict";
import { left, subscribed } from "../../tests/support/clients.ts";
import { processorSeconds } from "../support/measure.ts";
import { fill, forEach, kept } from "../support/traffic.ts";
import type { Scene } from "./scene.ts";

const MESSAGES_EACH = 10;

/** The processor time that a start with 10,000 sessions and 100,000 messages may take. */
const MOST_START_SECONDS = 5;

/** Offline sessions and their waiting messages. Every tenth session has a shared subscription. */
export const sleepers: Scene = {
  name: "sleepers",
  sizes: [100, 1_000, 10_000],
  shortSizes: [20, 1_000],
  providers: ["sqlite"],
  config: () => ({}),
  async grow(broker, from, to) {
    await forEach(from, to, async (i) => {
      const client = await kept(broker.port, `sleeper-${i}`);
      await subscribed(client, `${i % 10 === 0 ? `$share/g${i}/` : ""}fleet/${i}/command/#`);
      await left(client);
    });
    const topic = (i: number) => `fleet/${Math.floor(i / MESSAGES_EACH)}/command/go`;
    await fill(broker.port, from * MESSAGES_EACH, to * MESSAGES_EACH, topic);
    await broker.stop();
    await broker.startAgain();
  },
  rows: {
    "a session with ten waiting messages, at a start"(broker, size) {
      const seconds = processorSeconds(broker.pid);
      assert.ok(
        size < 10_000 || seconds < MOST_START_SECONDS,
        `a start with ${size} sessions took ${seconds} s of processor time`,
      );
      return Promise.resolve(seconds / size);
    },
  },
};

function columnsFor(tables: number): number {
  return Math.ceil(Math.sqrt(tables));
}

/** Tables and their columns. Each step creates new tables and adds columns to the older ones. */
export const tables: Scene = {
  name: "tables",
  sizes: [3, 30, 300],
  shortSizes: [10, 200],
  providers: ["sqlite"],
  config: () => ({}),
  async grow(broker, _, to, configure) {
    const columns = Array.from({ length: columnsFor(to) }, (_, i) => `value${i}: REAL`);
    const route = (i: number) => `- {filter: plant/${i}/#, table: t${i}, columns: {${columns}}}`;
    await broker.stop();
    configure({ ingest: `routes:\n${Array.from({ length: to }, (_, i) => route(i)).join("\n")}` });
    await broker.startAgain();
  },
  rows: {
    "a column, at the start that creates it": (broker, size) =>
      Promise.resolve(processorSeconds(broker.pid) / (size * columnsFor(size))),
  },
};
