/**
 * What a fleet costs the centre of rfcs/manual/fleet.md. Stand-ins for gateways connect over TLS, and
 * each sends a reading every five seconds. The bench fails unless each reading is stored once.
 *
 *     deno run -A bench/fleet.ts --gateways 5000
 *     deno run -A bench/fleet.ts --beside EXECUTABLE,MANUAL
 *     deno run -A bench/fleet.ts --gateways 20 --real --only readings
 *
 * `--beside` runs another executable at the same time, with its own manual if one follows the comma.
 * `--real` adds a centre with real gateways. `--stored` first fills the centre with so many readings.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { executable } from "../tests/support/broker_process.ts";
import { sleep } from "../tests/support/wait.ts";
import { Trial } from "./fleet/trial.ts";
import { table } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    gateways: { type: "string", default: "200" },
    seconds: { type: "string", default: "60" },
    "warm-up": { type: "string", default: "30" },
    stored: { type: "string", default: "0" },
    only: { type: "string", default: "readings,commands,backlog,kill" },
    beside: { type: "string", multiple: true, default: [] },
    real: { type: "boolean", default: false },
    smoke: { type: "boolean", default: false },
  },
});
const { smoke } = values;
const gateways = smoke ? 10 : Number(values.gateways);
const parts: Record<string, (trial: Trial) => Promise<void>> = {
  readings: (trial) => trial.steady(smoke ? 5 : Number(values.seconds)),
  commands: (trial) => trial.commands(smoke ? 2 : 20),
  backlog: (trial) => trial.backlog(smoke ? 100 : 20_000),
  kill: (trial) => trial.kill(),
};
const chosen = values.only.split(",");
assert(chosen.every((name) => name in parts), `--only takes ${Object.keys(parts).join()}`);
assert(!values.real || values.only === "readings", "--real needs --only readings");

await using stack = new AsyncDisposableStack();
const trials = new Map<string, Trial>();
const add = async (name: string, program: string, manual?: string) => {
  trials.set(name, stack.use(await Trial.start(gateways, program, manual)));
  return trials.get(name)!;
};
const together = (part: (trial: Trial) => Promise<void>) => Promise.all(trials.values().map(part));

await add("this version", executable());
for (const other of values.beside) await add(other, ...other.split(",") as [string, string?]);
try {
  await together((trial) => trial.connectStandIns(Number(values.stored)));
  if (values.real) await (await add("real gateways", executable())).connectRealGateways();
  for (const trial of trials.values()) trial.startReadings();
  await sleep(smoke ? 0 : Number(values["warm-up"]) * 1_000);
  for (const name of chosen) await together(parts[name]);
  await together((trial) => trial.count());
} finally {
  const columns = [...trials.values()].map(({ figures }) => figures);
  const rows = [...new Set(columns.flatMap((figures) => [...figures.keys()]))]
    .map((row) => [row, ...columns.map((figures) => figures.get(row) ?? "")]);
  console.log(table([`${gateways} gateways`, ...trials.keys()], rows));
}
