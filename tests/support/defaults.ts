/** Lets seeded tests take turns with and without the line `defaults: 2027`, so that none runs twice. */
import type { BrokerOptions, BrokerProcess } from "./broker_process.ts";

export type Defaults = BrokerOptions["defaults"];

const YEAR = 2027;
const LINE = `defaults: ${YEAR}\n`;

/** Odd seeds have the line. */
export function defaultsOf(seed: number): Defaults {
  return seed % 2 === 1 ? YEAR : undefined;
}

/** For a test with one seed and many kills: the start after an odd round has the line. */
export function alternateDefaults(broker: BrokerProcess, round: number): void {
  const without = Deno.readTextFileSync(broker.configurationPath).replace(LINE, "");
  broker.configure(() => defaultsOf(round) === undefined ? without : LINE + without);
}
