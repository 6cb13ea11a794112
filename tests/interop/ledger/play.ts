/** Plays a plan from the first start to the last check, and reports a failure. */
import type { PostgresServer } from "../postgresql/support/server.ts";
import type { Behaviour } from "./clients/client.ts";
import { MqttPublisher } from "./clients/mqtt_publisher.ts";
import type { Violation } from "./ledger.ts";
import { describePlan, type Plan } from "./plan.ts";
import { Run } from "./run.ts";
import { Store } from "./store.ts";

const BEHAVIOURS: readonly Behaviour[] = ["prompt", "prompt", "away", "silent", "half"];
const EXAMPLES_OF_A_VIOLATION = 2;
const LOG_LINES = 25;

/**
 * Returns a line of figures about the run.
 * @throws Error with the seed, the configuration, the steps and the messages concerned
 */
export async function play(plan: Plan, server: PostgresServer): Promise<string> {
  await using store = await Store.create(plan.provider, server);
  return await playOn(plan, store);
}

/** As `play`, on a store that the caller has made. */
export async function playOn(plan: Plan, store: Store): Promise<string> {
  await using run = new Run(plan, store);
  const { ledger } = run;
  try {
    await begin(run);
    await suffer(run);
    if (ledger.violations.length === 0) await finish(run);
  } catch (error) {
    ledger.fail(error instanceof Error ? error.message : String(error));
    throw new Error(report(run), { cause: error });
  }
  if (ledger.violations.length > 0) throw new Error(report(run));
  const count = (state: string) => ledger.messages.filter((each) => each.state === state).length;
  const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);
  return `${count("acknowledged")} acknowledged, ${count("refused")} refused, ` +
    `${sum(ledger.destinations.map(({ arrived }) => arrived.size))} arrived, ` +
    `${sum(ledger.destinations.map((each) => each.missing().length))} dropped and counted`;
}

async function begin(run: Run): Promise<void> {
  const { features, faults } = run.plan;
  for (const part of [...features, ...new Set(faults)]) await part.configure?.(run);
  for (const hook of run.hooks.configured) await hook();
  await run.start();
  for (const [name, level] of [["sensor", 5], ["meter", 4]] as const) {
    const publisher = await run.connect(new MqttPublisher(run, { name, level }));
    run.addStreams(publisher, run.areas, [0, 1, 2]);
  }
  for (const feature of features) await feature.start(run);
  await run.traffic(40);
}

/** Before each fault, some consumers go away and some leave their deliveries unfinished. */
async function suffer(run: Run): Promise<void> {
  for (const fault of run.plan.faults) {
    const behaviours = run.consumers.map((consumer) => {
      const behaviour = consumer.random.pick(BEHAVIOURS);
      consumer.behave(behaviour);
      return `${consumer.name} ${behaviour}`;
    });
    run.ledger.step(behaviours.join(", "));
    await run.traffic(run.random.between(30, 90));
    for (const hook of run.hooks.beforeFault) await hook();
    run.ledger.step(`FAULT ${fault.name}`);
    await fault.strike(run);
    await run.traffic(run.random.between(10, 40));
    if (run.random.chance(0.5) || run.ledger.violations.length > 0) await run.settle();
    if (run.ledger.violations.length > 0) return;
  }
}

async function finish(run: Run): Promise<void> {
  for (const hook of run.hooks.finish) await hook();
  await run.settle();
  if (run.ledger.violations.length > 0) return;
  await run.stop();
  await run.store.check();
}

function report({ plan, ledger, configuration, log }: Run): string {
  const kinds = Map.groupBy(ledger.violations, ({ what }) => what.replace(/#\d+/, "a later one"));
  return [
    `The ledger does not balance. SAGUIN_SEED=${plan.seed} repeats the run.`,
    describePlan(plan),
    "\nViolations:",
    ...[...kinds].flatMap(([what, all]) => [
      `- ${what} (${all.length} times, first in step ${all[0].step})`,
      ...all.slice(0, EXAMPLES_OF_A_VIOLATION).flatMap(describeMessage),
    ]),
    "\nSteps:",
    ...ledger.steps.map((step, at) => `${String(at + 1).padStart(4)} ${step}`),
    "\nThe last configuration:",
    configuration,
    "The end of the broker's log:",
    ...log.slice(-LOG_LINES),
  ].join("\n");
}

function describeMessage({ message }: Violation): string[] {
  if (message === undefined) return [];
  return [
    `    #${message.id} on ${message.stream.topic}`,
    ...[...new Set(message.history)].map((event) => `      ${event}`),
  ];
}
