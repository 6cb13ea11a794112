/** Plays histories on a broker in this process, with a moved clock and simulated kills. */
import * as fc from "fast-check";
import { EARLY_WAYS, InProcessBroker, type Way } from "../model/in_process_broker.ts";
import type { StorageKind } from "../model/schedule.ts";
import { loadOptions } from "../support/assembly.ts";
import { type History, historyText } from "./histories.ts";
import { OPTIONS, Play } from "./play.ts";
import type { Reason } from "./rules.ts";

const PLACE = { directory: "/", port: 1, database: "/readers.db" };
const TRACE_LINES = 80;

export async function playInProcess(history: History, provider: StorageKind) {
  const configuration = loadOptions({ provider, ...OPTIONS }, PLACE);
  await using broker = await InProcessBroker.open(provider, { configuration });
  // A memory provider keeps nothing over a kill, so it is stopped and loads its snapshot.
  const play = new Play(broker, history, provider === "memory" ? "restart" : "crash");
  const violation = await play.run();
  const report = violation &&
    [violation.message, historyText(history), ...play.trace.slice(-TRACE_LINES)].join("\n");
  const ways = EARLY_WAYS.map((way) => [way, broker.took(way)] as const);
  return { rule: violation?.rule, report, demanded: play.demanded, ways };
}

/**
 * Returns how many messages were demanded for each reason, and how many took each way of `store_after`.
 * @throws Error with the smallest history that breaks the same rule as the first one that failed
 */
export async function checkHistories(
  histories: fc.Arbitrary<History>,
  provider: StorageKind,
  parameters: { seed: number; numRuns: number },
): Promise<Map<Reason | Way, number>> {
  const counts = new Map<Reason | Way, number>();
  let smallest: { history: History; rule: string } | undefined;
  const property = fc.asyncProperty(histories, async (history) => {
    const { rule, demanded, ways } = await playInProcess(history, provider);
    for (const reason of demanded) counts.set(reason, (counts.get(reason) ?? 0) + 1);
    for (const [way, count] of ways) counts.set(way, (counts.get(way) ?? 0) + count);
    if (rule === undefined || smallest !== undefined && rule !== smallest.rule) return true;
    smallest = { history, rule };
    return false;
  });
  try {
    await fc.assert(property, parameters);
  } catch (error) {
    if (smallest === undefined) throw error;
    const history = await shortened(smallest.history, provider, smallest.rule);
    const { report } = await playInProcess(history, provider);
    if (report === undefined) throw error;
    throw new Error(`SAGUIN_SEED=${parameters.seed} on ${provider}: ${report}`);
  }
  return counts;
}

/** fast-check does not return to a step that only became needless when later ones shrank. */
async function shortened(history: History, provider: StorageKind, rule: string) {
  for (let i = history.steps.length - 1; i >= 0; i--) {
    const shorter = { ...history, steps: history.steps.toSpliced(i, 1) };
    if ((await playInProcess(shorter, provider)).rule === rule) history = shorter;
  }
  return history;
}
