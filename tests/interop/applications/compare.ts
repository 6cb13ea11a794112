/**
 * Plays each scenario with a real client on mosquitto and on saguin, and compares what reached the
 * application. SAGUIN_SCENARIO picks the scenarios whose names contain its text.
 */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../../support/campaign.ts";
import { WornCard } from "../../support/worn_card.ts";
import { Barrier } from "./barrier.ts";
import { type Broker, startMosquitto, startSaguin, writeCertificates } from "./brokers.ts";
import type { Client } from "./clients.ts";
import { build, Driver } from "./driver.ts";
import { type Arrival, Run, type Topics, type Variant } from "./run.ts";
import { type Scenario, SCENARIOS } from "./scenarios.ts";

const PICKED = Deno.env.get("SAGUIN_SCENARIO") ?? "";

/** Every transport meets every version. They take turns with the QoS, except in a campaign. */
function variantsOf(
  { transports, levels }: Client,
  { lowestQos = 0, lowestLevel = 3 }: Scenario,
): Variant[] {
  const all = [0, 1, 2].slice(lowestQos);
  return transports.flatMap((transport, turn) =>
    levels.filter((level) => level >= lowestLevel).flatMap((level) =>
      (CAMPAIGN > 1 ? all : [all[(turn + level) % all.length]])
        .map((qos) => ({ transport, level, qos }))
    )
  );
}

/** A channel meets each transport with one version, and with the next one in the next scenario. */
function playsOnChannel({ transports, levels }: Client, scenario: Scenario, variant: Variant) {
  const turn = transports.indexOf(variant.transport) + SCENARIOS.indexOf(scenario);
  return CAMPAIGN > 1 || variant.level === levels[turn % levels.length];
}

function failsOnMosquitto(client: Client, scenario: Scenario, variant: Variant): boolean {
  // mosquitto 2.0.11 may not send a QoS 0 message that finds the socket full, as a Unix socket soon is.
  if (variant.transport === "unix" && variant.qos === 0 && scenario.sharesTopics) return true;
  return client.failsOnMosquitto?.(scenario, variant) ?? false;
}

/** Counts the copies of each message. Only those of one input and topic keep their order. */
function copiesOf(arrivals: readonly Arrival[], ignored: object): Map<string, number> {
  const streams = Map.groupBy(arrivals, ({ role, input, topic }) => `${role} ${input} ${topic}`);
  const copies = new Map<string, number>();
  for (const arrival of [...streams.keys()].sort().flatMap((name) => streams.get(name)!)) {
    const text = JSON.stringify({ ...arrival, ...ignored });
    copies.set(text, (copies.get(text) ?? 0) + 1);
  }
  return copies;
}

function assertSame(scenario: Scenario, reference: Run, run: Run, onChannel: boolean): void {
  assert.ok(reference.arrivals.length > 0, "mosquitto delivered nothing");
  // A channel replays records, which are not retained messages.
  const ignored = onChannel ? { retain: undefined } : {};
  const [theirs, ours] = [reference, run].map(({ arrivals }) => [...copiesOf(arrivals, ignored)]);
  // The restart may cut off an acknowledgement.
  const mayRepeat = scenario.restarts && run.variant.qos === 1;
  for (let at = 0; at < Math.max(theirs.length, ours.length); at++) {
    const [[expected, most], [actual, copies]] = [theirs, ours].map((all) => all[at] ?? ["", 0]);
    if (actual === expected && (copies <= most || mayRepeat)) continue;
    assert.fail(
      `on ${onChannel ? "the channel" : "ordinary topics"}
    mosquitto gave ${most} of ${expected.slice(0, 200)}
    saguin gave    ${copies} of ${actual.slice(0, 200)}`,
    );
  }
}

/** Plays all runs side by side, and returns the errors of those that failed. */
async function play(
  scenario: Scenario,
  runs: Run[],
  brokers: Broker[],
  card: WornCard,
): Promise<Map<Run, Error>> {
  const errors = new Map<Run, Error>();
  const barriers = [new Barrier(), new Barrier(), new Barrier()];
  const [restarted, broken, repaired] = barriers;
  for (const barrier of barriers) for (const run of runs) barrier.join(run);
  using fault = new DisposableStack();
  const restart = async () => void await Promise.all(brokers.map((broker) => broker.restart()));
  await Promise.all(runs.map(async (each) => {
    await using run = each;
    try {
      await scenario.play(run, {
        restart: () => restarted.reach(run, restart),
        breakDisk: (state) => broken.reach(run, () => fault.defer(card.turn(state))),
        repairDisk: () => repaired.reach(run, () => fault.dispose()),
      });
      await run.finish();
    } catch (error) {
      errors.set(run, error as Error);
    }
    for (const barrier of barriers) barrier.leave(run);
  }));
  return errors;
}

let prefixes = 0;

/** @throws AssertionError that names every variant that failed */
async function compareIn(
  scenario: Scenario,
  client: Client,
  brokers: Broker[],
  driver: () => Driver,
  card: WornCard,
) {
  const [mosquitto, saguin] = brokers;
  const shared = new Map<string, Topics>();
  const runs: Run[] = [];
  const add = (broker: Broker, root: string, variant: Variant) => {
    const [key, prefix] = [`${broker.name} ${root} ${variant.qos}`, `${root}/${++prefixes}/`];
    if (scenario.sharesTopics && !shared.has(key)) {
      shared.set(key, { prefix, shared: new Barrier() });
    }
    runs.push(new Run(client, broker, variant, shared.get(key) ?? { prefix }, driver));
    return runs.at(-1)!;
  };
  const trials = variantsOf(client, scenario).map((variant) => ({
    reference: failsOnMosquitto(client, scenario, variant)
      ? undefined
      : add(mosquitto, "site", variant),
    ordinary: add(saguin, "site", variant),
    channel: playsOnChannel(client, scenario, variant) ? add(saguin, "events", variant) : undefined,
  }));
  const errors = await play(scenario, runs, brokers, card);
  for (const { reference, ordinary, channel } of trials) {
    if (reference === undefined || errors.has(reference)) continue;
    for (const run of [ordinary, channel]) {
      if (run === undefined || errors.has(run)) continue;
      try {
        assertSame(scenario, reference, run, run === channel);
      } catch (error) {
        errors.set(run, error as Error);
      }
    }
  }
  const faults = [...errors].map(([{ variant: { transport, level, qos } }, { message }]) =>
    `${transport}, level ${level}, QoS ${qos}: ${message}`
  );
  assert.ok(faults.length === 0, `\n${faults.sort().join("\n")}`);
}

/** Runs one step for each scenario. */
export async function compare(test: Deno.TestContext, client: Client): Promise<void> {
  const scenarios = SCENARIOS.filter(({ name }) => name.includes(PICKED));
  assert.ok(scenarios.length > 0, `no scenario has "${PICKED}" in its name`);
  await using stack = new AsyncDisposableStack();
  // The path of the clone may be too long for a Unix socket.
  const directory = Deno.makeTempDirSync({ prefix: "saguin-applications-" });
  stack.defer(() => Deno.remove(directory, { recursive: true }));
  writeCertificates(directory);
  if (client.build) await build(client.build, directory);
  const card = stack.use(new WornCard());
  const saguin = stack.use(await startSaguin(directory, card));
  const mosquitto = stack.use(await startMosquitto(directory, saguin.password));
  const startDriver = () => new Driver(client.command, directory, saguin.password);
  const shared = client.processPerApplication ? undefined : stack.use(startDriver());
  const driver = () => shared ?? startDriver();

  for (const scenario of scenarios) {
    if (variantsOf(client, scenario).length === 0) continue;
    await test.step(
      scenario.name,
      () => compareIn(scenario, client, [mosquitto, saguin], driver, card),
    );
  }
}
